//! Runs the command on files in a temporary folder.

use serde_json::{Value, json};

pub const ERRORS: &str =
    "[{name: failed, type: status_code, status_code: {status_codes: [ERROR]}}]";

pub struct Output {
    pub code: u8,
    pub out: String,
    pub err: String,
}

impl Output {
    pub fn json(&self) -> Value {
        assert_eq!(self.code, 0, "{}", self.err);
        serde_json::from_str(&self.out).unwrap()
    }
}

/// The files are named `policies`, `1`, `2`, …; the folder is left out of messages.
pub fn run(policies: impl AsRef<[u8]>, files: &[&[u8]], flags: &[&str], stdin: &[u8]) -> Output {
    let folder = tempfile::tempdir().unwrap();
    let write = |name: String, content: &[u8]| {
        let path = folder.path().join(name);
        std::fs::write(&path, content).unwrap();
        path.display().to_string()
    };
    let mut arguments = vec![
        "test".to_owned(),
        write("policies".into(), policies.as_ref()),
    ];
    arguments.extend(
        (1..)
            .zip(files)
            .map(|(number, file)| write(format!("{number}"), file)),
    );
    arguments.extend(flags.iter().map(|flag| (*flag).to_owned()));
    let (mut out, mut err) = (Vec::new(), Vec::new());
    let code = vivace_cli::sampling::run(&arguments, &mut &*stdin, &mut out, &mut err);
    let prefix = format!("{}/", folder.path().display());
    let text = |bytes| String::from_utf8(bytes).unwrap().replace(&prefix, "");
    Output {
        code,
        out: text(out),
        err: text(err),
    }
}

/// A span of 10 ms that ends in this second.
pub fn span(trace: u128, second: u64, name: &str, is_failed: bool) -> Value {
    let start = (1_700_000_000 + second) * 1_000_000_000;
    json!({
        "traceId": format!("{trace:032x}"),
        "spanId": "00000000000000a1",
        "name": name,
        "startTimeUnixNano": start.to_string(),
        "endTimeUnixNano": (start + 10_000_000).to_string(),
        "status": {"code": if is_failed { 2 } else { 0 }},
    })
}

pub fn request(spans: impl IntoIterator<Item = Value>) -> Value {
    json!({"resourceSpans": [{"scopeSpans": [{"spans": Vec::from_iter(spans)}]}]})
}

/// Traces and spans.
pub fn count(value: &Value) -> (u64, u64) {
    (
        value["traces"].as_u64().unwrap(),
        value["spans"].as_u64().unwrap(),
    )
}
