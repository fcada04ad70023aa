#!/usr/bin/env bash
# Checks, builds and tests the page. Installs its npm packages.
#   ./test.sh          everything, in a real browser, against the server that cargo has built (or VIVACE_BIN)
#   ./test.sh quick    without a browser and a server
#   ./test.sh short    in a browser, but for looks, speed and the real applications; without the checks of `quick`
set -euo pipefail
cd "$(dirname "$0")"
mode="${1:-all}"
case "$mode" in all | quick | short) ;; *) echo "test.sh: $mode is unknown; there are quick and short" >&2; exit 2 ;; esac
need() { command -v "$1" >/dev/null 2>&1; }

need npm || { echo "test.sh: Node.js 26 or newer is needed" >&2; exit 1; }
[ "$mode" = quick ] || ../../../core/testkit/browser.sh >/dev/null
[ node_modules/.package-lock.json -nt package-lock.json ] || npm ci --no-fund --no-audit

if [ "$mode" != short ]; then
  npm run check
  npm test
  # Built beside dist/, which cargo may be reading. Names tell the contents of all files but the index.
  fresh="$(mktemp -d)"
  trap 'rm -rf "$fresh"' EXIT
  npm run build -- "$fresh"
  built() { (cd "$1" && find . -type f | sort && gunzip -c index.html.gz); }
  [ "$(built ../dist)" = "$(built "$fresh")" ] || {
    echo "test.sh: dist/ was not built from these sources: run \`npm run build\` and commit it" >&2
    exit 1
  }
fi
case "$mode" in
  all) npm run test:browser ;;
  short) npm run test:browser -- tests/jobs tests/overview tests/causes tests/errors tests/definitions tests/proxy tests/faults tests/map tests/trace tests/large tests/odd tests/server tests/login tests/restricted tests/sampling tests/binary tests/sizes ;;
esac
