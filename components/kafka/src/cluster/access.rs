//! Who we are: TLS and SASL.

use std::fs::File;
use std::io::Read;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rdkafka::ClientConfig;
use rdkafka::client::OAuthToken;
use serde_json::Value;
use vivace_config::blocks::ingest::{Kafka, SaslMechanism};
use vivace_config::blocks::tls::{ClientTls, TlsVersion};
use vivace_config::types::Secret;
use vivace_config::yaml;

use super::settings::refused;
use crate::error::Error;
use crate::limits::{TOKEN_BYTES, TOKEN_TIME};

/// Where the token of OAUTHBEARER comes from.
#[derive(Clone, Debug)]
pub enum Token {
    Given(Secret),
    /// A text, or an object of JSON with a `token`. Read again now and then.
    File(String),
}

/// Sets what `kafka` says about access. The token is for the clients' contexts.
pub fn configure(kafka: &Kafka, config: &mut ClientConfig) -> Result<Option<Token>, Error> {
    let tls = kafka.tls.tls_enabled;
    if tls {
        configure_tls(&kafka.tls.client, config)?;
    }
    let (sasl, token) = configure_sasl(kafka, config)?;
    let protocol = match (sasl, tls) {
        (false, false) => "plaintext",
        (false, true) => "ssl",
        (true, false) => "sasl_plaintext",
        (true, true) => "sasl_ssl",
    };
    config.set("security.protocol", protocol);
    Ok(token)
}

fn configure_tls(tls: &ClientTls, config: &mut ClientConfig) -> Result<(), Error> {
    let unsupported = "is not supported by the client for Kafka";
    if !tls.tls_server_name.is_empty() {
        return Err(refused("tls_server_name", unsupported));
    }
    if !tls.tls_cipher_suites.is_empty() {
        return Err(refused("tls_cipher_suites", unsupported));
    }
    // Older ones mean 1.2, which is the least here.
    if tls.tls_min_version == TlsVersion::Tls13 {
        let why = "the client for Kafka always speaks TLS 1.2 too";
        return Err(refused("tls_min_version", why));
    }
    let authorities = match tls.tls_ca_path.as_str() {
        // Looks where the systems have their own.
        "" => "probe",
        path => path,
    };
    config.set("ssl.ca.location", authorities);
    if !tls.tls_cert_path.is_empty() {
        config.set("ssl.certificate.location", &tls.tls_cert_path);
        config.set("ssl.key.location", &tls.tls_key_path);
    }
    if tls.tls_insecure_skip_verify {
        config.set("enable.ssl.certificate.verification", "false");
    }
    Ok(())
}

fn configure_sasl(
    kafka: &Kafka,
    config: &mut ClientConfig,
) -> Result<(bool, Option<Token>), Error> {
    let mechanism = match kafka.sasl_mechanism {
        SaslMechanism::AwsMskIam => {
            return Err(refused("sasl_mechanism", "AWS_MSK_IAM is not supported"));
        }
        SaslMechanism::OauthBearer => {
            config.set("sasl.mechanism", SaslMechanism::OauthBearer.as_str());
            return token(kafka).map(|token| (true, Some(token)));
        }
        SaslMechanism::Unset => SaslMechanism::Plain,
        chosen => chosen,
    };
    if kafka.sasl_username.is_empty() {
        return Ok((false, None));
    }
    config.set("sasl.mechanism", mechanism.as_str());
    config.set("sasl.username", &kafka.sasl_username);
    config.set("sasl.password", kafka.sasl_password.reveal());
    Ok((true, None))
}

fn token(kafka: &Kafka) -> Result<Token, Error> {
    let extended = !matches!(kafka.sasl_oauthbearer_extensions.0.value, yaml::Value::Null);
    for (key, set) in [
        ("sasl_oauthbearer_extensions", extended),
        (
            "sasl_oauthbearer_zid",
            !kafka.sasl_oauthbearer_zid.is_empty(),
        ),
        (
            "sasl_oauthbearer_http_socket_path",
            !kafka.sasl_oauthbearer_http_socket_path.is_empty(),
        ),
    ] {
        if set {
            return Err(refused(key, "is not supported"));
        }
    }
    if !kafka.sasl_oauthbearer_file_path.is_empty() {
        return Ok(Token::File(kafka.sasl_oauthbearer_file_path.clone()));
    }
    if kafka.sasl_oauthbearer_token.is_empty() {
        let why = "OAUTHBEARER needs it, or sasl_oauthbearer_file_path";
        return Err(refused("sasl_oauthbearer_token", why));
    }
    Ok(Token::Given(kafka.sasl_oauthbearer_token.clone()))
}

impl Token {
    /// For librdkafka, which asks again before its time is over, on the thread that serves its clients. Reading 64 KiB of a local file every few
    /// minutes holds up nothing there; the shards never wait for it.
    pub fn read(&self) -> Result<OAuthToken, Box<dyn std::error::Error>> {
        let token = match self {
            Self::Given(token) => token.reveal().to_owned(),
            Self::File(path) => {
                let mut text = String::new();
                let file = File::open(path).map_err(|error| format!("{path}: {error}"))?;
                file.take(TOKEN_BYTES).read_to_string(&mut text)?;
                from_file(&text).ok_or_else(|| format!("{path} has no token"))?
            }
        };
        let until = SystemTime::now().duration_since(UNIX_EPOCH)? + TOKEN_TIME;
        Ok(OAuthToken {
            token,
            principal_name: String::new(),
            lifetime_ms: i64::try_from(Duration::as_millis(&until))?,
        })
    }
}

fn from_file(text: &str) -> Option<String> {
    let text = text.trim();
    let token = match serde_json::from_str::<Value>(text) {
        Ok(Value::Object(object)) => object.get("token")?.as_str()?.to_owned(),
        _ => text.to_owned(),
    };
    (!token.is_empty()).then_some(token)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_a_text_or_an_object() {
        assert_eq!(from_file(" abc.def\n").as_deref(), Some("abc.def"));
        assert_eq!(from_file(r#"{"token": "abc"}"#).as_deref(), Some("abc"));
        for nothing in ["", "\n", "{}", r#"{"token": 7}"#] {
            assert_eq!(from_file(nothing), None, "{nothing}");
        }
    }
}
