//! What logs say of refused samples, and what they must not say.

use std::io::{self, Write};
use std::sync::{Mutex, Once};

use vivace_config::blocks::remote_write::BasicAuth;
use vivace_config::types::Secret;
use vivace_metrics_generator_io::{RemoteMetricKind, RemoteValue, Samples, TenantSettings};

use super::receiver::{Receiver, Reply};
use super::support::{PATIENCE, Result, endpoint, endpoints, now_ms, open};

static LOG: Mutex<Vec<u8>> = Mutex::new(Vec::new());

struct Log;

impl Write for Log {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        LOG.lock().unwrap().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The lines about a tenant. All tests of this process log here.
fn lines(tenant: &str) -> Vec<String> {
    let log = String::from_utf8_lossy(&LOG.lock().unwrap()).into_owned();
    let lines = log.lines().filter(|line| line.contains(tenant));
    lines.map(str::to_owned).collect()
}

#[tokio::test]
async fn refused_series_are_named_with_the_answer() -> Result {
    if vivace_testkit::child::ran_in_own_process() {
        return Ok(());
    }
    static START: Once = Once::new();
    START.call_once(|| {
        let log = tracing_subscriber::fmt().with_ansi(false);
        log.with_writer(|| Log).init();
    });
    let receiver = Receiver::start(|number, _| Reply {
        status: if number == 0 { 503 } else { 400 },
        body: format!("no\n\x1b[31m{}", "long ".repeat(1000)),
        ..Reply::default()
    })
    .await?;
    let mut write = endpoint(&receiver.url().replace("//", "//user:hidden@"));
    write.headers = [("x-key".into(), Secret::new("hidden"))].into();
    write.basic_auth = Some(BasicAuth {
        password: Secret::new("hidden"),
        ..BasicAuth::default()
    });
    let folder = tempfile::tempdir()?;
    let path = folder.path().join("told-tenant");
    let settings = TenantSettings::default();
    let (mut writer, _) = open(&path, &endpoints(&[write])?, settings)?;
    let mut samples = Samples::new();
    let labels = [("__name__", "m"), ("a", "b\"c")];
    samples.push(
        &labels,
        RemoteMetricKind::Gauge,
        now_ms(),
        RemoteValue::Number(1.0),
        &[],
    );
    writer.append(b"", &samples)?;
    writer.close(PATIENCE).await;
    let lines = lines("told-tenant");
    assert_eq!(lines.len(), 2, "{lines:#?}");
    assert!(lines[0].contains("503") && lines[1].contains("400"));
    assert!(lines[1].contains(r#"m{a=\"b\\\"c\"}"#), "{}", lines[1]);
    for line in lines {
        assert!(line.len() < 1200 && !line.contains('\x1b'), "{line}");
        assert!(!line.contains("hidden"), "{line}");
    }
    Ok(())
}
