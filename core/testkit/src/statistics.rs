//! Assertions about random outcomes.

/// Checks that a count is within four standard deviations of its binomial mean.
#[track_caller]
pub fn assert_about(count: usize, of: usize, probability: f64) {
    let mean = of as f64 * probability;
    let deviation = (mean * (1.0 - probability)).sqrt();
    assert!(
        (count as f64 - mean).abs() <= 4.0 * deviation,
        "{count}, expected about {mean}"
    );
}
