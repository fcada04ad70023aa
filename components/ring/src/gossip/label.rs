//! How a connection begins: who connects says `VIVG`, the protocol's version (1) and the cluster's label behind its length. Whoever has
//! the same label says the same, and others nothing. Only then content follows: an address that is no member gets these few bytes at
//! most, whoever has given it out as one.

use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

use super::message::MessageError;

const MAGIC: [u8; 5] = *b"VIVG\x01";

/// The label of a cluster.
#[derive(Clone, Debug)]
pub struct Label {
    /// At most 255 bytes.
    pub name: String,
    /// Talk to members with any label.
    pub any: bool,
}

impl Label {
    /// For who connects.
    pub async fn offer(
        &self,
        stream: &mut (impl AsyncRead + AsyncWrite + Unpin + ?Sized),
    ) -> Result<(), MessageError> {
        self.say(stream).await?;
        self.hear(stream).await
    }

    /// For who is connected to.
    pub async fn answer(
        &self,
        stream: &mut (impl AsyncRead + AsyncWrite + Unpin + ?Sized),
    ) -> Result<(), MessageError> {
        self.hear(stream).await?;
        self.say(stream).await
    }

    async fn say(&self, to: &mut (impl AsyncWrite + Unpin + ?Sized)) -> Result<(), MessageError> {
        let length = [self.name.len() as u8];
        let words = [&MAGIC[..], &length, self.name.as_bytes()].concat();
        to.write_all(&words).await?;
        Ok(to.flush().await?)
    }

    async fn hear(&self, from: &mut (impl AsyncRead + Unpin + ?Sized)) -> Result<(), MessageError> {
        let mut head = [0; 6];
        from.read_exact(&mut head).await?;
        let [magic @ .., length] = head;
        if magic != MAGIC {
            return Err(MessageError::Stranger);
        }
        let mut name = vec![0; usize::from(length)];
        from.read_exact(&mut name).await?;
        if !self.any && name != self.name.as_bytes() {
            return Err(MessageError::Label(
                String::from_utf8_lossy(&name).into_owned(),
            ));
        }
        Ok(())
    }
}
