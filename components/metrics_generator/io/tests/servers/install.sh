#!/usr/bin/env bash
# Puts Debian's Prometheus, which takes version 1 of remote write, and promtool into the folder given as argument.
# --with-module also builds a newer one from its Go module, which takes version 2 too.
set -euo pipefail
version="v0.316.0"
target="${1:?usage: install.sh FOLDER [--with-module]}"
mkdir -p "$target"
target="$(cd "$target" && pwd)"
scratch="$(mktemp -d "$target/unpack.XXXXXX")"
trap 'rm -rf "$scratch"' EXIT

if [ ! -x "$target/debian/prometheus" ] || [ ! -x "$target/debian/promtool" ]; then
  # As root, apt complains that its own user cannot read the file.
  fetch() { (cd "$scratch" && apt-get download -qq prometheus) >>"$scratch/log" 2>&1; }
  # A new machine has no list of packages.
  update() { if [ "$(id -u)" = 0 ]; then apt-get update -qq; else sudo apt-get update -qq; fi; }
  fetch || { update && fetch; } || { cat "$scratch/log" >&2; exit 1; }
  dpkg-deb -x "$scratch"/prometheus_*.deb "$scratch"
  mkdir -p "$target/debian"
  mv "$scratch/usr/bin/prometheus" "$scratch/usr/bin/promtool" "$target/debian"
fi

if [ "${2:-}" = --with-module ] && [ "$(cat "$target/module/version" 2>/dev/null)" != "$version" ]; then
  go="$(PATH="$PATH:/usr/local/go/bin" command -v go)" || { echo "install.sh: go is needed" >&2; exit 1; }
  # Without service discovery, which is most of it, and without optimizing, which is most of the time.
  GOBIN="$target/module" CGO_ENABLED=0 "$go" install -tags remove_all_sd -ldflags='-s -w' -gcflags='all=-N -l' \
    "github.com/prometheus/prometheus/cmd/prometheus@$version" 2>"$scratch/log" || { cat "$scratch/log" >&2; exit 1; }
  echo "$version" >"$target/module/version"
fi
