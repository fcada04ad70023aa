//! The last digits of a sum of floats depend on how its spans were divided among jobs. They must not decide which series stay.

/// The relative difference up to which two series rank alike, and up to which a value equals the limit of a comparison.
pub(crate) const RANK_TOLERANCE: f64 = 1e-10;
pub(crate) const LIMIT_TOLERANCE: f64 = 1e-13;

/// Returns `target` if only rounding tells `value` from it, and otherwise `value`. Sums of integers are exact.
#[inline]
pub(crate) fn snap_to(target: f64, value: f64, tolerance: f64) -> f64 {
    let is_near = (value - target).abs() < tolerance * target.abs();
    if is_near && (value.fract() != 0.0 || target.fract() != 0.0) {
        target
    } else {
        value
    }
}
