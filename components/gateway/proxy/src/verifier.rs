//! The authority of a component behind a gateway: it accepts assertions.

use std::net::IpAddr;
use std::rc::Rc;

use http::header::AUTHORIZATION;
use http::{HeaderMap, HeaderValue};
use prometheus::IntCounterVec;
use ring::digest::{SHA256, digest};
use vivace_config::Config;
use vivace_protocol::access::{Endpoint, Grant, Need};
use vivace_shards::http::{Asking, Check, Pass, Rejection, Response, Watch};
use vivace_shards::metrics::counter_vec;
use vivace_tenants::{Authority, TenantHeader};

use crate::assertion::{self, Error, HEADER, VERIFIED};
use crate::keys::ClusterKeys;

const UNSIGNED: &str = "this component accepts only requests that are signed with the cluster key; send the request to the gateway, or see `vivace gateway operator-header --help`";

/// Verifies the assertions of the gateway and of other components.
pub struct AssertionVerifier {
    keys: ClusterKeys,
    /// For requests without an assertion, while `gateway.enforce` is off.
    lenient: Option<TenantHeader>,
    unsigned: IntCounterVec,
    refused: IntCounterVec,
}

impl AssertionVerifier {
    pub fn new(config: &Config, keys: ClusterKeys) -> Self {
        Self {
            keys,
            lenient: (!config.gateway.enforce).then(|| TenantHeader::of(config)),
            unsigned: counter_vec(
                "vivace_gateway_unsigned_requests_total",
                "Requests without an assertion at a component behind the gateway. They are served only with gateway.enforce: false.",
                &["need"],
            ),
            refused: counter_vec(
                "vivace_gateway_invalid_assertions_total",
                "Requests whose assertion was refused.",
                &["need"],
            ),
        }
    }
}

impl Authority for AssertionVerifier {
    fn check<'a>(
        &'a self,
        endpoint: &'static Endpoint,
        need: Need,
        request: &'a Asking<'a>,
    ) -> Check<'a> {
        let Some(value) = request.headers.get(HEADER) else {
            self.unsigned.with_label_values(&[need.name()]).inc();
            return match &self.lenient {
                Some(lenient) => lenient.check(endpoint, need, request),
                None => Check::Now(Err(Rejection::unauthenticated("unsigned", UNSIGNED))),
            };
        };
        let (value, now) = (value.as_bytes(), assertion::now());
        let verified = assertion::verify(&self.keys, (endpoint, need), value, now);
        Check::Now(match verified {
            Ok(asserted) => Ok(Pass {
                grant: Some(Rc::new(asserted.grant)),
                watch: Some(Box::new(Verified {
                    digest: (need == Need::Peer).then_some(asserted.digest),
                })),
            }),
            Err(error) => {
                self.refused.with_label_values(&[need.name()]).inc();
                Err(refusal(need, error))
            }
        })
    }

    fn grant_of_policy(
        &self,
        policy: &str,
        tenant: Option<&str>,
        source: IpAddr,
        bytes: u64,
    ) -> Result<Rc<Grant>, Rejection> {
        self.unsigned
            .with_label_values(&[Need::TracesWrite.name()])
            .inc();
        match &self.lenient {
            Some(lenient) => lenient.grant_of_policy(policy, tenant, source, bytes),
            None => Err(Rejection::unauthenticated("unsigned", UNSIGNED)),
        }
    }

    fn strip(&self, headers: &mut HeaderMap) {
        headers.remove(HEADER);
        headers.remove(AUTHORIZATION);
    }
}

/// The authority of a process that authenticates clients itself, and is also called by other processes. An assertion opens only the
/// methods of peers, and a client's credential only the others.
pub struct ClientsAndPeers {
    pub clients: Rc<dyn Authority>,
    pub peers: AssertionVerifier,
}

impl Authority for ClientsAndPeers {
    fn check<'a>(
        &'a self,
        endpoint: &'static Endpoint,
        need: Need,
        request: &'a Asking<'a>,
    ) -> Check<'a> {
        match need {
            Need::Peer => self.peers.check(endpoint, need, request),
            _ => self.clients.check(endpoint, need, request),
        }
    }

    fn grant_of_policy(
        &self,
        policy: &str,
        tenant: Option<&str>,
        source: IpAddr,
        bytes: u64,
    ) -> Result<Rc<Grant>, Rejection> {
        self.clients.grant_of_policy(policy, tenant, source, bytes)
    }

    fn strip(&self, headers: &mut HeaderMap) {
        self.clients.strip(headers);
        self.peers.strip(headers);
    }
}

fn refusal(need: Need, error: Error) -> Rejection {
    match need {
        // Components sign these themselves. While keys or clocks differ they must retry, not drop their work.
        Need::Peer | Need::TracesWrite => {
            Rejection::unavailable("bad_assertion", error.to_string())
        }
        _ => Rejection::unauthenticated("bad_assertion", error.to_string()),
    }
}

struct Verified {
    /// Of a `peer` call, whose tenant and policy are in its message.
    digest: Option<Vec<u8>>,
}

impl Watch for Verified {
    fn message(&self, message: &[u8]) -> Result<(), Rejection> {
        match &self.digest {
            Some(signed) if signed != digest(&SHA256, message).as_ref() => {
                Err(refusal(Need::Peer, Error::OtherRequest))
            }
            _ => Ok(()),
        }
    }

    fn answered(&mut self, response: &mut Response, _: u64) {
        let yes = HeaderValue::from_static("1");
        response.headers_mut().insert(VERIFIED, yes);
    }
}
