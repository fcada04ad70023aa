#!/usr/bin/env bash
# Builds `decide`, the collector's tail sampling processor behind a pipe, into the folder given as argument.
# --with-otelcol also builds a minimal collector, for benchmarks.
set -euo pipefail
target="${1:?usage: install.sh FOLDER [--with-otelcol]}"
mkdir -p "$target"
target="$(cd "$target" && pwd)"
go="$(PATH="$PATH:/usr/local/go/bin" command -v go)" || { echo "install.sh: go is needed" >&2; exit 1; }
cd "$(dirname "$0")"

programs=(decide)
[ "${2:-}" != --with-otelcol ] || programs+=(otelcol)
for program in "${programs[@]}"; do
  inputs="$(cat go.mod go.sum "$program"/*.go | sha256sum)"
  if [ ! -x "$target/$program" ] || [ "$inputs" != "$(cat "$target/$program.inputs" 2>/dev/null)" ]; then
    CGO_ENABLED=0 "$go" build -buildvcs=false -ldflags='-s -w' -o "$target/$program" "./$program"
    echo "$inputs" >"$target/$program.inputs"
  fi
done
