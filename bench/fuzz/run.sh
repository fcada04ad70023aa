#!/usr/bin/env bash
# Builds the fuzz targets, and runs them one after the other. Goes on after a target has failed. See README.md.
#   bench/fuzz/run.sh SECONDS [TARGET...]   shares the time among the targets, by default all. VIVACE_SIM_FIRST is the seed
#   bench/fuzz/run.sh replay TARGET FILE    runs one input
#   bench/fuzz/run.sh build
set -euo pipefail
[[ "${1:-}" =~ ^([1-9][0-9]*|build)$ || ("${1:-}" = replay && $# = 3) ]] || { sed -n '3,5s/^#  //p' "$0" >&2; exit 2; }
[ "$1" != replay ] || input="$(realpath -e "$3")"
cd "$(dirname "$0")/../.."
mkdir -p "${CARGO_TARGET_DIR:-target}"
target="$(cd "${CARGO_TARGET_DIR:-target}" && pwd)"

# The dev profile has debug assertions and overflow checks. --target keeps this build apart from that of the tests.
host="$(rustc --print host-tuple)"
RUSTC_WORKSPACE_WRAPPER="$PWD/bench/fuzz/rustc.sh" \
  cargo build -q -p vivace-fuzz --features libfuzzer --target "$host"
fuzzer="$target/$host/debug/vivace-fuzz"
limits=(-timeout=30 -rss_limit_mb=2048)
# libFuzzer warns at each start that there is no sanitizer.
quietly() { "$fuzzer" "$@" 2> >(grep -v '^WARNING: Failed to find function' >&2); }

case "$1" in
  build) exit ;;
  replay) exec "$fuzzer" --target="$2" "${limits[@]}" "$input" ;;
esac

names=("${@:2}")
[ $# -gt 1 ] || mapfile -t names < <(quietly --list)
[ "${#names[@]}" -gt 0 ]
# To libFuzzer, 0 means no limit and a random seed.
seconds=$(($1 > ${#names[@]} ? $1 / ${#names[@]} : 1))
seed="${VIVACE_SIM_FIRST:-$((SRANDOM >> 2))}"
status=0
for name in "${names[@]}"; do
  folder="$target/fuzz/$name"
  rm -rf "$folder/generated"
  mkdir -p "$folder"/{generated,corpus,failures}
  quietly --target="$name" --write-corpus="$folder/generated" --random="$seed"
  if "$fuzzer" --target="$name" "${limits[@]}" -seed=$((seed + 1)) -max_total_time="$seconds" -len_control=20 -print_funcs=0 \
    -artifact_prefix="$folder/failures/" "$folder/corpus" "$folder/generated" >"$folder/log" 2>&1; then
    awk -v name="$name" '$2 == "INITED" { first = $4 }
      $2 == "DONE" { printf "%-15s %9d inputs; edges covered: %d at first, %d at last\n", name, substr($1, 2), first, $4 }' "$folder/log"
  else
    status=1
    { grep -aE -m 1 -A 15 'panicked at|overflowed its stack|ERROR' "$folder/log" || tail "$folder/log"; } | cut -c 1-400
    echo "$name FAILED; its log is $folder/log"
    sed -n "s|.*Test unit written to |to replay: bench/fuzz/run.sh replay $name |p" "$folder/log"
  fi
done
exit "$status"
