//! Committed offsets of consumer groups that this process is no member of.
//!
//! A consumer reads and commits only the offsets of its own group, so each group has a client.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use rdkafka::consumer::{BaseConsumer, Consumer as _};
use rdkafka::error::RDKafkaErrorCode as Code;

use super::asker::{Asker, retry};
use super::context::Context;
use super::failure::Failure;
use super::native::offsets;
use super::{Cluster, beside, discard};
use crate::error::Error;
use crate::limits::{FIRST_TIMEOUT, GROUPS, LARGE_REQUEST_PARTITIONS, REQUEST_TIMEOUT};
use crate::member::CommittedOffset;

type Client = BaseConsumer<Context>;
type Commits = BTreeMap<u32, CommittedOffset>;

/// The clients, by group.
pub type Groups = tokio::sync::Mutex<BTreeMap<String, Arc<Client>>>;

impl Cluster {
    pub async fn commits(&self, group: &str) -> Result<Commits, Error> {
        let settings = Arc::clone(&self.settings);
        let find = move |asker: &Asker, client: &Client| {
            let topic = asker.topic()?.ok_or_else(Failure::no_topic)?;
            fetch(
                client,
                &settings.topic,
                0..topic.partitions,
                settings.patience,
            )
        };
        self.ask_group("fetch committed offsets of", group, find)
            .await
    }

    pub async fn commit_all(self: &Arc<Self>, group: &str, commits: &Commits) -> Result<(), Error> {
        let Some(&first) = commits.keys().next() else {
            return Ok(());
        };
        let (settings, list) = (Arc::clone(&self.settings), commits.clone());
        let commit = move |_: &Asker, client: &Client| {
            // Waits for the coordinator. Without one librdkafka would keep the commit, and might send it after a later one.
            fetch(client, &settings.topic, first..=first, settings.patience)?;
            retry(settings.patience, |timeout| {
                offsets::commit(client, &settings.topic, &list, timeout)
            })
        };
        // Also if the commit is refused: that is when the lag grows.
        let offsets = CommittedOffset::offsets(commits);
        self.watch_lag(group, &offsets);
        self.ask_group("commit offsets to", group, commit).await?;
        self.lag.committed(group, &offsets);
        Ok(())
    }

    /// Asks for the offsets of partitions that need not exist. It has a client of its own, because a request that is lost blocks
    /// its connection. Only a timeout is an error: any response has come through the network.
    pub async fn send_large_request(&self, group: &str) -> Result<(), Error> {
        let client = self.client("probe", self.settings.group(group)).await?;
        let topic = self.settings.topic.clone();
        let send = move || {
            fetch(
                &client,
                &topic,
                0..LARGE_REQUEST_PARTITIONS,
                REQUEST_TIMEOUT,
            )
        };
        match beside(send).await.flatten() {
            Err(failure) if failure.is_unanswered() => Err(self.error("reach", failure)),
            _ => Ok(()),
        }
    }

    async fn ask_group<T: Send + 'static>(
        &self,
        operation: &'static str,
        group: &str,
        request: impl FnOnce(&Asker, &Client) -> Result<T, Failure> + Send + 'static,
    ) -> Result<T, Error> {
        let (client, name) = (self.group_client(group).await?, group.to_owned());
        let place = Arc::clone(&self.group_places).acquire_owned().await;
        let place = place.map_err(|_| Error::Closed)?;
        let request = move |asker: &Asker| {
            let _place = place;
            request(asker, &client).map_err(|failure| Failure {
                text: format!("consumer group `{name}`: {failure}"),
                ..failure
            })
        };
        let answer = self.ask(operation, request).await;
        if let Err(Error::Refused { .. }) = answer {
            // It would go on asking for the coordinator, and not report a change of the ACLs.
            discard(self.groups.lock().await.remove(group));
        }
        answer
    }

    async fn group_client(&self, group: &str) -> Result<Arc<Client>, Error> {
        let mut groups = self.groups.lock().await;
        if let Some(client) = groups.get(group) {
            return Ok(Arc::clone(client));
        }
        let client = self.client("offsets", self.settings.group(group)).await?;
        self.other_clients.add(Arc::downgrade(&client));
        if groups.len() == GROUPS {
            discard(groups.pop_first());
        }
        groups.insert(group.to_owned(), Arc::clone(&client));
        Ok(client)
    }
}

/// The first attempts are short: a denied group has no coordinator, and the request does not say why it times out.
fn fetch(
    client: &Client,
    topic: &str,
    partitions: impl Iterator<Item = u32> + Clone,
    patience: Duration,
) -> Result<Commits, Failure> {
    let mut limit = FIRST_TIMEOUT;
    retry(patience, |timeout| {
        let found = offsets::fetch(client, topic, partitions.clone(), timeout.min(limit));
        limit = timeout.min(2 * limit);
        found.map_err(|failure| match client.context().is_group_denied() {
            true => Failure::new(Some(Code::GroupAuthorizationFailed), ""),
            false => failure,
        })
    })
}
