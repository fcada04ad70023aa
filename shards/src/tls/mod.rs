//! TLS configuration for servers and clients, from the keys of Tempo's YAML (configuration.md section 12) to rustls.
//!
//! Files are read when a configuration is built, at start, before there is traffic: plain blocking reads. They are read again
//! when they change (`reload.rs`). TLS 1.2 and 1.3
//! are spoken; older versions, which Tempo's settings can name, are not, and a `min_version` of 1.0 or 1.1 means 1.2.

mod client;
mod keys;
mod p521;
mod pem;
mod reload;

use std::path::PathBuf;
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{
    CryptoProvider, WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature,
};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    ClientConfig, DigitallySignedStruct, DistinguishedName, RootCertStore, ServerConfig,
    SignatureScheme, SupportedProtocolVersion,
};

pub use client::{Client, ClientKeys, KeyError};
use pem::system_roots;
pub use pem::{Pem, plain};
use reload::{ClientCa, Pair, ServerCa};

/// What a server asks of its clients.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ClientAuth {
    /// `NoClientCert`.
    #[default]
    None,
    /// `RequestClientCert`: asked for, neither needed nor checked.
    Request,
    /// `RequireAnyClientCert`: needed, not checked against an authority.
    RequireAny,
    /// `VerifyClientCertIfGiven`.
    VerifyIfGiven,
    /// `RequireAndVerifyClientCert`.
    RequireAndVerify,
}

impl ClientAuth {
    /// The type of a `client_auth_type` value. Empty means none.
    pub fn parse(value: &str) -> Result<Self, Error> {
        Ok(match value {
            "" | "NoClientCert" => Self::None,
            "RequestClientCert" => Self::Request,
            "RequireAnyClientCert" => Self::RequireAny,
            "VerifyClientCertIfGiven" => Self::VerifyIfGiven,
            "RequireAndVerifyClientCert" => Self::RequireAndVerify,
            other => return Err(Error::ClientAuth(other.to_owned())),
        })
    }
}

/// The lowest version spoken.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum MinVersion {
    /// TLS 1.2.
    #[default]
    Tls12,
    /// TLS 1.3.
    Tls13,
}

impl MinVersion {
    /// The version of a `tls_min_version` (`VersionTLS12`) or collector (`1.2`) value.
    pub fn parse(value: &str) -> Result<Self, Error> {
        Ok(match value {
            "" | "VersionTLS12" | "1.2" => Self::Tls12,
            "VersionTLS13" | "1.3" => Self::Tls13,
            "VersionTLS10" | "1.0" | "VersionTLS11" | "1.1" => {
                tracing::warn!(
                    value,
                    "TLS versions below 1.2 are not supported; using 1.2 as the minimum"
                );
                Self::Tls12
            }
            other => return Err(Error::Version(other.to_owned())),
        })
    }

    fn versions(self) -> &'static [&'static SupportedProtocolVersion] {
        static ALL: [&SupportedProtocolVersion; 2] =
            [&rustls::version::TLS13, &rustls::version::TLS12];
        match self {
            Self::Tls12 => &ALL,
            Self::Tls13 => &ALL[..1],
        }
    }
}

/// Why a TLS configuration cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A PEM text that cannot be read or holds nothing of its kind.
    #[error("cannot read the TLS {what} {source_name}: {reason}")]
    Pem {
        /// `certificate`, `key`, …
        what: &'static str,
        /// The file's name, or `inline`.
        source_name: String,
        /// Why not.
        reason: String,
    },
    /// A file that cannot be read.
    #[error("cannot read the TLS {what} {}: {source}", path.display())]
    File {
        /// `certificate`, `key`, …
        what: &'static str,
        /// Which file.
        path: PathBuf,
        /// What the system says.
        source: std::io::Error,
    },
    /// A certificate without its key, or the other way round.
    #[error("TLS needs both a certificate and a key: the {0} is missing")]
    Missing(&'static str),
    /// Clients shall be verified, by nobody.
    #[error("client_auth_type verifies client certificates, but client_ca is missing")]
    NoClientCa,
    /// Not a client auth type.
    #[error("unknown client_auth_type {0:?}")]
    ClientAuth(String),
    /// Not a version.
    #[error("unknown TLS version {0:?}")]
    Version(String),
    /// Not a name that a certificate can have.
    #[error("{0:?} is not a valid host name or IP address")]
    ServerName(String),
    /// Not a cipher suite.
    #[error("unknown TLS cipher suite {0:?}")]
    CipherSuite(String),
    /// The named suites cannot be used with the versions.
    #[error("none of the configured TLS cipher suites is supported")]
    NoCipherSuite,
    /// rustls refused it (key and certificate that do not fit, for example).
    #[error("invalid TLS configuration: {0}")]
    Refused(#[from] rustls::Error),
    /// The client authorities cannot be used.
    #[error("invalid TLS client CA: {0}")]
    Verifier(#[from] rustls::server::VerifierBuilderError),
}

impl Error {
    /// Whether a file is not there: on the machine where the configuration is used it may be.
    pub fn is_missing_file(&self) -> bool {
        matches!(self, Self::File { source, .. } if source.kind() == std::io::ErrorKind::NotFound)
    }

    /// A configuration does not get better by itself.
    pub fn is_retryable(&self) -> bool {
        false
    }
}

/// The cryptography of this process: ring's, with keys in every form that Go takes, and with the curve P-521.
pub fn provider() -> CryptoProvider {
    CryptoProvider {
        signature_verification_algorithms: p521::with_p521(),
        key_provider: &keys::Keys,
        ..ring_provider()
    }
}

#[expect(
    deprecated,
    reason = "ring lacks post-quantum key exchange, but its successor would be a second library of cryptography"
)]
fn ring_provider() -> CryptoProvider {
    rustls::crypto::ring::default_provider()
}

