//! Certificates, keys and authorities that follow their files. A change applies to the handshakes after it.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{ResolvesClientCert, WebPkiServerVerifier};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ClientHello, ResolvesServerCert, WebPkiClientVerifier};
use rustls::sign::CertifiedKey;
use rustls::{DigitallySignedStruct, DistinguishedName, SignatureScheme};

use super::pem::{certificates, key, roots};
use super::{Error, Pem, keys};
use crate::watch::Watched;

type Signed = Result<HandshakeSignatureValid, rustls::Error>;

fn files<const N: usize>(pems: [&Pem; N]) -> Vec<std::path::PathBuf> {
    let file = |pem: &Pem| match pem {
        Pem::File(path) => Some(path.clone()),
        Pem::Inline(_) => None,
    };
    pems.into_iter().filter_map(file).collect()
}

/// A certificate with its key. While only one of the two has been replaced, the previous pair stays.
#[derive(Debug)]
pub(super) struct Pair(Arc<Watched<CertifiedKey>>);

impl Pair {
    pub(super) fn new(cert: &Pem, private: &Pem) -> Result<Arc<Self>, Error> {
        let (files, cert, private) = (files([cert, private]), cert.clone(), private.clone());
        let load = move || -> Result<_, Error> {
            let chain = certificates(&cert, "certificate")?;
            Ok(keys::pair(chain, key(&private)?)?)
        };
        Ok(Arc::new(Self(Watched::new(files, load)?)))
    }
}

impl ResolvesServerCert for Pair {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(self.0.get())
    }
}

impl ResolvesClientCert for Pair {
    fn resolve(&self, _: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        Some(self.0.get())
    }

    fn has_certs(&self) -> bool {
        true
    }
}

/// The authorities that vouch for clients.
#[derive(Debug)]
pub(super) struct ClientCa(Arc<Watched<Verifier>>);

struct Verifier {
    chains: Arc<dyn ClientCertVerifier>,
    /// rustls borrows these for as long as the configuration lives, so each version of the file leaks its subject names.
    hints: &'static [DistinguishedName],
}

impl ClientCa {
    pub(super) fn new(
        ca: &Pem,
        is_mandatory: bool,
        provider: Arc<CryptoProvider>,
    ) -> Result<Arc<Self>, Error> {
        let (files, ca) = (files([ca]), ca.clone());
        let load = move || -> Result<_, Error> {
            let roots = Arc::new(roots(&ca, "client CA")?);
            let builder = WebPkiClientVerifier::builder_with_provider(roots, Arc::clone(&provider));
            let chains = match is_mandatory {
                true => builder.build()?,
                false => builder.allow_unauthenticated().build()?,
            };
            let hints = chains.root_hint_subjects().to_vec().leak();
            Ok(Verifier { chains, hints })
        };
        Ok(Arc::new(Self(Watched::new(files, load)?)))
    }
}

impl ClientCertVerifier for ClientCa {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.0.get().hints
    }

    fn client_auth_mandatory(&self) -> bool {
        self.0.get().chains.client_auth_mandatory()
    }

    fn verify_client_cert(
        &self,
        own: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        let chains = &self.0.get().chains;
        chains.verify_client_cert(own, intermediates, now)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Signed {
        let chains = &self.0.get().chains;
        chains.verify_tls12_signature(message, cert, dss)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Signed {
        let chains = &self.0.get().chains;
        chains.verify_tls13_signature(message, cert, dss)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.get().chains.supported_verify_schemes()
    }
}

/// The authorities that vouch for servers.
#[derive(Debug)]
pub(super) struct ServerCa(Arc<Watched<Arc<WebPkiServerVerifier>>>);

impl ServerCa {
    pub(super) fn new(ca: &Pem, provider: Arc<CryptoProvider>) -> Result<Arc<Self>, Error> {
        let (files, ca) = (files([ca]), ca.clone());
        let load = move || -> Result<_, Error> {
            let roots = Arc::new(roots(&ca, "CA")?);
            Ok(
                WebPkiServerVerifier::builder_with_provider(roots, Arc::clone(&provider))
                    .build()?,
            )
        };
        Ok(Arc::new(Self(Watched::new(files, load)?)))
    }
}

impl ServerCertVerifier for ServerCa {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let chains = self.0.get();
        chains.verify_server_cert(own, intermediates, name, ocsp, now)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Signed {
        self.0.get().verify_tls12_signature(message, cert, dss)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Signed {
        self.0.get().verify_tls13_signature(message, cert, dss)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.get().supported_verify_schemes()
    }
}
