# shellcheck shell=bash
# What the builds of the image and of the packages share. Sourcing it sets $repo, $version and $scratch.
repo="$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)"
version="$(sed -n '/^\[workspace.package\]/,/^\[/s/^version = "\(.*\)"$/\1/p' "$repo/Cargo.toml")"
scratch="$(mktemp -d)"
trap 'rm -rf "$scratch"' EXIT
umask 022

fail() { echo "${0##*/}: $*" >&2; exit 1; }

# need PROGRAM PACKAGE
need() { command -v "$1" >/dev/null || fail "$1 is needed; on Debian and Ubuntu it is in the package $2"; }

# Prints the comment at the top of the script.
usage() { sed -n '2,/^[^#]/s/^# \?//p' "$0"; }

bad_option() { echo "${0##*/}: unknown option or missing value: $1" >&2; usage >&2; exit 2; }

# stage_binaries FROM TO: puts stripped binaries into the directory TO. With an empty FROM, builds them first.
stage_binaries() {
  local from="$1" to="$2" name
  need cargo cargo
  need strip binutils
  need python3 python3
  if [ -z "$from" ]; then
    need make make
    perl -MFindBin -MIPC::Cmd -e 1 2>/dev/null || fail "perl with its core modules is needed to compile OpenSSL; install the package perl (perl-core on RHEL)"
    (cd "$repo" && cargo build --profile dist --locked -p vivace -p vivace-bench --bin vivace --bin vivace-load \
      --no-default-features --features vivace/vendored-openssl,vivace-bench/load)
    from="$(cd "$repo" && cd "${CARGO_TARGET_DIR:-target}" && pwd)/dist"
    [[ "$(readelf -d "$from/vivace")" != *libssl* ]] || fail "$from/vivace links the system's OpenSSL; unset OPENSSL_NO_VENDOR"
  fi
  mkdir -p "$to"
  for name in vivace vivace-load; do
    [ -x "$from/$name" ] || fail "$from/$name is missing; leave out --binaries to have it built"
    strip -o "$to/$name" "$from/$name"
    chmod 755 "$to/$name"
  done
  [[ "$("$to/vivace" -version)" == *"branch: vivace-$version,"* ]] || fail "$from/vivace is not version $version, which Cargo.toml names"
}

# stage_documents BINARY TO [DEBIAN_PACKAGE...]: puts the licence, the third-party notices and the SBOM into the directory TO.
stage_documents() {
  install -D -m 644 "$repo/LICENSE" "$2/LICENSE"
  python3 "$repo/deploy/packages/inventory.py" "$@"
}
