//! What one component tells another about a request: `v1.<claims>.<HMAC-SHA-256>`, both in base64url. The HMAC covers all before it.
//!
//! Protobuf skips unknown fields, so a claim that restricts a request needs a new version, which older components refuse.

use std::collections::BTreeMap;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use http::{HeaderName, HeaderValue};
use prost::Message;
use vivace_protocol::access::{Endpoint, Grant, Need, Principal};
use vivace_protocol::internal::{Caller, Policy, RedactionMode, Restriction};
use vivace_protocol::otlp::WriteAttributes;
use vivace_traceql::{AccessFilter, AllowedAttribute};

use crate::keys::ClusterKeys;
use crate::limits::{ASSERTION_BYTES, ASSERTION_SECONDS};

pub const HEADER: HeaderName = HeaderName::from_static("x-vivace-assertion");
/// On the answer to a request whose assertion was verified.
pub const VERIFIED: HeaderName = HeaderName::from_static("x-vivace-verified");

const VERSION: &str = "v1.";
/// In place of an endpoint, with the need `operator` only.
const ANY_PAGE: &str = "*";

/// What is asserted about one request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Asserted {
    pub grant: Grant,
    /// The SHA-256 of the message of a `peer` call; else empty.
    pub digest: Vec<u8>,
}

/// Why an assertion is not made, or not accepted. It never quotes the assertion.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error(
        "the tenants and label policies of the request exceed {ASSERTION_BYTES} bytes when signed; query fewer tenants at once"
    )]
    TooLarge,
    #[error("the assertion is malformed, or of a newer version")]
    Malformed,
    #[error("the assertion is not signed with a key of gateway.cluster_key_file")]
    Signature,
    #[error("the assertion has expired; check the clocks of the components")]
    Expired,
    #[error("the assertion is for another request")]
    OtherRequest,
}

#[derive(Message)]
struct Claims {
    #[prost(string, tag = "1")]
    endpoint: String,
    #[prost(string, tag = "2")]
    need: String,
    /// Unix seconds.
    #[prost(uint64, tag = "3")]
    expires: u64,
    #[prost(string, tag = "4")]
    principal: String,
    #[prost(message, repeated, tag = "5")]
    callers: Vec<CallerClaims>,
    #[prost(btree_map = "string, string", tag = "6")]
    write_attributes: BTreeMap<String, String>,
    #[prost(bytes = "vec", tag = "7")]
    digest: Vec<u8>,
}

#[derive(Message)]
struct CallerClaims {
    #[prost(string, tag = "1")]
    tenant: String,
    /// None: unrestricted.
    #[prost(string, optional, tag = "2")]
    filter: Option<String>,
    #[prost(bool, tag = "3")]
    shows_outline: bool,
    #[prost(string, repeated, tag = "4")]
    allowed_attributes: Vec<String>,
}

/// The value of [`HEADER`]. `now`: Unix seconds.
pub fn sign(
    keys: &ClusterKeys,
    (endpoint, need): (&Endpoint, Need),
    grant: &Grant,
    digest: &[u8],
    now: u64,
) -> Result<HeaderValue, Error> {
    sign_path(keys, (endpoint.path, need), grant, digest, now)
}

/// For the operators' pages of every component. A gateway does not forward them, so whoever has the cluster key calls them directly.
pub fn of_operator(keys: &ClusterKeys, now: u64) -> Result<HeaderValue, Error> {
    let grant = Grant::unauthenticated(None::<&str>);
    sign_path(keys, (ANY_PAGE, Need::Operator), &grant, &[], now)
}

