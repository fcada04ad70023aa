//! Signatures on the curve P-521, which ring does not have.

use std::sync::{Arc, LazyLock};

use ::ring::digest;
use p521::ecdsa::signature::hazmat::{PrehashSigner, PrehashVerifier};
use p521::ecdsa::{Signature, SigningKey as PrivateKey, VerifyingKey};
use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::{
    AlgorithmIdentifier, InvalidSignature, SignatureVerificationAlgorithm, SubjectPublicKeyInfoDer,
    alg_id,
};
use rustls::sign::{Signer, SigningKey, public_key_to_spki};
use rustls::{Error, SignatureAlgorithm, SignatureScheme};

const SCHEME: SignatureScheme = SignatureScheme::ECDSA_NISTP521_SHA512;

/// A key that signs.
#[derive(Clone, Debug)]
pub(super) struct P521Key(Arc<PrivateKey>);

impl P521Key {
    /// PKCS#8 or SEC1.
    pub(super) fn from_der(der: &[u8]) -> Option<Self> {
        let key = p521::SecretKey::from_der(der).ok()?;
        Some(Self(Arc::new(PrivateKey::from(key))))
    }
}

impl SigningKey for P521Key {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        let is_offered = offered.contains(&SCHEME);
        is_offered.then(|| Box::new(self.clone()) as Box<dyn Signer>)
    }

    fn public_key(&self) -> Option<SubjectPublicKeyInfoDer<'_>> {
        let point = self.0.verifying_key().to_sec1_point(false);
        Some(public_key_to_spki(&alg_id::ECDSA_P521, point))
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        SignatureAlgorithm::ECDSA
    }
}

impl Signer for P521Key {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        let hash = digest::digest(&digest::SHA512, message);
        let signature: Signature = (self.0.sign_prehash(hash.as_ref()))
            .map_err(|error| Error::General(format!("failed to sign: {error}")))?;
        Ok(signature.to_der().as_bytes().to_vec())
    }

    fn scheme(&self) -> SignatureScheme {
        SCHEME
    }
}

/// Checks signatures made of one kind of hash.
#[derive(Debug)]
struct Verify {
    hash: &'static digest::Algorithm,
    signature: AlgorithmIdentifier,
}

static SHA256: Verify = Verify {
    hash: &digest::SHA256,
    signature: alg_id::ECDSA_SHA256,
};
static SHA384: Verify = Verify {
    hash: &digest::SHA384,
    signature: alg_id::ECDSA_SHA384,
};
static SHA512: Verify = Verify {
    hash: &digest::SHA512,
    signature: alg_id::ECDSA_SHA512,
};

impl SignatureVerificationAlgorithm for Verify {
    fn verify_signature(
        &self,
        public_key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        let key = VerifyingKey::from_sec1_bytes(public_key).map_err(|_| InvalidSignature)?;
        let signature = Signature::from_der(signature).map_err(|_| InvalidSignature)?;
        let hash = digest::digest(self.hash, message);
        key.verify_prehash(hash.as_ref(), &signature)
            .map_err(|_| InvalidSignature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        alg_id::ECDSA_P521
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.signature
    }
}

type Algorithm = &'static dyn SignatureVerificationAlgorithm;

/// ring's algorithms and those of P-521.
pub(super) fn with_p521() -> WebPkiSupportedAlgorithms {
    static ALL: LazyLock<WebPkiSupportedAlgorithms> = LazyLock::new(|| {
        let ring = super::ring_provider().signature_verification_algorithms;
        let own: [Algorithm; 3] = [&SHA256, &SHA384, &SHA512];
        let all: Vec<Algorithm> = ring.all.iter().copied().chain(own).collect();
        let mut mapping = Vec::new();
        for (scheme, algorithms) in ring.mapping {
            // In TLS 1.2 a scheme of ECDSA says which hash it is and leaves the curve open; TLS 1.3 looks at the first one only.
            let more: Option<Algorithm> = match *scheme {
                SignatureScheme::ECDSA_NISTP256_SHA256 => Some(&SHA256),
                SignatureScheme::ECDSA_NISTP384_SHA384 => Some(&SHA384),
                _ => None,
            };
            let algorithms: Vec<Algorithm> = algorithms.iter().copied().chain(more).collect();
            mapping.push((*scheme, &*algorithms.leak()));
        }
        // Behind the other curves: the order is that of preference.
        let ecdsa = |(scheme, _): &(SignatureScheme, _)| {
            matches!(
                *scheme,
                SignatureScheme::ECDSA_NISTP256_SHA256 | SignatureScheme::ECDSA_NISTP384_SHA384
            )
        };
        let behind = mapping.iter().rposition(ecdsa).map_or(0, |at| at + 1);
        let own: Vec<Algorithm> = vec![&SHA512];
        mapping.insert(behind, (SCHEME, &*own.leak()));
        WebPkiSupportedAlgorithms {
            all: all.leak(),
            mapping: mapping.leak(),
        }
    });
    *ALL
}
