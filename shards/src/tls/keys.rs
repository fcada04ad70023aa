//! Private keys in every form that Go takes, whatever their label says.

use std::sync::Arc;

use p521::elliptic_curve::pkcs8::EncodePrivateKey;
use rustls::crypto::KeyProvider;
use rustls::crypto::ring::sign::{any_ecdsa_type, any_supported_type};
use rustls::pki_types::{
    CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer, SubjectPublicKeyInfoDer,
};
use rustls::sign::{CertifiedKey, SigningKey};
use rustls::{Error, InconsistentKeys};

use super::p521::P521Key;

/// Tags of DER.
const INTEGER: u8 = 0x02;
const OCTET_STRING: u8 = 0x04;

/// A key by what it is. All three forms are a sequence that begins with a small number (the version); PKCS#1 has a number after
/// it, SEC1 a string of bytes, and PKCS#8 a sequence.
pub(super) fn by_content(der: Vec<u8>) -> PrivateKeyDer<'static> {
    match second_tag(&der) {
        Some(INTEGER) => PrivateKeyDer::Pkcs1(der.into()),
        Some(OCTET_STRING) => PrivateKeyDer::Sec1(der.into()),
        _ => PrivateKeyDer::Pkcs8(der.into()),
    }
}

/// The tag of what follows the version.
fn second_tag(der: &[u8]) -> Option<u8> {
    let length = usize::from(*der.get(1)?);
    // Lengths from 128 on stand in as many bytes as the first one says.
    let inside = match length {
        0..0x80 => 2,
        long => 2 + (long & 0x7f),
    };
    match der.get(inside..)? {
        [INTEGER, 1, _, tag, ..] => Some(*tag),
        _ => None,
    }
}

/// A certificate, those that vouch for it, and its key. rustls would do this for version 3 only; what `openssl x509 -req` makes is often
/// of version 1, and clients take it.
pub(super) fn pair(
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
) -> Result<CertifiedKey, Error> {
    let key = Keys.load_private_key(key)?;
    let is_certified = |public: SubjectPublicKeyInfoDer<'_>| {
        let own = chain.first().map_or(&[][..], |own| own.as_ref());
        own.windows(public.len())
            .any(|part| part == public.as_ref())
    };
    if !key.public_key().is_none_or(is_certified) {
        return Err(InconsistentKeys::KeyMismatch.into());
    }
    Ok(CertifiedKey::new(chain, key))
}

/// Makes keys for signatures.
#[derive(Debug)]
pub(super) struct Keys;

impl KeyProvider for Keys {
    fn load_private_key(&self, key: PrivateKeyDer<'static>) -> Result<Arc<dyn SigningKey>, Error> {
        let key = by_content(key.secret_der().to_vec());
        if let Ok(key) = any_supported_type(&key) {
            return Ok(key);
        }
        let der = key.secret_der();
        // ring wants the public half of a key beside the private one, which not everybody writes.
        let whole = p256::SecretKey::from_der(der).map(|key| key.to_pkcs8_der());
        let whole = whole.or_else(|_| p384::SecretKey::from_der(der).map(|key| key.to_pkcs8_der()));
        if let Ok(Ok(whole)) = whole {
            return any_ecdsa_type(&PrivatePkcs8KeyDer::from(whole.as_bytes()).into());
        }
        match P521Key::from_der(der) {
            Some(key) => Ok(Arc::new(key)),
            None => Err(Error::General(
                "unsupported private key type: expected RSA (2048 to 8192 bits), ECDSA (P-256, P-384 or P-521) or Ed25519".into(),
            )),
        }
    }
}
