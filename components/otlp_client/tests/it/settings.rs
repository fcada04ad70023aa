//! Settings that cannot be used are refused with their key.

use vivace_config::blocks::adaptive_traces::{Forward, ForwardProtocol};
use vivace_config::types::Secret;
use vivace_otlp_client::ExporterSettings;

use crate::support::forward;

#[test]
fn no_endpoint_means_no_exporter() {
    assert!(
        ExporterSettings::new(&Forward::default())
            .unwrap()
            .is_none()
    );
}

#[test]
fn errors_name_the_key_and_no_secret() {
    let key = |endpoint: &str, change: &dyn Fn(&mut Forward)| {
        let mut forward = forward(endpoint, ForwardProtocol::Unset);
        change(&mut forward);
        let error = ExporterSettings::new(&forward).unwrap_err();
        let text = error.to_string();
        assert!(text.starts_with("adaptive_traces.forward.") && !text.contains("s3cr3t"));
        error.key
    };
    for endpoint in [
        "localhost:4317",
        "ftp://localhost",
        "http://",
        "http://me:s3cr3t@localhost",
    ] {
        assert_eq!(key(endpoint, &|_| {}), "endpoint");
    }
    for (name, value) in [("Content-Type", "x"), ("a b", "x"), ("token", "s3cr3t\n1")] {
        let add = |forward: &mut Forward| {
            forward.headers.insert(name.into(), Secret::new(value));
        };
        assert_eq!(key("http://localhost", &add), format!("headers.{name}"));
    }
    let folder = tempfile::tempdir().unwrap();
    let missing = folder.path().join("ca.pem").display().to_string();
    let ca = |forward: &mut Forward| forward.tls.tls_ca_path.clone_from(&missing);
    assert_eq!(key("https://localhost", &ca), "tls.tls_ca_path");
    assert_eq!(key("http://localhost", &ca), "tls");
}
