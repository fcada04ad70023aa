//! What members send each other, each over a connection of its own: a packet of the membership protocol, or all values, which are
//! answered with those of the other side.
//!
//! A message is a byte for its kind, the length of its content in 4 bytes, little-endian, and the content.

use std::net::SocketAddr;

use prost::Message as _;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

use crate::limits::{EXCHANGE_BYTES, PACKET_BYTES};

/// An entry of a key's value, or all of it: Tempo's message.
#[derive(Clone, PartialEq, prost::Message)]
pub struct KeyValuePair {
    #[prost(string, tag = "1")]
    pub key: String,
    #[prost(bytes = "vec", tag = "2")]
    pub value: Vec<u8>,
    #[prost(string, tag = "3")]
    pub codec: String,
    #[prost(bool, tag = "4")]
    pub deleted: bool,
    #[prost(int64, tag = "5")]
    pub update_time_millis: i64,
}

/// A member of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    pub name: String,
    /// Where others reach it.
    pub address: SocketAddr,
    /// Milliseconds since 1970 at its start, and more whenever others have taken it for dead.
    pub generation: u64,
}

/// All values of a member.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Exchange {
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(string, tag = "2")]
    pub address: String,
    #[prost(uint64, tag = "3")]
    pub generation: u64,
    #[prost(message, repeated, tag = "4")]
    pub pairs: Vec<KeyValuePair>,
}

impl Exchange {
    pub fn new(from: &Member, pairs: Vec<KeyValuePair>) -> Self {
        Self {
            name: from.name.clone(),
            address: from.address.to_string(),
            generation: from.generation,
            pairs,
        }
    }

    pub fn from(&self) -> Option<Member> {
        Some(Member {
            name: self.name.clone(),
            address: self.address.parse().ok()?,
            generation: self.generation,
        })
    }
}

/// A message.
#[derive(Debug)]
pub enum Message {
    Packet(Vec<u8>),
    Exchange(Exchange),
}

/// Why a message is not taken.
#[derive(Debug, thiserror::Error)]
pub enum MessageError {
    #[error(transparent)]
    Io(#[from] std::io::Error),
    #[error("not a message of this gossip protocol")]
    Stranger,
    #[error("unexpected cluster label {0:?}")]
    Label(String),
    #[error("it has {bytes} bytes; the limit is {limit}")]
    TooLong { bytes: usize, limit: usize },
    #[error("malformed message: {0}")]
    Unreadable(#[from] prost::DecodeError),
}

impl Message {
    pub async fn write(
        self,
        to: &mut (impl AsyncWrite + Unpin + ?Sized),
    ) -> Result<(), MessageError> {
        let (kind, content) = match self {
            Self::Packet(packet) => (0, packet),
            Self::Exchange(exchange) => (1, exchange.encode_to_vec()),
        };
        let bytes = content.len();
        let limit = limit(kind)?;
        if bytes > limit {
            return Err(MessageError::TooLong { bytes, limit });
        }
        to.write_u8(kind).await?;
        to.write_u32_le(bytes as u32).await?;
        to.write_all(&content).await?;
        Ok(to.flush().await?)
    }

    pub async fn read(from: &mut (impl AsyncRead + Unpin + ?Sized)) -> Result<Self, MessageError> {
        let kind = from.read_u8().await?;
        let limit = limit(kind)?;
        let bytes = from.read_u32_le().await? as usize;
        if bytes > limit {
            return Err(MessageError::TooLong { bytes, limit });
        }
        // Memory grows with what comes, not with what is announced.
        let mut content = Vec::new();
        let read = from.take(bytes as u64).read_to_end(&mut content).await?;
        if read < bytes {
            return Err(std::io::Error::from(std::io::ErrorKind::UnexpectedEof).into());
        }
        Ok(match kind {
            0 => Self::Packet(content),
            _ => Self::Exchange(Exchange::decode(&*content)?),
        })
    }
}

/// The most bytes that a message may have.
fn limit(kind: u8) -> Result<usize, MessageError> {
    match kind {
        0 => Ok(PACKET_BYTES),
        1 => Ok(EXCHANGE_BYTES),
        _ => Err(MessageError::Stranger),
    }
}
