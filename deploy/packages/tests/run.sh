#!/usr/bin/env bash
# Installs what the tests of the image and of the packages need, and runs those in FOLDER.
#   run.sh FOLDER [quick|soak] [PYTEST_ARGUMENT...]
set -euo pipefail
here="$(cd "$(dirname "$0")" && pwd)"
folder="$1" mode="${2:-quick}"
fail() { echo "test.sh: $*" >&2; exit 1; }
case "$mode" in quick | soak) ;; *) echo "test.sh: unknown mode $mode; expected quick or soak" >&2; exit 2 ;; esac
mkdir -p "${CARGO_TARGET_DIR:-target}"
target="$(cd "${CARGO_TARGET_DIR:-target}" && pwd)"
export VIVACE_BIN="${VIVACE_BIN:-$target/debug/vivace}"
for binary in "$VIVACE_BIN" "$(dirname "$VIVACE_BIN")/vivace-load"; do
  [ -x "$binary" ] || fail "$binary is missing: run cargo build -p vivace -p vivace-bench, or set VIVACE_BIN"
done
sudo=()
[ "$(id -u)" = 0 ] || sudo=(sudo --preserve-env env "PATH=$PATH:/usr/sbin" "HOME=$HOME")

packages=(binutils buildah ca-certificates dnsmasq-base dpkg-dev iproute2 netavark openssl podman rpm runc systemd) missing=()
[ "$mode" != soak ] || packages+=(aardvark-dns curl iptables)
for package in "${packages[@]}"; do
  [ "$(dpkg-query --show --showformat='${db:Status-Status}' "$package" 2>/dev/null)" = installed ] || missing+=("$package")
done
if [ "${#missing[@]}" != 0 ]; then
  "${sudo[@]}" apt-get update -qq
  "${sudo[@]}" env DEBIAN_FRONTEND=noninteractive apt-get install -qq -y --no-install-recommends "${missing[@]}" >/dev/null
fi
./core/testkit/install.sh python "$target/packaging" "$here/requirements.txt"
# The tests have no network.
cargo fetch --quiet --locked

if [ "$folder" = deploy/image/tests ]; then
  compose_version=5.5.1
  export VIVACE_TEST_COMPOSE="$target/docker-compose-$compose_version/bin/docker-compose"
  if [ -x "$VIVACE_TEST_COMPOSE" ]; then
    :
  elif command -v micromamba >/dev/null; then
    micromamba create -q -y -p "$target/docker-compose-$compose_version" --override-channels -c conda-forge "docker-compose=$compose_version"
  else
    docker compose version >/dev/null || fail "Docker Compose is needed, or micromamba to install it"
    VIVACE_TEST_COMPOSE="docker compose"
  fi
fi
selection=(-m "not soak")
if [ "$mode" = soak ]; then
  selection=()
  export VIVACE_TEST_KAFKA="${VIVACE_TEST_KAFKA:-$target/kafka}" VIVACE_TEST_PROMETHEUS="${VIVACE_TEST_PROMETHEUS:-$target/prometheus}"
  ./core/testkit/install.sh kafka "$VIVACE_TEST_KAFKA"
  ./core/testkit/install.sh prometheus "$VIVACE_TEST_PROMETHEUS"
fi

# A network namespace, because the tests use the default ports. Their scratch space hides this machine's containers,
# and vanishes with the mount namespace when Podman's last cleanup process exits.
scratch=/var/lib/containers
setup="ip link set lo up"
for hidden in "$scratch" /run/containers /run/netns; do setup+=" && mkdir -p $hidden && mount -t tmpfs -o mode=755 tmpfs $hidden"; done
exec "${sudo[@]}" unshare --net --mount sh -c "$setup"' && exec "$@"' sh env "PYTHONPATH=$here" "VIVACE_TEST_SCRATCH=$scratch" \
  "$target/packaging/bin/python" -B -m pytest -q -p no:cacheprovider -p harness "${selection[@]}" "${@:3}" "$folder"
