//! Writing records.
//!
//! librdkafka is given the record in place: [`Waiting`] keeps it until the record is delivered or given up.

use std::ffi::CString;
use std::ptr::NonNull;
use std::time::Duration;

use bytes::Bytes;
use rdkafka::bindings as native;
use rdkafka::config::FromClientConfigAndContext;
use rdkafka::error::{KafkaError, KafkaResult, RDKafkaErrorCode};
use rdkafka::producer::{Producer as _, ThreadedProducer};
use rdkafka::util::IntoOpaque;
use vivace_shards::mailbox::{Promise, Reply, oneshot};

use super::context::Context;
use super::failure::Failure;
use super::native::{admin, token};
use super::oauth::Token;
use super::refresh::RefreshMetadata;
use super::settings::Settings;
use crate::buffer::Buffered;
use crate::leader_check::BrokerId;
use crate::limits::FOLLOWER_TIMEOUT;

/// The offset of a record that is acknowledged, or why it is not.
pub type Delivered = KafkaResult<i64>;

/// A record that is on its way, and who waits for its offset.
pub struct Waiting {
    record: Bytes,
    reply: Reply<Delivered>,
    _buffered: Buffered,
}

impl Waiting {
    pub fn answer(self, delivered: Delivered) {
        // Nobody may wait any more.
        let _ = self.reply.send(delivered);
    }
}

/// A client that writes to one topic.
pub struct Producer {
    /// Goes before the client that it belongs to.
    topic: Topic,
    client: ThreadedProducer<Context>,
    /// Its `batch.size`. A larger record is sent alone.
    pub batch_bytes: u64,
}

/// librdkafka's handle of a topic.
struct Topic(NonNull<native::rd_kafka_topic_t>);

// SAFETY: librdkafka's functions on topics may be called by any thread, also at the same time.
#[allow(unsafe_code, reason = "a foreign handle")]
unsafe impl Send for Topic {}
// SAFETY: as above.
#[allow(unsafe_code, reason = "a foreign handle")]
unsafe impl Sync for Topic {}

impl Drop for Topic {
    #[allow(unsafe_code, reason = "a foreign handle")]
    fn drop(&mut self) {
        // SAFETY: the handle came from rd_kafka_topic_new, is destroyed once, and its client lives: see the order in `Producer`.
        unsafe { native::rd_kafka_topic_destroy(self.0.as_ptr()) }
    }
}

impl Producer {
    /// Starts the client's threads, which are bound to CPUs as the calling one is.
    pub fn new(settings: &Settings, context: Context, batch_bytes: u64) -> KafkaResult<Self> {
        let config = settings.producer(batch_bytes);
        let client = ThreadedProducer::from_config_and_context(&config, context)?;
        let topic = new_topic(&client, &settings.topic)?;
        Ok(Self {
            topic,
            client,
            batch_bytes,
        })
    }

    pub fn set_token(&self, new: &Token) -> Result<(), Failure> {
        token::set(self.client.client(), new)
    }

    /// Hands over a record. Does not block.
    #[allow(unsafe_code, reason = "rdkafka's own way copies the record")]
    pub fn send(
        &self,
        partition: i32,
        key: &str,
        record: Bytes,
    ) -> KafkaResult<Promise<Delivered>> {
        let (reply, promise) = oneshot();
        let waiting = Box::new(Waiting {
            _buffered: Buffered::new(record.len()),
            record,
            reply,
        });
        // The bytes of a `Bytes` stay where they are when it is moved.
        let (start, len) = (waiting.record.as_ptr(), waiting.record.len());
        let opaque = waiting.into_ptr();
        // SAFETY: topic and client live. The key is copied during the call. Without flags librdkafka neither copies nor frees the
        // record, and only reads it: it stays in `opaque`, which comes back to `Context::delivery` when the record is no longer
        // needed, and is leaked if it never does.
        let refused = unsafe {
            native::rd_kafka_produce(
                self.topic.0.as_ptr(),
                partition,
                0,
                start.cast_mut().cast(),
                len,
                key.as_ptr().cast(),
                key.len(),
                opaque,
            )
        };
        if refused == 0 {
            return Ok(promise);
        }
        // SAFETY: takes nothing, and reads what the call above left for this thread.
        let code = unsafe { native::rd_kafka_last_error() };
        // SAFETY: librdkafka did not take the record, so the pointer from `into_ptr` above is ours again.
        drop(unsafe { Box::<Waiting>::from_ptr(opaque) });
        Err(KafkaError::MessageProduction(code.into()))
    }

    /// Asks how many partitions there are: without this the client learns of new ones after some seconds. Blocks.
    pub fn refresh(&self, topic: &str, timeout: Duration) -> KafkaResult<()> {
        self.client
            .client()
            .fetch_metadata(Some(topic), timeout)
            .map(drop)
    }

    /// Whether the client has given up for good.
    pub fn is_dead(&self) -> bool {
        self.fatal_error().is_some()
    }

    /// Why the client has given up for good.
    pub fn fatal_error(&self) -> Option<Failure> {
        let (code, reason) = self.client.client().fatal_error()?;
        Some(Failure::new(Some(code), reason))
    }

    /// Has the client behave as if brokers had answered what must not be.
    #[cfg(test)]
    #[allow(unsafe_code, reason = "rdkafka does not wrap it")]
    pub fn give_up(&self) {
        let code = native::rd_kafka_resp_err_t::RD_KAFKA_RESP_ERR_OUT_OF_ORDER_SEQUENCE_NUMBER;
        // SAFETY: the client lives, and the text ends with a zero and is copied.
        unsafe {
            let client = self.client.client().native_ptr();
            native::rd_kafka_test_fatal_error(client, code, c"a test".as_ptr());
        }
    }

    /// Waits for all records. Blocks.
    pub fn flush(&self, timeout: Duration) -> KafkaResult<()> {
        self.client.flush(timeout)
    }
}

impl RefreshMetadata for Producer {
    fn refresh_metadata(&self, topic: &str, broker: BrokerId) {
        let _ = admin::replicas(self.client.client(), topic, Some(broker), FOLLOWER_TIMEOUT);
    }
}

#[allow(unsafe_code, reason = "a foreign handle")]
fn new_topic(client: &ThreadedProducer<Context>, topic: &str) -> KafkaResult<Topic> {
    let name = CString::new(topic)?;
    // SAFETY: the client lives, the name ends with a zero and is copied, and no configuration is given.
    let topic = unsafe {
        let client = client.client().native_ptr();
        native::rd_kafka_topic_new(client, name.as_ptr(), std::ptr::null_mut())
    };
    match NonNull::new(topic) {
        Some(topic) => Ok(Topic(topic)),
        None => Err(KafkaError::MessageProduction(
            RDKafkaErrorCode::InvalidTopic,
        )),
    }
}
