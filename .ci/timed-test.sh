#!/usr/bin/env bash
# nextest's runner in ./test.sh all. Runs one test, and appends `SECONDS CPU_SECONDS EXECUTABLE TEST` to $VIVACE_TEST_TIMES.
# The CPU time includes that of the servers which the test has waited for.
[ -n "${NEXTEST_TEST_NAME:-}" ] || exec "$@"
TIMEFORMAT='%R %U %S'
exec 3>&1 4>&2
times="$({ time "$@" >&3 2>&4 3>&- 4>&-; } 2>&1)"
status=$?
tail -n 1 <<<"${times//,/.}" |
  awk -v test="$NEXTEST_BINARY_ID $NEXTEST_TEST_NAME" '{ printf "%.2f %.2f %s\n", $1, $2 + $3, test }' >>"$VIVACE_TEST_TIMES"
exit "$status"
