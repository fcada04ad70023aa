#!/usr/bin/env bash
# Builds the image and runs it under Podman, alone and as the compose file does. Needs root or sudo.
#   deploy/image/test.sh quick
#   deploy/image/test.sh soak     also the SBOM's schema, Prometheus, a cluster under the seccomp profile, and `docker compose up` (see ../README.md)
# VIVACE_BIN names the binary, with vivace-load beside it. Further arguments go to pytest.
set -euo pipefail
cd "$(dirname "$0")/../.."
exec deploy/packages/tests/run.sh deploy/image/tests "$@"
