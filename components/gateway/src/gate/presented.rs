//! What a request presents as proof of who sends it.

use http::HeaderValue;
use http::header::{AUTHORIZATION, AsHeaderName};
use vivace_access::{Credential, Problem, jwt, token};
use vivace_config::blocks::gateway::AuthMode;
use vivace_shards::http::Asking;

use super::Authenticator;

const NO_TOKENS: &str = "tokens are not accepted: gateway.auth.modes lacks token";

pub struct Presented<'a> {
    pub mode: AuthMode,
    /// From `Authorization`, if that is a proof.
    pub credential: Option<Credential<'a>>,
    /// From `gateway.oidc.header`.
    id_token: Option<&'a str>,
}

impl Presented<'_> {
    /// The token or JWT of the principal.
    pub fn secret(&self) -> &str {
        let own = || self.credential.as_ref().map(Credential::secret);
        self.id_token.or_else(own).unwrap_or_default()
    }

    /// The token of a client that forwards its user's JWT in `gateway.oidc.header`.
    pub fn client_token(&self) -> Option<&str> {
        self.id_token
            .and(self.credential.as_ref())
            .map(Credential::secret)
    }
}

/// Whether the query string of a URL has a token or an `access_token`. Such a request is refused, and its URL must not be logged.
pub fn has_credential(query: &str) -> bool {
    let is_token = |rest: &str| rest.get(..token::BYTES).is_some_and(token::is_well_formed);
    !query.is_empty()
        && (query
            .split('&')
            .any(|pair| pair.starts_with("access_token=") || pair.starts_with("id_token="))
            || query
                .match_indices(token::PREFIX)
                .any(|(at, _)| is_token(&query[at..])))
}

/// A header's value, unless it is empty. Repeats must agree: behind a proxy that appends its own, the client could choose otherwise.
pub fn single<'a>(
    request: &Asking<'a>,
    name: impl AsHeaderName,
    conflict: fn() -> Problem,
) -> Result<Option<&'a HeaderValue>, Problem> {
    let mut values = request.headers.get_all(name).into_iter();
    let first = values.next();
    match values.all(|value| Some(value) == first) {
        true => Ok(first.filter(|value| !value.is_empty())),
        false => Err(conflict()),
    }
}

fn ambiguous() -> Problem {
    Problem::new(
        400,
        "ambiguous_credentials",
        "the request has two different credentials",
    )
}

impl Authenticator {
    /// Checks no secret. A token or JWT that is recognized here decides: nothing else is tried if it turns out wrong.
    pub(super) fn presented<'a>(&self, request: &Asking<'a>) -> Result<Presented<'a>, Problem> {
        let settings = &self.gateway.config.gateway;
        if has_credential(request.query) {
            return Err(Problem::new(
                400,
                "credentials_in_url",
                "send credentials in the Authorization header, not in the URL",
            ));
        }
        let header = single(request, AUTHORIZATION, ambiguous)?;
        let credential = header.map(|value| Credential::parse(value.as_bytes()));
        let secret = credential
            .iter()
            .flatten()
            .map(Credential::secret)
            .next()
            .unwrap_or_default();
        let (is_token, is_jwt) = (secret.starts_with(token::PREFIX), jwt::has_shape(secret));
        let by = |mode, credential| {
            Ok(Presented {
                mode,
                credential,
                id_token: None,
            })
        };
        if let Some(name) = &self.oidc_header
            && let Some(value) = single(request, name, ambiguous)?
        {
            if is_token && !settings.accepts(AuthMode::Token) {
                return Err(Problem::new(401, "malformed_credentials", NO_TOKENS));
            }
            // Ignoring a misplaced token would grant all rights of the JWT.
            let is_misplaced = match &credential {
                Some(Ok(parsed)) => parsed
                    .user()
                    .is_some_and(|user| user.starts_with(token::PREFIX)),
                _ => header.is_some_and(|raw| {
                    String::from_utf8_lossy(raw.as_bytes()).contains(token::PREFIX)
                }),
            };
            if is_misplaced && !is_token {
                let why = "send the token as `Bearer <token>`, or as the password of basic auth";
                return Err(Problem::new(401, "malformed_credentials", why));
            }
            let id_token = value.to_str().unwrap_or_default();
            return Ok(Presented {
                mode: AuthMode::Oidc,
                // Beside it Grafana sends the data source's token, or else the access token, which is not ours to read.
                credential: credential.and_then(Result::ok).filter(|_| is_token),
                id_token: Some(id_token.strip_prefix("Bearer ").unwrap_or(id_token)),
            });
        }
        for (mode, fits) in [(AuthMode::Token, is_token), (AuthMode::Oidc, is_jwt)] {
            if fits && settings.accepts(mode) {
                return by(mode, credential.and_then(Result::ok));
            }
        }
        if settings.accepts(AuthMode::Mtls) && !request.certificate_names.is_empty() {
            return by(AuthMode::Mtls, None);
        }
        // With the PROXY protocol, a load balancer in a trusted network also carries strangers.
        let is_trusted = |address| self.gateway.trusted.contains(address);
        if settings.accepts(AuthMode::Trust)
            && is_trusted(request.peer.ip())
            && request.proxy.is_none_or(is_trusted)
        {
            return by(AuthMode::Trust, None);
        }
        let message = match credential {
            None if settings.accepts(AuthMode::Anonymous) => return by(AuthMode::Anonymous, None),
            None => return Err(no_credentials()),
            Some(Err(why)) => why,
            Some(Ok(_)) if is_token => NO_TOKENS,
            Some(Ok(_)) if is_jwt => "JWTs are not accepted: gateway.auth.modes lacks oidc",
            Some(Ok(_)) if settings.accepts(AuthMode::Oidc) => {
                "the credential is not a JWT or a token; for an opaque access token, send the ID token in gateway.oidc.header"
            }
            Some(Ok(_)) => "the credential is not a token: tokens start with tgw1_",
        };
        Err(Problem::new(401, "malformed_credentials", message))
    }
}

pub fn no_credentials() -> Problem {
    Problem::new(
        401,
        "no_credentials",
        "this request needs credentials: send `Authorization: Bearer <token>`",
    )
}
