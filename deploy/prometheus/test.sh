#!/usr/bin/env bash
# Tests the alerts and the dashboards, and installs what that needs. Further arguments go to pytest.
#   deploy/prometheus/test.sh quick    promtool fires and silences each alert; runbooks, metric names and the dashboards' JSON are checked
#   deploy/prometheus/test.sh soak     a real Prometheus scrapes a cluster, a single process and three equal ones, under load and in an outage
# The soak runs the program that VIVACE_BIN names, in a network namespace of its own.
set -euo pipefail
cd "$(dirname "$0")/../.."
mode="${1:-quick}"
case "$mode" in quick | soak) ;; *) echo "test.sh: unknown mode $mode; expected quick or soak" >&2; exit 2 ;; esac
mkdir -p "${CARGO_TARGET_DIR:-target}"
target="$(cd "${CARGO_TARGET_DIR:-target}" && pwd)"

export VIVACE_TEST_PROMETHEUS="${VIVACE_TEST_PROMETHEUS:-$target/prometheus}"
./core/testkit/install.sh prometheus "$VIVACE_TEST_PROMETHEUS"
./core/testkit/install.sh python "$target/monitoring" deploy/prometheus/requirements.txt
pytest=("$target/monitoring/bin/python" -B -m pytest -q -p no:cacheprovider "${@:2}")

if [ "$mode" = quick ]; then
  exec "${pytest[@]}" deploy/prometheus/tests/test_{alerts,dashboards}.py
fi

export VIVACE_BIN="${VIVACE_BIN:-$target/debug/vivace}"
[ -x "$VIVACE_BIN" ] || { echo "test.sh: $VIVACE_BIN is missing: run cargo build, or set VIVACE_BIN" >&2; exit 1; }
export VIVACE_TEST_KAFKA="${VIVACE_TEST_KAFKA:-$target/kafka}" VIVACE_TEST_STORES="${VIVACE_TEST_STORES:-$target/stores}"
export VIVACE_TEST_CACHES="${VIVACE_TEST_CACHES:-$target/caches}"
./core/testkit/install.sh kafka "$VIVACE_TEST_KAFKA"
./core/testkit/install.sh stores "$VIVACE_TEST_STORES"
./core/testkit/install.sh caches "$VIVACE_TEST_CACHES"
command -v ip >/dev/null || { echo "test.sh: please install iproute2" >&2; exit 1; }

# cluster.sh has fixed ports. With the PID namespace, all servers end when the tests do.
namespace=(unshare --net --pid --mount-proc --kill-child)
[ "$(id -u)" = 0 ] || namespace+=(--map-root-user)
# The shell stays as the first process of the namespace, which would ignore signals.
exec "${namespace[@]}" sh -c 'ip link set lo up && "$@"; exit' sh "${pytest[@]}" deploy/prometheus/tests/test_{cluster,scalable}.py
