# shellcheck shell=bash disable=SC2154,SC2034
# `./test.sh only` and `./test.sh run`, which source this file. Both use the build of ./test.sh, and compile edits incrementally.

# .config/rustc-for-tests.sh keeps its caches there.
incremental_folder="$target/incremental"

# packages_mentioning NAME: those that have the last part of a test's name, such as `b` of `a::b`, in a Rust file or its path.
packages_mentioning() {
  local word="${1%::}" path
  word="${word##*::}"
  find bench components core protocol shards -name node_modules -prune -o -name '*.rs' -print >"$scratch/sources"
  { grep -F -- "$word" "$scratch/sources" || true; xargs -d '\n' -a "$scratch/sources" grep -lF -- "$word" || true; } |
    while read -r path; do
      until path="${path%/*}" && [ -e "$path/Cargo.toml" ]; do :; done
      echo "$path/Cargo.toml"
    done | sort -u | xargs -r sed -sn '1,/^name = /s/^name = "\(.*\)"$/\1/p'
}

# run_only [-p CRATE]... [--test EXECUTABLE]... [NAME]... [-- OPTION...]
run_only() {
  local packages=() targets=() names=() test_name counts passed skipped
  step "selected tests" 0
  while [ $# -gt 0 ]; do
    case "$1:${2:+given}" in
      -p:given | --package:given) packages+=("$2") && shift ;;
      --test:given) targets+=(--test "$2") && shift ;;
      --lib:*) targets+=(--lib) ;;
      --:*) shift && break ;;
      -*) fail "$1 is unknown or lacks its value. Expected: ./test.sh only [-p CRATE]... [--test it] [NAME]... [-- OPTION...]" ;;
      *) names+=("$1") ;;
    esac
    shift
  done
  if [ "${#packages[@]}" = 0 ]; then
    [ "${#names[@]}" != 0 ] || fail "name a crate or a test, as in: ./test.sh only -p vivace-querier"
    mapfile -t packages < <(for test_name in "${names[@]}"; do packages_mentioning "$test_name"; done | sort -u)
    [ "${#packages[@]}" != 0 ] || fail "no crate has a test named like ${names[*]}"
  fi
  [ "${#targets[@]}" != 0 ] || targets=(--tests)

  # The package vivace-test-features adds no test, but the features of the whole workspace.
  VIVACE_INCREMENTAL="$incremental_folder" TMPDIR="$scratch/tests" cargo test --no-fail-fast --package vivace-test-features \
    "${packages[@]/#/--package=}" "${targets[@]}" -- "${names[@]}" "$@" | tee "$scratch/output"
  counts="$(awk '/^test result: / { passed += $4; ignored += $8 } END { print passed + 0, ignored + 0 }' "$scratch/output")"
  passed="${counts% *}" skipped="$(count_skipped)"
  if [ "$passed" = 0 ] && [[ " $* " != *" --list "* ]]; then
    [ "${counts#* }" = 0 ] || fail "the tests that match are ignored; to run them, append: -- --ignored"
    fail "no test matches"
  fi
  results="$((passed - skipped)) passed, 0 failed, $skipped skipped"$'\n'
}

# run_binary ARGUMENT...: replaces this shell, in the folder from which it was called.
run_binary() {
  VIVACE_INCREMENTAL="$incremental_folder" cargo build --workspace --bin vivace --examples
  cd "$called_from" && exec "$target/debug/vivace" "$@"
}

# Incremental compilation copies code into many codegen units. This makes the next build compile such crates as CI does.
remove_incremental_outputs() {
  local marker
  for marker in "$target"/debug/build/*/*/out/*.incremental; do
    [ ! -e "$marker" ] || rm -rf "${marker%/out/*}"
  done
}
