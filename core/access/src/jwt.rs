//! Verifies JSON Web Tokens that are signed with RSA, ECDSA or EdDSA (RFC 7515, RFC 7519).

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::signature::{self, RsaParameters, RsaPublicKeyComponents, UnparsedPublicKey};
use serde_json::{Map, Value};

use crate::limits::{CLOCK_SKEW, CREDENTIAL_BYTES, KEYS};
use crate::{Claims, Time};

type Object = Map<String, Value>;

/// Why a JWT is not accepted. No text quotes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Invalid {
    #[error("the credential is not a JWT")]
    Malformed,
    #[error(
        "the JWT must be signed with RS256/384/512, PS256/384/512, ES256/384 or EdDSA, and have no critical extensions"
    )]
    Algorithm,
    #[error("the JWT has no key ID, and the provider has several keys")]
    NoKeyId,
    /// Newer keys may verify it.
    #[error("the JWT is signed with a key that the provider does not publish")]
    UnknownKey,
    #[error("the signature of the JWT is wrong")]
    Signature,
    #[error("the issuer of the JWT is not gateway.oidc.issuer")]
    Issuer,
    #[error("the audience (aud) of the JWT is not in gateway.oidc.audience")]
    Audience,
    #[error("the authorized party (azp) of the ID token is not in gateway.oidc.audience")]
    Party,
    #[error("the JWT lacks the claim {0}, or it has the wrong type")]
    Claim(&'static str),
    #[error("the JWT has expired")]
    Expired,
    #[error(
        "the JWT was issued more than gateway.oidc.max_token_age ({0:?}) ago; get a new one, or raise that limit"
    )]
    TooOld(Duration),
    #[error("the JWT is not valid yet; check the clocks")]
    Early,
    #[error("a logout or security event token is not a credential")]
    Event,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Public {
    Rsa { n: Vec<u8>, e: Vec<u8> },
    P256(Vec<u8>),
    P384(Vec<u8>),
    Ed25519(Vec<u8>),
}

impl Public {
    fn of(key: &Value) -> Option<Self> {
        let bytes = |name: &str| {
            URL_SAFE_NO_PAD
                .decode(key[name].as_str()?.trim_end_matches('='))
                .ok()
        };
        let number = |name| {
            Some(
                bytes(name)?
                    .into_iter()
                    .skip_while(|byte| *byte == 0)
                    .collect(),
            )
        };
        let public = match (key["kty"].as_str()?, key["crv"].as_str()) {
            ("RSA", _) => Self::Rsa {
                n: number("n")?,
                e: number("e")?,
            },
            ("EC", Some("P-256")) => Self::P256([vec![4], bytes("x")?, bytes("y")?].concat()),
            ("EC", Some("P-384")) => Self::P384([vec![4], bytes("x")?, bytes("y")?].concat()),
            ("OKP", Some("Ed25519")) => Self::Ed25519(bytes("x")?),
            _ => return None,
        };
        let signs = key["use"].as_str().is_none_or(|purpose| purpose == "sig");
        (signs && key["alg"].as_str().is_none_or(|alg| public.is_for(alg))).then_some(public)
    }

    fn is_for(&self, algorithm: &str) -> bool {
        match self {
            Self::Rsa { .. } => rsa(algorithm).is_some(),
            Self::P256(_) => algorithm == "ES256",
            Self::P384(_) => algorithm == "ES384",
            Self::Ed25519(_) => matches!(algorithm, "EdDSA" | "Ed25519"),
        }
    }

    fn verifies(&self, algorithm: &str, message: &[u8], signed: &[u8]) -> bool {
        let (scheme, key): (&'static dyn signature::VerificationAlgorithm, _) = match self {
            Self::Rsa { n, e } => {
                let key = RsaPublicKeyComponents { n, e };
                return rsa(algorithm)
                    .is_some_and(|scheme| key.verify(scheme, message, signed).is_ok());
            }
            Self::P256(key) => (&signature::ECDSA_P256_SHA256_FIXED, key),
            Self::P384(key) => (&signature::ECDSA_P384_SHA384_FIXED, key),
            Self::Ed25519(key) => (&signature::ED25519, key),
        };
        UnparsedPublicKey::new(scheme, key)
            .verify(message, signed)
            .is_ok()
    }
}

