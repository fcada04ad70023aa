//! The value of an `Authorization` header.

use std::borrow::Cow;

use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD;

use crate::limits::CREDENTIAL_BYTES;

/// `[tenant:]secret`, from `Bearer` or `Basic`.
pub struct Credential<'a>(Cow<'a, str>);

impl<'a> Credential<'a> {
    /// The error never quotes the value.
    pub fn parse(value: &'a [u8]) -> Result<Self, &'static str> {
        const SCHEME: &str = "the Authorization header must be `Bearer <token>`, or `Basic` with the token as password";
        if value.len() > CREDENTIAL_BYTES {
            return Err("the Authorization header is longer than 32 KiB");
        }
        let value = std::str::from_utf8(value).map_err(|_| SCHEME)?;
        let (scheme, rest) = value.trim_ascii().split_once(' ').ok_or(SCHEME)?;
        let rest = rest.trim_ascii_start();
        if scheme.eq_ignore_ascii_case("bearer") {
            return Ok(Self(rest.into()));
        }
        if !scheme.eq_ignore_ascii_case("basic") {
            return Err(SCHEME);
        }
        let decoded = STANDARD_NO_PAD.decode(rest.trim_end_matches('=')).ok();
        let decoded = decoded.and_then(|bytes| String::from_utf8(bytes).ok());
        let decoded = decoded.filter(|text| text.contains(':'));
        Ok(Self(
            decoded
                .ok_or("the basic auth credentials are not `user:password` in base64")?
                .into(),
        ))
    }

    /// The basic auth user, or what precedes the bearer token.
    pub fn user(&self) -> Option<&str> {
        let (user, _) = self.0.rsplit_once(':')?;
        (!user.is_empty()).then_some(user)
    }

    /// A token or JWT, without the line break that a file of secrets ends with.
    pub fn secret(&self) -> &str {
        self.0.rsplit(':').next().unwrap_or_default().trim_ascii()
    }
}
