//! The message with which a querier registers with a query frontend.

use std::net::IpAddr;

use bytes::Bytes;
use vivace_shards::grpc::{Code, Status};

/// The gRPC method that queriers call.
pub const JOIN: &str = "/vivace.QueryFrontend/Join";

/// What a querier says of itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinMessage {
    /// Where it is asked. The address is that which the call comes from, unless it names one.
    pub address: Option<IpAddr>,
    pub port: u16,
    /// It stops: nobody should ask it any more.
    pub leaves: bool,
}

impl JoinMessage {
    /// The version, what it is about to do, its port, and its address if it names one.
    pub fn encode(&self) -> Bytes {
        let mut bytes = vec![1, u8::from(self.leaves)];
        bytes.extend(self.port.to_be_bytes());
        match self.address {
            Some(IpAddr::V4(address)) => bytes.extend(address.octets()),
            Some(IpAddr::V6(address)) => bytes.extend(address.octets()),
            None => {}
        }
        bytes.into()
    }

    pub fn decode(message: &[u8]) -> Result<Self, Status> {
        let refused = |code, why: &str| Status::new(code, why);
        let (&version, rest) = message
            .split_first()
            .ok_or_else(|| refused(Code::InvalidArgument, "empty querier registration message"))?;
        if version != 1 {
            let why =
                format!("unsupported querier registration version {version}; supported: version 1");
            return Err(refused(Code::Unimplemented, &why));
        }
        let damaged = || {
            refused(
                Code::InvalidArgument,
                "malformed querier registration message",
            )
        };
        let (head, address) = rest.split_at_checked(3).ok_or_else(damaged)?;
        let address = match address.len() {
            0 => None,
            4 => <[u8; 4]>::try_from(address).ok().map(IpAddr::from),
            16 => <[u8; 16]>::try_from(address).ok().map(IpAddr::from),
            _ => return Err(damaged()),
        };
        Ok(Self {
            address,
            port: u16::from_be_bytes([head[1], head[2]]),
            leaves: head[0] != 0,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_querier_says_is_understood() {
        for address in [None, Some([127, 0, 0, 1].into()), Some([7; 16].into())] {
            let joining = JoinMessage {
                address,
                port: 9095,
                leaves: address.is_none(),
            };
            assert_eq!(JoinMessage::decode(&joining.encode()).unwrap(), joining);
        }
        // What a release has sent stays readable.
        let stored = include_bytes!("../../../../protocol/tests/wire/v1/joining");
        let joining = JoinMessage {
            address: Some([127, 0, 0, 1].into()),
            port: 9095,
            leaves: true,
        };
        assert_eq!(JoinMessage::decode(stored).unwrap(), joining);
        let why = |message: &[u8]| JoinMessage::decode(message).unwrap_err().message;
        assert_eq!(why(&[]), "empty querier registration message");
        assert_eq!(
            why(&[2, 0, 0, 0]),
            "unsupported querier registration version 2; supported: version 1"
        );
        assert_eq!(why(&[1, 0, 0]), "malformed querier registration message");
        assert_eq!(
            why(&[1, 0, 0, 0, 1]),
            "malformed querier registration message"
        );
    }
}
