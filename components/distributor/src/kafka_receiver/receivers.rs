//! The Kafka receivers of a process: a thread for each, and their work on the shards.

use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::thread;

use crate::Intake;
use futures_util::future::{Either, join_all, select};
use vivace_boxed::boxed;
use vivace_config::Config;
use vivace_config::blocks::receivers::Receiver;
use vivace_shards::shutdown::Signal;
use vivace_shards::time::timeout;
use vivace_shards::{Class, breathe, spawn};
use vivace_tenants::Authority;

use crate::kafka_receiver::group::{self, Control, Link};
use crate::kafka_receiver::ingest::Writer;
use crate::kafka_receiver::job::Job;
use crate::kafka_receiver::limits::{MERGED_BYTES, STOP_WAIT};
use crate::kafka_receiver::settings::{Error, Settings};

/// All that `distributor.receivers` has for this process; there may be none.
#[derive(Default)]
pub struct KafkaReceivers(Vec<Running>);

struct Running {
    settings: Arc<Settings>,
    control: Arc<Control>,
    jobs: flume::Receiver<Job>,
}

impl KafkaReceivers {
    /// Checks the settings and creates the clients, without waiting for Kafka. They join their groups when a shard calls
    /// [`Self::serve`]. Call it before there are shards: threads inherit the caller's CPUs.
    pub fn start(config: &Config) -> Result<Self, Error> {
        let mut all = Vec::new();
        // Components that share the gateway's file would take partitions from it, and bypass its access policy.
        let is_behind_gateway = config.gateway.enabled && !config.authenticates_clients();
        for (name, receiver) in &config.distributor.receivers.0 {
            if let Receiver::Kafka(kafka) = receiver
                && config.starts_receivers_without_credentials()
                && !is_behind_gateway
                && kafka.unsupported_key().is_none()
            {
                all.push(Running::start(Settings::new(name, kafka)?)?);
            }
        }
        Ok(Self(all))
    }

    /// Writes records on this shard. After `stop` it returns once the offsets are committed and the groups are left.
    #[boxed]
    pub async fn serve(&self, intake: Rc<dyn Intake>, authority: Rc<dyn Authority>, stop: Signal) {
        let serving = self.0.iter().map(|receiver| {
            let writer = Writer {
                settings: Arc::clone(&receiver.settings),
                intake: Rc::clone(&intake),
                authority: Rc::clone(&authority),
            };
            receiver.serve(Rc::new(writer), &stop)
        });
        join_all(serving).await;
    }
}

impl Running {
    fn start(settings: Settings) -> Result<Self, Error> {
        let ((send, jobs), (report, events)) = (flume::unbounded(), flume::unbounded());
        let running = Self {
            settings: Arc::new(settings),
            control: Arc::default(),
            jobs,
        };
        let link = Arc::new(Link {
            settings: Arc::clone(&running.settings),
            control: Arc::clone(&running.control),
            jobs: send,
            events,
            report,
        });
        let client = group::connect(&link)?;
        let thread = thread::Builder::new().name("kafka-receiver".to_owned());
        let started = thread.spawn(move || group::run(&link, client));
        started.map_err(|error| running.settings.error(error))?;
        Ok(running)
    }

    async fn serve(&self, writer: Rc<Writer>, stop: &Signal) {
        self.control.is_started.store(true, Relaxed);
        let work = pin!(async {
            while let Ok(job) = self.jobs.recv_async().await {
                let (mut bytes, mut jobs) = (job.record.size(), vec![job]);
                while writer.merges_records()
                    && bytes < MERGED_BYTES
                    && let Ok(job) = self.jobs.try_recv()
                {
                    bytes += job.record.size();
                    jobs.push(job);
                }
                let writer = Rc::clone(&writer);
                let write = async move { writer.write(jobs).await };
                spawn(Class::Ingest, write).detach();
                breathe().await;
            }
        });
        let Either::Right((_, work)) = select(work, pin!(stop.wait())).await else {
            return;
        };
        self.control.is_stopping.store(true, Relaxed);
        if timeout(STOP_WAIT, work).await.is_err() {
            let receiver = &self.settings.name;
            tracing::warn!(receiver, after = ?STOP_WAIT, "timed out leaving the Kafka consumer group; records that are not committed will be read again");
        }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.control.is_stopping.store(true, Relaxed);
    }
}
