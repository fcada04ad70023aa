//! Behind a load balancer a redaction reaches any replica. One whose scheduler stands by passes it on to the others.

use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use prost::Message as _;
use vivace_boxed::boxed;
use vivace_querier_io::addresses_of;
use vivace_query_frontend_io::Connections;
use vivace_shards::dns::host_of;
use vivace_shards::grpc::{Code, Status};
use vivace_shards::peer::RemoteError;

use crate::SchedulerHandle;
use crate::grpc::SchedulerCall;

/// The first byte of the peer message. Those of queries and samplers have lower ones.
pub const RELAY_VERSION: u8 = 0x82;

/// The response is that of `SubmitRedaction`.
#[derive(Clone, PartialEq, prost::Message)]
struct RelayedRedaction {
    #[prost(string, tag = "1")]
    tenant: String,
    #[prost(bytes = "bytes", tag = "2")]
    request: Bytes,
}

impl RelayedRedaction {
    fn to_message(&self) -> Bytes {
        [vec![RELAY_VERSION], self.encode_to_vec()].concat().into()
    }

    fn parse(message: &[u8]) -> Option<Self> {
        Self::decode(message.strip_prefix(&[RELAY_VERSION])?).ok()
    }
}

/// The way to the other replicas.
pub struct RedactionRelay {
    pub connections: Connections,
    /// Their gRPC addresses at this moment.
    pub others: Box<dyn Fn() -> Vec<String>>,
}

impl RedactionRelay {
    /// Asks all others at once, since at most one holds the lease. `refusal`: that of the own scheduler, which gains theirs.
    pub(crate) async fn submit(
        &self,
        (tenant, request): (String, Bytes),
        mut refusal: Status,
    ) -> Result<Bytes, Status> {
        let message = RelayedRedaction { tenant, request }.to_message();
        let others = (self.others)().into_iter();
        let mut asked: FuturesUnordered<_> = others.map(|to| self.ask(to, &message)).collect();
        while let Some(answer) = asked.next().await {
            match answer {
                // A live store of a cluster that is being split into microservices.
                Err(status) if status.code == Code::Unimplemented => {}
                Err(status) if status.code == Code::Unavailable => {
                    let text = format!("{}; {}", refusal.message, status.message);
                    refusal = Status::new(Code::Unavailable, text);
                }
                answer => return answer,
            }
        }
        Err(refusal)
    }

    async fn ask(&self, to: String, message: &Bytes) -> Result<Bytes, Status> {
        let unavailable = |why: &str| Status::new(Code::Unavailable, format!("{to}: {why}"));
        let addresses = addresses_of(&to).await.map_err(|why| unavailable(&why))?;
        let address = addresses.first().ok_or_else(|| unavailable("no address"))?;
        let connection = self.connections.to(*address, Some(host_of(&to)));
        match connection.ask(message.clone()).await {
            Ok(response) => Ok(response),
            Err(RemoteError::Failed { status, .. }) if status.code != Code::Unavailable => {
                Err(status)
            }
            Err(error) => Err(unavailable(&error.to_string())),
        }
    }
}

impl SchedulerHandle {
    /// Answers a peer message with [`RELAY_VERSION`]. It is not passed on again.
    #[boxed]
    pub async fn answer_relayed(&self, message: Bytes) -> Result<Bytes, Status> {
        let malformed = || Status::new(Code::InvalidArgument, "malformed relayed redaction");
        let relayed = RelayedRedaction::parse(&message).ok_or_else(malformed)?;
        let call = SchedulerCall::redaction(relayed.tenant, relayed.request);
        self.call(call).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn relayed_redactions_stay_readable() {
        let relayed = RelayedRedaction {
            tenant: "a".to_owned(),
            request: Bytes::from_static(b"xy"),
        };
        let stored: &[u8] = b"\x82\x0a\x01a\x12\x02xy";
        assert_eq!(relayed.to_message(), stored);
        assert_eq!(RelayedRedaction::parse(stored), Some(relayed));
        for damaged in [&stored[1..], &stored[..7], &stored[..0]] {
            assert_eq!(RelayedRedaction::parse(damaged), None);
        }
    }
}
