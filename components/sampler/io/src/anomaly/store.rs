//! The objects of anomaly detection. They are at the root of the bucket, since a folder would be taken for a tenant.

use std::collections::BTreeMap;

use bytes::Bytes;
use uuid::Uuid;
use vivace_storage::{Error, Storage};

use super::unix_seconds;
use crate::limits::STALE_REPORT;

const PREFIX: &str = "vivace_anomaly=";
const REPORT_PREFIX: &str = "vivace_anomaly=sampler=";

/// What a sampler has seen in one interval. The object is this message as `message::encode` writes it.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Reports {
    /// Unix seconds of the interval's end.
    #[prost(uint64, tag = 1)]
    pub time: u64,
    /// From `Detector::cut`.
    #[prost(btree_map = "string, bytes", tag = 2)]
    pub tenants: BTreeMap<String, Bytes>,
}

pub fn report_key(ordinal: u32) -> String {
    format!("{REPORT_PREFIX}{ordinal:05}.report")
}

pub fn baselines_key(tenant: &str) -> String {
    tenant_key(tenant, "baselines")
}

pub fn incidents_key(tenant: &str) -> String {
    tenant_key(tenant, "incidents")
}

/// The hash suits every store and file system.
fn tenant_key(tenant: &str, extension: &str) -> String {
    let hash = Uuid::new_v5(&Uuid::NAMESPACE_OID, tenant.as_bytes());
    format!("{PREFIX}{}.{extension}", hash.simple())
}

pub async fn get(storage: &Storage, key: &str) -> Result<Option<Bytes>, Error> {
    match storage.get(key).await {
        Err(error) if error.is_not_found() => Ok(None),
        read => read.map(Some),
    }
}

/// Deletes the reports of samplers that are gone, and the baselines and incidents of tenants that have long been silent.
pub async fn sweep(storage: &Storage) -> Result<(), Error> {
    for (key, written) in storage.list_root(PREFIX).await? {
        let retention = match key.starts_with(REPORT_PREFIX) {
            true => STALE_REPORT.as_secs(),
            false => vivace_anomaly::limits::RETENTION,
        };
        if unix_seconds().saturating_sub(written.timestamp().max(0).cast_unsigned()) > retention {
            storage.delete(&key).await?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn objects_of_version_1_stay_readable() {
        let stored = Bytes::from_static(b"\x81\x08\x3c\x12\x06\x0a\x01a\x12\x01b");
        let tenants = [("a".to_owned(), Bytes::from_static(b"b"))].into();
        assert_eq!(
            crate::message::decode(stored),
            Ok(Reports { time: 60, tenants })
        );
        assert_eq!(
            baselines_key("a"),
            "vivace_anomaly=d720e32d47655177b65b42dd7f6e6445.baselines"
        );
    }
}