fn rsa(algorithm: &str) -> Option<&'static RsaParameters> {
    Some(match algorithm {
        "RS256" => &signature::RSA_PKCS1_2048_8192_SHA256,
        "RS384" => &signature::RSA_PKCS1_2048_8192_SHA384,
        "RS512" => &signature::RSA_PKCS1_2048_8192_SHA512,
        "PS256" => &signature::RSA_PSS_2048_8192_SHA256,
        "PS384" => &signature::RSA_PSS_2048_8192_SHA384,
        "PS512" => &signature::RSA_PSS_2048_8192_SHA512,
        _ => return None,
    })
}

/// The signing keys of a provider, by ID.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeySet(Vec<(Option<String>, Key)>);

#[derive(Clone, Debug, PartialEq, Eq)]
struct Key {
    public: Public,
    /// Of an RSA key that names its algorithm: a JWT can't choose another.
    only: Option<String>,
}

impl Key {
    fn of(key: &Value) -> Option<Self> {
        let only = key["alg"].as_str().filter(|alg| rsa(alg).is_some());
        Some(Self {
            public: Public::of(key)?,
            only: only.map(str::to_owned),
        })
    }

    fn is_for(&self, algorithm: &str) -> bool {
        self.public.is_for(algorithm) && self.only.as_deref().is_none_or(|only| only == algorithm)
    }
}

impl KeySet {
    /// Keys of other types and purposes are skipped.
    pub fn parse(document: &Value) -> Result<Self, &'static str> {
        let keys = document["keys"]
            .as_array()
            .ok_or("the response is not a JSON Web Key Set")?;
        let key = |key: &Value| Some((key["kid"].as_str().map(str::to_owned), Key::of(key)?));
        let keys: Vec<_> = keys.iter().filter_map(key).take(KEYS).collect();
        match keys.is_empty() {
            true => {
                Err("the provider has no signing key of the types RSA, P-256, P-384 or Ed25519")
            }
            false => Ok(Self(keys)),
        }
    }
}

/// What the claims must say.
#[derive(Clone, Copy)]
pub struct Expected<'a> {
    pub issuer: &'a str,
    pub audience: &'a [String],
    /// Zero means no limit.
    pub max_age: Duration,
}

fn strings(value: Option<&Value>) -> impl Iterator<Item = &str> {
    let values = match value {
        Some(Value::Array(values)) => values.as_slice(),
        Some(value) => std::slice::from_ref(value),
        None => &[],
    };
    values.iter().filter_map(Value::as_str)
}

/// Whether a text has the outline of a JWT. It is cheap, and decides nothing else.
pub fn has_shape(text: &str) -> bool {
    // Base64 of `{` and of what can follow it in JSON.
    text.starts_with('e')
        && text.len() <= CREDENTIAL_BYTES
        && text.bytes().filter(|byte| *byte == b'.').count() == 2
}

/// A JWT with acceptable claims, whose signature is not checked yet.
pub struct Unverified {
    algorithm: String,
    key_id: Option<String>,
    signed: String,
    signature: Vec<u8>,
    claims: Claims,
}

