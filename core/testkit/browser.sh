#!/bin/sh
# Prints the path of the browser for tests: VIVACE_TEST_BROWSER, or else the first Chromium or Chrome on the PATH that starts.
for name in "${VIVACE_TEST_BROWSER:-}" chromium google-chrome chromium-browser; do
  # Ubuntu's package is a stub that fails without its snap.
  if [ -n "$name" ] && "$name" --version >/dev/null 2>&1; then
    command -v "$name"
    exit
  fi
done
echo "found no Chromium or Chrome that starts: install one, or set VIVACE_TEST_BROWSER" >&2
exit 1
