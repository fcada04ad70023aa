//! The client of a world: it writes, reads and redacts, and holds the bucket against the bounds.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::select;
use http::Request;
use vivace_backend_scheduler::Criteria;
use vivace_shards::time::{Instant, sleep, unix_nanos};
use vivace_storage::sim::SimStore;

use super::world::{
    DUE_BY_POLICY, KEPT_TRACES, RECENT, TO_EXPIRE, TO_MERGE, TO_REDACT, blocks_of, data_key, send,
};
use crate::bucket::TENANT;
use crate::common::{Result, hex};
use crate::deletion::submit;
use crate::sampling::clients::exchange;

const PROBE_INTERVAL: Duration = Duration::from_secs(15);
/// An acknowledged span is in a block after this time.
const BUILD_BOUND: Duration = Duration::from_secs(3 * 60);
/// Merges, retention and redactions have done their work after this time.
const BACKEND_BOUND: Duration = Duration::from_secs(40 * 60);

pub struct Checker {
    bucket: Rc<SimStore>,
    /// The hour of the block that cannot be read.
    unreadable_hour: Option<i64>,
    /// The keys of the data that has to be deleted: the oldest block's, and that with the redacted traces.
    expired_key: String,
    redacted_key: String,
    /// The traces whose redaction has been acknowledged.
    redacted: RefCell<Vec<[u8; 16]>>,
    /// The first case of each kind.
    violations: RefCell<BTreeMap<&'static str, String>>,
}

async fn get(path: String) -> (u16, Bytes) {
    exchange(3200, TENANT, Request::get(path), Bytes::new())
        .await
        .unwrap_or_default()
}

impl Checker {
    pub fn new(bucket: Rc<SimStore>, unreadable_hour: Option<i64>) -> Result<Self> {
        let key = |hour| {
            blocks_of(&bucket, hour)
                .first()
                .map(data_key)
                .ok_or("a block is missing")
        };
        Ok(Self {
            expired_key: key(TO_EXPIRE)?,
            redacted_key: key(TO_REDACT)?,
            bucket,
            unreadable_hour,
            redacted: RefCell::default(),
            violations: RefCell::default(),
        })
    }

    /// Redacts the traces one by one while it checks. Returns the violations.
    pub async fn run(self, to_redact: Vec<[u8; 16]>) -> Vec<String> {
        let redactions = async {
            for id in &to_redact {
                while submit(9095, TENANT, Criteria::TraceIds(vec![*id]))
                    .await
                    .is_err()
                {
                    sleep(Duration::from_millis(500)).await;
                }
                self.redacted.borrow_mut().push(*id);
            }
            std::future::pending::<()>().await;
        };
        select(pin!(redactions), pin!(self.check(to_redact.len().min(3)))).await;
        let violations = self.violations.take().into_iter();
        violations
            .map(|(kind, detail)| format!("{kind}: {detail}"))
            .collect()
    }

    fn require(&self, holds: bool, kind: &'static str, detail: impl std::fmt::Debug) {
        if !holds {
            let detail = format!(
                "at {} s: {detail:?}",
                Instant::now().as_nanos() / 1_000_000_000
            );
            self.violations.borrow_mut().entry(kind).or_insert(detail);
        }
    }

    fn stored_traces(&self, hour: i64) -> usize {
        blocks_of(&self.bucket, hour)
            .iter()
            .map(|meta| meta.total_objects as usize)
            .sum()
    }

    async fn check(&self, redactions: usize) {
        let (began, mut acknowledged) = (Instant::now(), Vec::new());
        while began.elapsed() < BACKEND_BOUND && !self.unfinished(redactions).is_empty() {
            let sent = send(RECENT, "kept", 1, 0).await;
            self.require(sent.is_ok(), "a write is refused", &sent);
            if let Ok(ids) = sent {
                acknowledged.push(Instant::now());
                self.read(ids[0]).await;
            }
            let due = acknowledged.partition_point(|at| at.elapsed() > BUILD_BOUND);
            self.require(
                self.stored_traces(RECENT) >= due,
                "spans are in no block",
                due,
            );
            sleep(PROBE_INTERVAL).await;
        }
        for kind in self.unfinished(redactions) {
            self.require(false, kind, ("unreadable hour", self.unreadable_hour));
        }
    }

    async fn read(&self, recent: [u8; 16]) {
        let now = unix_nanos() / 1_000_000_000;
        let range = format!("start={}&end={}", now - 60, now + 1);
        let found = get(format!("/api/traces/{}?{range}", hex(&recent))).await;
        self.require(found.0 == 200, "a lookup fails", found);
        let found = get(format!("/api/search?q=%7B%7D&{range}")).await;
        self.require(found.0 == 200, "a search fails", found);
        let redacted = self.redacted.borrow().first().copied();
        if let Some(id) = redacted {
            let found = get(format!("/api/traces/{}", hex(&id))).await;
            self.require(found.0 != 200, "a redacted trace is returned", found);
        }
    }

    /// Names the background work that is still to be done.
    fn unfinished(&self, redactions: usize) -> Vec<&'static str> {
        let objects = self.bucket.objects();
        let is_unmerged = |hour: &i64| {
            Some(*hour) != self.unreadable_hour && blocks_of(&self.bucket, *hour).len() > 1
        };
        let all = [
            (
                objects.contains_key(&self.expired_key),
                "an expired block is not deleted",
            ),
            (
                self.stored_traces(DUE_BY_POLICY) != KEPT_TRACES,
                "a policy is not applied",
            ),
            (TO_MERGE.iter().any(is_unmerged), "blocks are not merged"),
            (
                self.stored_traces(TO_REDACT) > KEPT_TRACES - redactions,
                "a redaction is not applied",
            ),
            (
                redactions > 0 && objects.contains_key(&self.redacted_key),
                "a replaced block is not deleted",
            ),
        ];
        all.into_iter()
            .filter_map(|(is_open, kind)| is_open.then_some(kind))
            .collect()
    }
}