/// The DNS and URI names of a certificate.
pub(crate) fn names(certificate: &CertificateDer<'_>) -> Vec<String> {
    let Ok(parsed) = webpki::EndEntityCert::try_from(certificate) else {
        return Vec::new();
    };
    let names = parsed.valid_dns_names().chain(parsed.valid_uri_names());
    names.map(str::to_owned).collect()
}

/// Versions and suites, the same on both sides.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Protocol {
    /// The lowest version spoken.
    pub min_version: MinVersion,
    /// Names as Go has them, for TLS 1.2; empty for all that are safe. Those of TLS 1.3 are always on.
    pub cipher_suites: Vec<String>,
}

/// A server's settings.
#[derive(Clone, Debug)]
pub struct ServerTls {
    /// The certificate chain.
    pub cert: Pem,
    /// Its key.
    pub key: Pem,
    /// Who vouches for clients.
    pub client_ca: Option<Pem>,
    /// What is asked of clients.
    pub client_auth: ClientAuth,
    /// Versions and suites.
    pub protocol: Protocol,
}

/// A client's settings.
#[derive(Clone, Debug, Default)]
pub struct ClientTls {
    /// Who vouches for servers.
    pub ca: Option<Pem>,
    /// Where `ca` is none the system's authorities vouch; else no server is trusted.
    pub trusts_system: bool,
    /// The client's own certificate chain.
    pub cert: Option<Pem>,
    /// Its key.
    pub key: Option<Pem>,
    /// Trusts any server.
    pub insecure_skip_verify: bool,
    /// Versions and suites.
    pub protocol: Protocol,
}

impl ServerTls {
    /// The rustls configuration, with ALPN for HTTP/2 and HTTP/1.1.
    pub fn build(&self) -> Result<Arc<ServerConfig>, Error> {
        let provider = self.protocol.provider()?;
        let algorithms = provider.signature_verification_algorithms;
        let builder = ServerConfig::builder_with_provider(Arc::clone(&provider))
            .with_protocol_versions(self.protocol.min_version.versions())?;
        let any = |mandatory| {
            Arc::new(AnyClient {
                mandatory,
                algorithms,
            })
        };
        let builder = match self.client_auth {
            ClientAuth::None => builder.with_no_client_auth(),
            ClientAuth::Request => builder.with_client_cert_verifier(any(false)),
            ClientAuth::RequireAny => builder.with_client_cert_verifier(any(true)),
            ClientAuth::VerifyIfGiven | ClientAuth::RequireAndVerify => {
                let ca = self.client_ca.as_ref().ok_or(Error::NoClientCa)?;
                let is_mandatory = self.client_auth == ClientAuth::RequireAndVerify;
                builder.with_client_cert_verifier(ClientCa::new(ca, is_mandatory, provider)?)
            }
        };
        let mut config = builder.with_cert_resolver(Pair::new(&self.cert, &self.key)?);
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        if self.client_auth != ClientAuth::None {
            // A resumed session is not verified again: it would outlive the client's certificate and its CA.
            config.session_storage = Arc::new(rustls::server::NoServerSessionStorage {});
            config.send_tls13_tickets = 0;
        }
        Ok(Arc::new(config))
    }
}

