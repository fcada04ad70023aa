#!/usr/bin/env bash
# RUSTC_WORKSPACE_WRAPPER of ./test.sh. It adds what Cargo's profiles cannot express, and Cargo does not see: one build serves all modes.
arguments=("$@") is_test="" out_dir="" suffix=""
for index in "${!arguments[@]}"; do
  case "${arguments[index]}" in
    --test) is_test=1 ;;
    --out-dir) out_dir="${arguments[index + 1]}" ;;
    extra-filename=*) suffix="${arguments[index]#*=}" ;;
  esac
done

# Other profiles, build scripts, and Cargo's questions about the compiler must get none of the flags below.
[[ "$out_dir" == */debug/build/*/out && "${CARGO_CRATE_NAME:-}" != build_script_* ]] || exec "$@"

# Test executables compile at opt-level 0 in a quarter of the time, while the libraries that they link keep their level.
if [ -n "$is_test" ]; then
  case "$CARGO_PKG_NAME $CARGO_CRATE_NAME" in
    # These spend their time in their own generators and models.
    "vivace-anomaly "* | "vivace-block-reader it" | "vivace-block-writer it" | "vivace-columns it" | "vivace-causes it" | \
      "vivace-sampler it" | "vivace-sampling-bench it" | "vivace-sidecar vivace_sidecar" | \
      "vivace-backend-scheduler vivace_backend_scheduler" | "vivace-cli-files vivace_cli_files") arguments+=(-C opt-level=1) ;;
    *) arguments+=(-C opt-level=0) ;;
  esac
fi

# With debug assertions, rustc also checks the preconditions of every unsafe call inside the standard library's generic code. Only
# unsafe code can break those, so packages without any do without. They keep `debug_assert!` and the checks for overflow. Unsafe
# code that they inline from another package is checked only by that package's own tests.
if ! grep -rqs --include='*.rs' unsafe_code "$CARGO_MANIFEST_DIR"/{src,tests}; then
  arguments+=(-C debug-assertions=off -C overflow-checks=on --cfg debug_assertions -A explicit_builtin_cfgs_in_flags)
fi

# In ./test.sh only and run, a crate that has been compiled before is compiled incrementally. A first build would only be slower.
# An empty file beside its output says so, for `remove_incremental_outputs` of .ci/edit-loop.sh.
output="$out_dir/${CARGO_CRATE_NAME:-}$suffix"
if [ -n "${VIVACE_INCREMENTAL:-}" ] && [ -e "$output.d" ]; then
  arguments+=(-C "incremental=$VIVACE_INCREMENTAL" -C codegen-units=256)
  [ -n "$is_test" ] || : >"$output.incremental"
elif [ -e "$output.incremental" ]; then
  rm "$output.incremental"
fi
"${arguments[@]}" || exit

# As one of the crate's sources, this file makes Cargo compile it again when the flags above change.
sed -i '1s|$| .config/rustc-for-tests.sh|' "$output.d"
