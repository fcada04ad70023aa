#!/usr/bin/env bash
# Holds openapi.yaml against the responses of real servers, and calls the demo with a generated client. Arguments go to pytest.
# VIVACE_BIN names the binary; the default is the debug build. Installs the tools into the target folder.
set -euo pipefail
cd "$(dirname "$0")/../.."
target="$(realpath -m "${CARGO_TARGET_DIR:-target}")"
VIVACE_BIN="$(realpath -m "${VIVACE_BIN:-$target/debug/vivace}")"
export VIVACE_BIN
[ -x "$VIVACE_BIN" ] || { echo "test.sh: $VIVACE_BIN is not a program; run cargo build, or set VIVACE_BIN" >&2; exit 1; }

./core/testkit/install.sh python "$target/openapi" components/openapi/tests/live/requirements.txt
scratch="$(mktemp -d)"
trap 'rm -rf "$scratch"' EXIT
"$target/openapi/bin/pytest" -q --tb=short -p no:cacheprovider --basetemp "$scratch" components/openapi/tests/live "$@"