impl ClientTls {
    /// The rustls configuration; the protocol (ALPN) is chosen by who connects.
    pub fn build(&self) -> Result<Arc<ClientConfig>, Error> {
        let provider = self.protocol.provider()?;
        let algorithms = provider.signature_verification_algorithms;
        let builder = ClientConfig::builder_with_provider(Arc::clone(&provider))
            .with_protocol_versions(self.protocol.min_version.versions())?;
        let builder = if self.insecure_skip_verify {
            builder
                .dangerous()
                .with_custom_certificate_verifier(Arc::new(AnyServer { algorithms }))
        } else if let Some(ca) = &self.ca {
            builder
                .dangerous()
                .with_custom_certificate_verifier(ServerCa::new(ca, provider)?)
        } else {
            builder.with_root_certificates(match self.trusts_system {
                true => system_roots()?,
                false => RootCertStore::empty(),
            })
        };
        let config = match (&self.cert, &self.key) {
            (None, None) => builder.with_no_client_auth(),
            (Some(cert), Some(key)) => builder.with_client_cert_resolver(Pair::new(cert, key)?),
            (Some(_), None) => return Err(Error::Missing("key")),
            (None, Some(_)) => return Err(Error::Missing("certificate")),
        };
        Ok(Arc::new(config))
    }
}

/// Suites that Go knows and rustls, for good reasons, does not: named in old configurations, left out here.
const RETIRED_SUITES: [&str; 13] = [
    "TLS_RSA_WITH_RC4_128_SHA",
    "TLS_RSA_WITH_3DES_EDE_CBC_SHA",
    "TLS_RSA_WITH_AES_128_CBC_SHA",
    "TLS_RSA_WITH_AES_256_CBC_SHA",
    "TLS_RSA_WITH_AES_128_CBC_SHA256",
    "TLS_RSA_WITH_AES_128_GCM_SHA256",
    "TLS_RSA_WITH_AES_256_GCM_SHA384",
    "TLS_ECDHE_ECDSA_WITH_RC4_128_SHA",
    "TLS_ECDHE_RSA_WITH_RC4_128_SHA",
    "TLS_ECDHE_RSA_WITH_3DES_EDE_CBC_SHA",
    "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA256",
    "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256",
    "TLS_FALLBACK_SCSV",
];
/// Prefixes of further CBC suites.
const RETIRED_PREFIXES: [&str; 2] = ["TLS_ECDHE_ECDSA_WITH_AES_", "TLS_ECDHE_RSA_WITH_AES_"];

impl Protocol {
    fn provider(&self) -> Result<Arc<CryptoProvider>, Error> {
        let mut provider = provider();
        if self.cipher_suites.is_empty() {
            return Ok(Arc::new(provider));
        }
        let mut wanted = Vec::new();
        for name in self.cipher_suites.iter().map(|name| name.trim()) {
            // Go has two spellings of the ChaCha20 suites.
            let full = match name.strip_suffix("_CHACHA20_POLY1305") {
                Some(start) => format!("{start}_CHACHA20_POLY1305_SHA256"),
                None => name.to_owned(),
            };
            // rustls' debug names are the standard ones, but for TLS 1.3's.
            let known = provider
                .cipher_suites
                .iter()
                .find(|suite| format!("{:?}", suite.suite()).replace("TLS13_", "TLS_") == full);
            if let Some(suite) = known {
                wanted.push(suite.suite());
                continue;
            }
            let retired = RETIRED_SUITES.contains(&name)
                || (name.ends_with("_CBC_SHA")
                    && RETIRED_PREFIXES
                        .iter()
                        .any(|prefix| name.starts_with(prefix)));
            if !retired {
                return Err(Error::CipherSuite(name.to_owned()));
            }
            tracing::warn!(name, "unsupported TLS cipher suite; ignoring it");
        }
        provider
            .cipher_suites
            .retain(|suite| suite.tls13().is_some() || wanted.contains(&suite.suite()));
        let usable = provider
            .cipher_suites
            .iter()
            .any(|suite| wanted.contains(&suite.suite()) || self.min_version == MinVersion::Tls13);
        if !usable {
            return Err(Error::NoCipherSuite);
        }
        Ok(Arc::new(provider))
    }
}

/// Takes any client certificate, as long as the client has its key.
#[derive(Debug)]
struct AnyClient {
    mandatory: bool,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ClientCertVerifier for AnyClient {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn client_auth_mandatory(&self) -> bool {
        self.mandatory
    }

    fn verify_client_cert(
        &self,
        _end_entity: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _now: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_signature(message, cert, dss, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(message, cert, dss, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

/// Takes any server certificate: `tls_insecure_skip_verify`.
#[derive(Debug)]
struct AnyServer {
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for AnyServer {
    fn verify_server_cert(
        &self,
        _end_entity: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_signature(message, cert, dss, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(message, cert, dss, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

#[cfg(test)]
mod tests;
