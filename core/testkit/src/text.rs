//! Text formats that tests read and write.

/// Two lower-case digits for each byte.
pub fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// The reverse of [`hex`].
///
/// # Panics
/// On anything but pairs of hexadecimal digits.
pub fn unhex(text: &str) -> Vec<u8> {
    let byte = |at| u8::from_str_radix(&text[at..at + 2], 16).expect("hexadecimal digits");
    (0..text.len()).step_by(2).map(byte).collect()
}

/// The value of one series in Prometheus' text format. `series` is its name with all labels, as they are written there.
pub fn metric_value(exposition: &str, series: &str) -> Option<f64> {
    let mut samples = exposition.lines().filter_map(|line| line.rsplit_once(' '));
    let (_, value) = samples.find(|(name, _)| *name == series)?;
    value.parse().ok()
}
