#!/usr/bin/env bash
# Runs one test executable for .ci/quick.sh, with fewer seeds and without its slow tests.
#   .ci/test-executable.sh LOGS ID FOLDER PATH
# Writes its output to LOGS/ID.log, and for each test `SECONDS ID TEST` to LOGS/ID.times and `OUTCOME ID TEST` to LOGS/ID.outcomes:
#   passed; reduced: passed with fewer seeds; failed; slow; no-server; skipped: for another reason, which follows
set -euo pipefail
id="$2" executable="$4" files="$1/${2//[:\/]/_}" selection="$PWD/.config/quick-tests.txt"
timeout_minutes=30
cd "$3"
export CARGO_MANIFEST_DIR="$3" VIVACE_TEST_SKIPPED="$files.skipped" VIVACE_TEST_REDUCED="$files.reduced"
export RUST_TEST_THREADS="${RUST_TEST_THREADS:-4}"
unset RUST_TEST_NOCAPTURE
touch "$files".{log,skipped,reduced,times}

list() { "$executable" --list --format terse "$@" | sed -n 's/: test$//p'; }
list --ignored >"$files.ignored"
list | awk -v id="$id" '
  FILENAME ~ /txt$/ { if ($2 == id) is_slow[$3] = $1 == "slow"; next }
  FILENAME ~ /ignored$/ { ignored[$0] = 1; next }
  !($0 in ignored) {
    longest = ""
    for (prefix in is_slow) if (index($0, prefix) == 1 && length(prefix) > length(longest)) longest = prefix
    print (is_slow[longest] ? "slow" : "run"), $0
  }
' "$selection" "$files.ignored" - >"$files.tests"

status=0
mapfile -t tests < <(sed -n 's/^run //p' "$files.tests")
if [ "${#tests[@]}" != 0 ]; then
  # The harness reports times only with an unstable option, which this variable allows.
  RUSTC_BOOTSTRAP=1 timeout --foreground "${timeout_minutes}m" "$executable" -Z unstable-options --report-time --color never \
    --exact "${tests[@]}" >"$files.log" 2>&1 || status=$?
  # A test may have ended the process early.
  [ "$status" != 0 ] || grep -aq "^test result: ok\. ${#tests[@]} passed" "$files.log" || status=1
fi
[ "$status" != 124 ] || echo "timed out after $timeout_minutes minutes" >>"$files.log"

# What is printed is collected first, so that the output of two executables does not mix.
summary="$(awk -v id="$id" -v status="$status" -v outcomes="$files.outcomes" -v times="$files.times" -v seconds="$SECONDS" '
  function record(outcome, text) { print outcome, id, text >outcomes; count[outcome]++ }
  FILENAME ~ /log$/ && /^test .* \.\.\. ok/ { ok[$2] = 1 }
  FILENAME ~ /log$/ && /^test .* \.\.\. FAILED/ { failed[$2] = 1 }
  FILENAME ~ /log$/ && /^test .* <[0-9.]+s>$/ { printf "%.2f %s %s\n", substr($NF, 2), id, $2 >times }
  FILENAME ~ /reduced$/ { reduced[$0] = reported[$0] = 1 }
  FILENAME ~ /skipped$/ && $1 == "SKIPPED" { test = $2; sub(/:$/, "", test); reported[test] = 1; reason[test] = substr($0, length("SKIPPED ") + 1) }
  FILENAME ~ /tests$/ {
    test = $2
    delete reported[test]
    if ($1 == "slow") record("slow", test)
    else if (status != 0 && (test in failed || !(test in ok))) record("failed", test)
    else if (test in reason) record(reason[test] ~ /VIVACE_TEST_[A-Z]+ is not set/ ? "no-server" : "skipped", reason[test])
    else record(test in reduced ? "reduced" : "passed", test)
  }
  END {
    for (thread in reported) record("failed", thread ": only the thread of a test may skip it or take its seeds")
    if (status != 0 && !count["failed"]) record("failed", "exited with status " status)
    printf "%-36s %4d passed %3d failed %3d skipped %4d s\n", id, count["passed"] + count["reduced"], count["failed"],
      count["slow"] + count["no-server"] + count["skipped"], seconds
  }
' "$files".{log,reduced,skipped,tests})"
[ "$status" = 0 ] || summary+=$'\n'"$(sed '/ \.\.\. ok/d; /^test result: /d' "$files.log")"
echo "$summary"
rm "$files".{ignored,reduced,skipped,tests}
