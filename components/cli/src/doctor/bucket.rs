//! The bucket: listing, and the life of one scratch object.

use std::path::Path;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use vivace_config::blocks::object_stores::StoreKind;
use vivace_config::blocks::storage::TraceStorage;
use vivace_shards::side;
use vivace_storage::{Created, Error, Storage};

use crate::doctor::finding::{Finding, Severity};
use crate::doctor::limits::CLOCK_SKEW;
use crate::doctor::needs::Access;

const CHECK: &str = "bucket";
const NETWORK: &str = "check the endpoint and its TLS settings in storage.trace, DNS, and the firewall or network policy";

/// No folder, and no name that a tenant can have.
pub fn scratch_key() -> String {
    format!("vivace_doctor={}", uuid::Uuid::new_v4().simple())
}

pub fn silence(key: &str, timeout: Duration) -> Finding {
    let message =
        format!("no answer within {timeout:?}; if the object {key} is left, it can be deleted");
    Finding::new(CHECK, Severity::Failure, message).fix(NETWORK)
}

/// Returns a client whose own error comes before the deadline.
pub fn open(config: &TraceStorage, timeout: Duration) -> Result<Storage, Error> {
    Storage::open_with(config, |patience| {
        patience.attempts = 2;
        let most = timeout / 4;
        (patience.attempt, patience.connect, patience.stall) = (most, most, most);
        patience.total = most;
    })
}

pub fn check(config: &TraceStorage, access: Access, key: &str, timeout: Duration) -> Vec<Finding> {
    if config.backend == StoreKind::Local && !Path::new(&config.local.path).is_dir() {
        let message = format!("the directory {} does not exist yet", config.local.path);
        return vec![Finding::new(CHECK, Severity::Note, message)];
    }
    match (open(config, timeout), side::handle()) {
        (Ok(storage), Ok(side)) => side.block_on(use_store(&storage, access, key)),
        (Err(error), _) => vec![failed(Severity::Failure, "open", &error)],
        (_, Err(error)) => vec![Finding::new(CHECK, Severity::Failure, error.to_string())],
    }
}

async fn use_store(storage: &Storage, access: Access, key: &str) -> Vec<Finding> {
    let name = storage.name();
    let fine = |text: &str| Finding::new(CHECK, Severity::Ok, format!("{name}: {text}"));
    let mut findings = match storage.tenants().await {
        Ok(tenants) => vec![fine(&format!("list works; tenants: {}", tenants.len()))],
        Err(error) => return vec![failed(Severity::Failure, "list", &error)],
    };
    let status = match access {
        Access::Read => return findings,
        Access::Admin => Severity::Warning,
        Access::Write => Severity::Failure,
    };
    let written = write(storage, key).await;
    // Also after an error: only the answer may have been lost.
    let deleted = storage.delete(key).await;
    match written {
        Ok(written) => {
            findings.push(fine("write and read work"));
            findings.push(match written.is_fenced {
                true => fine("conditional writes work"),
                false => Finding::new(CHECK, Severity::Warning, format!("{name}: conditional writes are refused or ignored"))
                    .fix("run only one backend-scheduler and one block builder for each partition, or use a store with If-Match and If-None-Match"),
            });
            findings.extend(written.skew.map(|skew| clock(&name, skew)));
            findings.push(match deleted {
                Ok(()) => fine("delete works"),
                Err(error) => failed(status, "delete", &error),
            });
        }
        Err((step, error)) => findings.push(failed(status, step, &error)),
    }
    findings
}

struct Written {
    is_fenced: bool,
    /// Between the store's clock and ours.
    skew: Option<Duration>,
}

/// The error has the step that has failed.
async fn write(storage: &Storage, key: &str) -> Result<Written, (&'static str, Error)> {
    const CONTENT: Bytes = Bytes::from_static(b"Written by `vivace doctor`. It can be deleted.\n");
    let (writing, reading) = (|error| ("write", error), |error| ("read", error));
    let before = SystemTime::now();
    let created = storage.create(key, CONTENT).await.map_err(writing)?;
    let after = SystemTime::now();
    let info = storage.head(key).await.map_err(reading)?;
    let read = storage.get_versioned(key).await.map_err(reading)?;
    let Some((_, version)) = read.filter(|(bytes, _)| *bytes == CONTENT) else {
        let (store, key) = (storage.name(), key.to_owned());
        let cause = "it does not have what was just written".to_owned();
        return Err(reading(Error::Corrupt { store, key, cause }));
    };
    // This thread has nothing else to do.
    std::thread::sleep(storage.write_interval());
    let replaced = storage
        .put_if(key, Bytes::from_static(b"\n"), Some(&version))
        .await;
    let is_replaced = replaced.map_err(writing)?.is_some();
    let skew = info.map(|info| {
        let stored = SystemTime::from(info.last_modified);
        let (ahead, behind) = (stored.duration_since(after), before.duration_since(stored));
        ahead.or(behind).unwrap_or_default()
    });
    Ok(Written {
        is_fenced: created != Created::Unfenced && is_replaced && storage.has_conditional_writes(),
        skew,
    })
}

fn clock(store: &str, skew: Duration) -> Finding {
    if skew <= CLOCK_SKEW {
        return Finding::new(
            "clock",
            Severity::Ok,
            format!("within {CLOCK_SKEW:?} of {store}"),
        );
    }
    let message = format!("differs by {} s from the clock of {store}", skew.as_secs());
    Finding::new("clock", Severity::Warning, message).fix(crate::doctor::host::SYNCHRONIZE)
}

fn failed(status: Severity, step: &str, error: &Error) -> Finding {
    let fix = match error {
        Error::Permission { .. } => format!("check the credentials, and allow them to {step} objects in the bucket"),
        Error::Unavailable { .. } => NETWORK.to_owned(),
        Error::Full { .. } => "free some space, or raise the bucket's quota".to_owned(),
        _ => "create the bucket, and check its name, region, endpoint and credentials in storage.trace".to_owned(),
    };
    Finding::new(CHECK, status, format!("{step} failed: {error}")).fix(fix)
}