impl Unverified {
    /// Checks all that needs no key, so a JWT of another provider never causes a fetch of keys.
    pub fn parse(text: &str, expected: Expected<'_>, now: Time) -> Result<Self, Invalid> {
        let decode = |part: &str| URL_SAFE_NO_PAD.decode(part).map_err(|_| Invalid::Malformed);
        let object =
            |part| serde_json::from_slice::<Object>(&decode(part)?).map_err(|_| Invalid::Malformed);
        let (signed, signature) = text
            .rsplit_once('.')
            .filter(|_| has_shape(text))
            .ok_or(Invalid::Malformed)?;
        let (header, claims) = signed.split_once('.').ok_or(Invalid::Malformed)?;
        let (header, claims) = (object(header)?, object(claims)?);
        let field = |name| header.get(name).and_then(Value::as_str);
        let algorithm = field("alg").unwrap_or_default();
        if !(rsa(algorithm).is_some()
            || matches!(algorithm, "ES256" | "ES384" | "EdDSA" | "Ed25519"))
            || header.contains_key("crit")
        {
            return Err(Invalid::Algorithm);
        }
        let kind = field("typ").unwrap_or_default().to_ascii_lowercase();
        if kind.ends_with("logout+jwt") || claims.contains_key("events") {
            return Err(Invalid::Event);
        }
        if claims.get("iss").and_then(Value::as_str) != Some(expected.issuer) {
            return Err(Invalid::Issuer);
        }
        let is_ours = |name: &str| expected.audience.iter().any(|ours| ours == name);
        if !strings(claims.get("aud")).any(is_ours) {
            return Err(Invalid::Audience);
        }
        // In an access token `azp` is any client that was given access to this audience.
        let party = claims.get("azp").filter(|_| is_id_token(&kind, &claims));
        if party.is_some_and(|party| !party.as_str().is_some_and(is_ours)) {
            return Err(Invalid::Party);
        }
        Ok(Self {
            algorithm: algorithm.to_owned(),
            key_id: field("kid").map(str::to_owned),
            signed: signed.to_owned(),
            signature: decode(signature)?,
            claims: Claims {
                expires: expiry(&claims, expected.max_age, now)?,
                all: claims.into(),
            },
        })
    }

    pub fn verify(&self, keys: &KeySet) -> Result<&Claims, Invalid> {
        if self.key_id.is_none() && keys.0.len() > 1 {
            return Err(Invalid::NoKeyId);
        }
        let is_named = |id: &Option<String>| self.key_id.is_none() || *id == self.key_id;
        let mut named = keys.0.iter().filter(|(id, _)| is_named(id)).peekable();
        named.peek().ok_or(Invalid::UnknownKey)?;
        let (_, key) = named
            .find(|(_, key)| key.is_for(&self.algorithm))
            .ok_or(Invalid::Signature)?;
        match key
            .public
            .verifies(&self.algorithm, self.signed.as_bytes(), &self.signature)
        {
            true => Ok(&self.claims),
            // Without an ID, a new key looks like a wrong signature.
            false if self.key_id.is_none() => Err(Invalid::UnknownKey),
            false => Err(Invalid::Signature),
        }
    }
}

/// By claims that only ID tokens have. Older releases of Keycloak put `nonce` into access tokens too.
fn is_id_token(kind: &str, claims: &Object) -> bool {
    match claims.get("typ").and_then(Value::as_str) {
        _ if kind.ends_with("at+jwt") => false,
        Some("Bearer") => false,
        Some("ID") => true,
        _ => ["nonce", "at_hash", "c_hash"]
            .iter()
            .any(|name| claims.contains_key(*name)),
    }
}

fn expiry(claims: &Object, max_age: Duration, now: Time) -> Result<Time, Invalid> {
    let time = |name| {
        let seconds = claims
            .get(name)
            .map(|value| value.as_f64().ok_or(Invalid::Claim(name)));
        Ok(seconds.transpose()?.map(|seconds| Time(seconds as i64)))
    };
    let (issued, expires) = (time("iat")?, time("exp")?.ok_or(Invalid::Claim("exp"))?);
    let accepted = match max_age.is_zero() {
        true => expires,
        false => expires.min(issued.ok_or(Invalid::Claim("iat"))?.after(max_age)),
    };
    if issued.max(time("nbf")?) > Some(now.after(CLOCK_SKEW)) {
        return Err(Invalid::Early);
    }
    match accepted.after(CLOCK_SKEW) {
        end if now < end => Ok(end),
        _ if now < expires.after(CLOCK_SKEW) => Err(Invalid::TooOld(max_age)),
        _ => Err(Invalid::Expired),
    }
}
