//! Certificates and keys out of PEM texts.

use std::fmt::Display;
use std::path::PathBuf;

use rustls::RootCertStore;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};

use super::{Error, keys};

/// Where a PEM text comes from.
#[derive(Clone, PartialEq, Eq)]
pub enum Pem {
    /// A file.
    File(PathBuf),
    /// The text itself.
    Inline(String),
}

impl std::fmt::Debug for Pem {
    /// Says where from, never what: it may be a key.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::File(path) => f.debug_tuple("File").field(path).finish(),
            Self::Inline(_) => f.write_str("Inline(..)"),
        }
    }
}

impl Pem {
    fn name(&self) -> String {
        match self {
            Self::File(path) => path.display().to_string(),
            Self::Inline(_) => "inline".to_owned(),
        }
    }

    fn refused(&self, what: &'static str, reason: &dyn Display) -> Error {
        Error::Pem {
            what,
            source_name: self.name(),
            reason: reason.to_string(),
        }
    }

    fn text(&self, what: &'static str) -> Result<Vec<u8>, Error> {
        // When TLS is set up, not for each connection.
        let text = match self {
            Self::File(path) => std::fs::read(path).map_err(|source| Error::File {
                what,
                path: path.clone(),
                source,
            })?,
            Self::Inline(text) => text.clone().into_bytes(),
        };
        Ok(plain(text))
    }
}

/// A PEM text in UTF-8 without a byte order mark, whatever an editor or a shell of Windows made of it.
pub fn plain(mut text: Vec<u8>) -> Vec<u8> {
    let units = |from: usize, unit: fn([u8; 2]) -> u16| {
        let units = text[from..]
            .as_chunks::<2>()
            .0
            .iter()
            .map(|two| unit([two[0], two[1]]));
        let text = char::decode_utf16(units).map(|one| one.unwrap_or(char::REPLACEMENT_CHARACTER));
        text.collect::<String>().into_bytes()
    };
    match text.as_slice() {
        [0xff, 0xfe, ..] => units(2, u16::from_le_bytes),
        [0xfe, 0xff, ..] => units(2, u16::from_be_bytes),
        // Without a mark: the first character is a Latin letter or a hyphen.
        [1..=255, 0, ..] => units(0, u16::from_le_bytes),
        [0, 1..=255, ..] => units(0, u16::from_be_bytes),
        [0xef, 0xbb, 0xbf, ..] => text.split_off(3),
        _ => text,
    }
}

/// Whether a line says something of what follows it (RFC 1421). Base64 has no colon.
fn is_header(line: &str) -> bool {
    line.contains(':')
}

/// All certificates of a text, which may hold other things as well.
pub(super) fn certificates(
    pem: &Pem,
    what: &'static str,
) -> Result<Vec<CertificateDer<'static>>, Error> {
    let text = pem.text(what)?;
    let text = String::from_utf8_lossy(&text);
    let lines: Vec<&str> = text.lines().filter(|line| !is_header(line)).collect();
    let text = lines.join("\n");
    let certificates: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(text.as_bytes()).collect();
    let certificates = certificates.map_err(|error| pem.refused(what, &error))?;
    if certificates.is_empty() {
        return Err(pem.refused(what, &"no certificate found"));
    }
    Ok(certificates)
}

/// The first private key of a text, which may hold other things as well. Like Go, this leaves it to the key to say of which kind it is.
pub(super) fn key(pem: &Pem) -> Result<PrivateKeyDer<'static>, Error> {
    let text = pem.text("key")?;
    let text = String::from_utf8_lossy(&text);
    let is_first = |line: &&str| {
        line.starts_with("-----BEGIN ") && line.trim_end().ends_with("PRIVATE KEY-----")
    };
    let mut lines = text.lines().skip_while(|line| !is_first(line));
    let label = lines
        .next()
        .ok_or_else(|| pem.refused("key", &"no private key found"))?;
    let lines = lines.take_while(|line| !line.starts_with("-----END "));
    let (headers, body): (Vec<&str>, Vec<&str>) = lines.partition(|line| is_header(line));
    if label.contains("ENCRYPTED") || headers.iter().any(|header| header.contains("ENCRYPTED")) {
        return Err(pem.refused(
            "key",
            &"encrypted private keys are not supported; decrypt it with `openssl pkey -in … -out …`",
        ));
    }
    let plain = format!(
        "-----BEGIN PRIVATE KEY-----\n{}\n-----END PRIVATE KEY-----\n",
        body.join("\n")
    );
    let der = PrivatePkcs8KeyDer::from_pem_slice(plain.as_bytes())
        .map_err(|error| pem.refused("key", &error))?;
    Ok(keys::by_content(der.secret_pkcs8_der().to_vec()))
}

/// Authorities.
pub(super) fn roots(pem: &Pem, what: &'static str) -> Result<RootCertStore, Error> {
    let mut store = RootCertStore::empty();
    for certificate in certificates(pem, what)? {
        store
            .add(certificate)
            .map_err(|error| pem.refused(what, &error))?;
    }
    Ok(store)
}

/// Those that the system trusts.
pub(super) fn system_roots() -> Result<RootCertStore, Error> {
    let found = rustls_native_certs::load_native_certs();
    let mut store = RootCertStore::empty();
    // Old ones that can't be read are of no use to anybody.
    store.add_parsable_certificates(found.certs);
    if store.is_empty() {
        let errors = found.errors.iter().map(ToString::to_string);
        let errors: Vec<String> = errors.collect();
        return Err(Error::Pem {
            what: "CA",
            source_name: "from the system trust store".to_owned(),
            reason: match errors.is_empty() {
                true => "no certificates found".to_owned(),
                false => errors.join("; "),
            },
        });
    }
    Ok(store)
}
