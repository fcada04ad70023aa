#!/bin/sh
# RUSTC_WORKSPACE_WRAPPER of ./test.sh. Compiles test executables at opt-level 0, in a quarter of the time, while the libraries that
# they link keep their level. Cargo's profiles cannot tell the two apart.
case " $* " in *" --test "*) ;; *) exec "$@" ;; esac
case "$CARGO_PKG_NAME $CARGO_CRATE_NAME" in
  # These spend their time in their own generators and models.
  "vivace-anomaly it" | "vivace-block-reader it" | "vivace-block-writer it" | "vivace-columns it" | \
    "vivace-causes it" | "vivace-sampler it" | "vivace-sampling-bench it" | "vivace-sidecar vivace_sidecar") exec "$@" ;;
esac
for argument; do
  shift
  [ "$argument" != opt-level=1 ] || argument=opt-level=0
  set -- "$@" "$argument"
done
exec "$@"
