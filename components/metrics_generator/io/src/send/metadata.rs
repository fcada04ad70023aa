//! The types of metrics, for endpoints that take version 1.

use std::collections::BTreeMap;
use std::time::Duration;

use prost::Message;
use tokio::time::Instant;

use super::Link;
use super::answer::Answer;
use super::encode::compress;
use super::series::Series;
use crate::limits::METADATA_NAMES;
use crate::wire::MetricType;
use crate::wire::v1::{MetricMetadata, WriteRequest};

/// The suffixes of a classic histogram's series.
const HISTOGRAM: [&str; 3] = ["_bucket", "_sum", "_count"];

/// What each metric is, and when that is sent.
#[derive(Debug)]
pub struct Metadata {
    /// None: it is not sent.
    interval: Option<Duration>,
    due: Instant,
    types: BTreeMap<String, i32>,
}

impl Metadata {
    pub fn new(interval: Option<Duration>) -> Self {
        Self {
            interval,
            due: Instant::now(),
            types: BTreeMap::new(),
        }
    }

    /// Remembers the metrics of these series.
    pub fn note(&mut self, series: &[Series<'_>]) {
        if self.interval.is_none() || Instant::now() < self.due {
            return;
        }
        for one in series {
            let mut name = one.name();
            if one.kind == MetricType::Histogram as i32 {
                let stem = HISTOGRAM.iter().find_map(|end| name.strip_suffix(end));
                name = stem.unwrap_or(name);
            }
            if !self.types.contains_key(name) && self.types.len() < METADATA_NAMES {
                self.types.insert(name.to_owned(), one.kind);
            }
        }
    }

    /// Sends what was noted, if it is time to. It comes again, so it is tried once only.
    pub async fn send(&mut self, link: &Link) {
        let Some(interval) = self.interval.filter(|_| !self.types.is_empty()) else {
            return;
        };
        self.due = Instant::now() + interval;
        let types: Vec<_> = std::mem::take(&mut self.types).into_iter().collect();
        for some in types.chunks(link.endpoint.metadata_names) {
            let metadata = some.iter().map(|(name, kind)| MetricMetadata {
                kind: *kind,
                metric_family_name: name.clone(),
            });
            let request = WriteRequest {
                timeseries: Vec::new(),
                metadata: metadata.collect(),
            };
            let Ok(body) = compress(&request.encode_to_vec()) else {
                return;
            };
            if let Answer::Refused(why) | Answer::RateLimited(why) | Answer::Later { why, .. } =
                link.request(&body).await
            {
                let (tenant, endpoint) = (&link.tenant_name, &link.endpoint.name);
                tracing::debug!(
                    tenant,
                    endpoint,
                    why,
                    "failed to send metric metadata to the remote write endpoint"
                );
                return;
            }
        }
    }
}