fn sign_path(
    keys: &ClusterKeys,
    (path, need): (&str, Need),
    grant: &Grant,
    digest: &[u8],
    now: u64,
) -> Result<HeaderValue, Error> {
    let forced = grant.write_attributes.iter().flat_map(|all| all.iter());
    let claims = Claims {
        endpoint: path.to_owned(),
        need: need.name().to_owned(),
        expires: now + ASSERTION_SECONDS,
        principal: grant.principal.name.to_string(),
        callers: grant.callers.iter().map(CallerClaims::of).collect(),
        write_attributes: forced
            .map(|(key, value)| (key.into(), value.into()))
            .collect(),
        digest: digest.to_vec(),
    };
    let mut text = VERSION.to_owned();
    BASE64.encode_string(claims.encode_to_vec(), &mut text);
    let tag = keys.sign(text.as_bytes());
    text.push('.');
    BASE64.encode_string(tag, &mut text);
    if text.len() > ASSERTION_BYTES {
        return Err(Error::TooLarge);
    }
    let mut value = HeaderValue::try_from(text).map_err(|_| Error::Malformed)?;
    value.set_sensitive(true);
    Ok(value)
}

/// The claims are parsed only once the signature is known to be good.
pub fn verify(
    keys: &ClusterKeys,
    (endpoint, need): (&Endpoint, Need),
    value: &[u8],
    now: u64,
) -> Result<Asserted, Error> {
    let text = str::from_utf8(value).map_err(|_| Error::Malformed)?;
    let (signed, tag) = text.rsplit_once('.').ok_or(Error::Malformed)?;
    let claims = signed.strip_prefix(VERSION).ok_or(Error::Malformed)?;
    let tag = BASE64.decode(tag).map_err(|_| Error::Malformed)?;
    if !keys.verify(signed.as_bytes(), &tag) {
        return Err(Error::Signature);
    }
    let claims = BASE64.decode(claims).map_err(|_| Error::Malformed)?;
    let claims = Claims::decode(claims.as_slice()).map_err(|_| Error::Malformed)?;
    let is_any_page = need == Need::Operator && claims.endpoint == ANY_PAGE;
    if (claims.endpoint != endpoint.path && !is_any_page) || claims.need != need.name() {
        return Err(Error::OtherRequest);
    }
    if now > claims.expires {
        return Err(Error::Expired);
    }
    let callers = claims.callers.into_iter().map(CallerClaims::caller);
    let forced = Some(claims.write_attributes).filter(|all| !all.is_empty());
    let forced = forced.map(WriteAttributes::new).transpose();
    let grant = Grant {
        principal: Principal {
            mode: "assertion",
            name: claims.principal.into(),
        },
        callers: callers.collect::<Option<_>>().ok_or(Error::Malformed)?,
        write_attributes: forced.map_err(|_| Error::Malformed)?,
    };
    let digest = claims.digest;
    Ok(Asserted { grant, digest })
}

/// Unix seconds, on a shard.
pub(crate) fn now() -> u64 {
    vivace_shards::time::unix_nanos() / 1_000_000_000
}

impl CallerClaims {
    fn of(caller: &Caller) -> Self {
        let tenant = caller.tenant.to_string();
        let Some(Restriction {
            filter,
            mode,
            allowed_attributes,
        }) = caller.policy.restriction()
        else {
            return Self {
                tenant,
                ..Self::default()
            };
        };
        Self {
            tenant,
            filter: Some(filter.as_str().to_owned()),
            shows_outline: *mode == RedactionMode::Attributes,
            allowed_attributes: allowed_attributes.iter().map(ToString::to_string).collect(),
        }
    }

    fn caller(self) -> Option<Caller> {
        vivace_config::tenant::validate(&self.tenant).ok()?;
        let Some(filter) = self.filter else {
            return Some(Caller::unrestricted(self.tenant));
        };
        let allowed = self.allowed_attributes.iter();
        let allowed = allowed.map(|text| AllowedAttribute::parse(text).ok());
        let restriction = Restriction {
            filter: AccessFilter::parse(&filter).ok()?,
            mode: match self.shows_outline {
                true => RedactionMode::Attributes,
                false => RedactionMode::Spans,
            },
            allowed_attributes: allowed.collect::<Option<_>>()?,
        };
        Some(Caller {
            tenant: self.tenant.into(),
            policy: Policy::Restricted(Arc::new(restriction)),
        })
    }
}
