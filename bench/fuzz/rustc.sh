#!/bin/sh
# RUSTC_WORKSPACE_WRAPPER of run.sh. Adds libFuzzer's coverage counters to the crates that parse, and to no other.
# Cargo does not notice a change of this file: remove the folder of the host's triple from the target folder.
case "$CARGO_PKG_NAME" in
  vivace-block-reader | vivace-formats | vivace-model | vivace-protocol | vivace-sampling | vivace-sidecar | vivace-simd | vivace-traceql)
    exec "$@" -C passes=sancov-module -C llvm-args=-sanitizer-coverage-level=4 \
      -C llvm-args=-sanitizer-coverage-inline-8bit-counters -C llvm-args=-sanitizer-coverage-pc-table \
      -C llvm-args=-sanitizer-coverage-trace-compares ;;
esac
exec "$@"
