# shellcheck shell=bash
# What the builds of the image, the packages and a release share. Sourcing it sets $repo, $version and $scratch.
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

check_level() { [[ "$1" =~ ^[1-9]$ ]] || fail "--level must be from 1 to 9, not $1"; }

check_format() {
  case "$1" in
    deb) need dpkg-shlibdeps dpkg-dev ;;
    rpm) need rpmbuild rpm ;;
    tar) need gzip gzip ;;
    *) fail "unknown format $1; expected deb, rpm or tar" ;;
  esac
}

# Also sets $engine if that is empty.
check_image_tools() {
  if [ -z "$engine" ]; then
    if docker info >/dev/null 2>&1; then engine=docker; else engine=podman; fi
  fi
  case "$engine" in
    docker) need docker docker.io ;;
    podman) need podman podman ;;
    *) fail "unknown engine $engine; expected docker or podman" ;;
  esac
  command -v dpkg-query >/dev/null || fail "the image takes its C runtime from this machine, which must run Debian or Ubuntu"
  [ -d /usr/share/ca-certificates/mozilla ] || fail "the package ca-certificates is needed"
}

# Builds vivace and vivace-load with the dist profile, and sets $compiled to their directory.
compile() {
  command -v cargo >/dev/null || fail "cargo is needed (https://rustup.rs), unless --binaries names a directory with vivace and vivace-load"
  need make make
  perl -MFindBin -MIPC::Cmd -e 1 2>/dev/null || fail "perl with its core modules is needed to compile OpenSSL; install the package perl (perl-core on RHEL)"
  (cd "$repo" && cargo build --profile dist --locked -p vivace -p vivace-bench --bin vivace --bin vivace-load \
    --no-default-features --features vivace/vendored-openssl,vivace-bench/load)
  compiled="$(cd "$repo" && cd "${CARGO_TARGET_DIR:-target}" && pwd)/dist"
  [[ "$(readelf -d "$compiled/vivace")" != *libssl* ]] || fail "$compiled/vivace links the system's OpenSSL; unset OPENSSL_NO_VENDOR"
}

# stage_binaries FROM TO: puts binaries with symbols, but without debug information, into the directory TO.
# With an empty FROM, builds them first.
stage_binaries() {
  local from="$1" to="$2" name
  need strip binutils
  need python3 python3
  if [ -z "$from" ]; then
    compile
    from="$compiled"
  fi
  mkdir -p "$to"
  for name in vivace vivace-load; do
    [ -x "$from/$name" ] || fail "$from/$name is missing; leave out --binaries to have it built"
    strip --strip-debug -o "$to/$name" "$from/$name"
    chmod 755 "$to/$name"
  done
  [[ "$("$to/vivace" -version)" == *"branch: vivace-$version,"* ]] || fail "$from/vivace is not version $version, which Cargo.toml names"
}

# system_libraries BINARY: the directory of its C library. The distribution's other libraries are there too, while the loader may prefer
# those of a compiler that was installed by hand.
system_libraries() { dirname "$(ldd "$1" | grep -m1 -o '/[^ ]*/libc\.so\.6')"; }

# stage_documents BINARY TO [DEBIAN_PACKAGE...]: puts the licence, the third-party notices and the SBOM into the directory TO.
stage_documents() {
  install -D -m 644 "$repo/LICENSE" "$2/LICENSE"
  python3 "$repo/deploy/packages/inventory.py" "$@"
}
