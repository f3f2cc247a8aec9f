//! The credentials that a caller can present.

use std::fmt;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use identity::Identity;
use model_types::{Name, Revision};
use sha2::{Digest, Sha256};
use zeroize::Zeroizing;

/// A credential as presented, before authentication. Its `Debug` output hides the contents.
#[derive(Clone, PartialEq)]
pub enum Credential {
    None,
    /// The SHA-256 digest of an API token. The state stores only this digest.
    Bearer {
        digest: [u8; 32],
    },
    Jwt {
        digest: [u8; 32],
        text: Arc<Zeroizing<Vec<u8>>>,
    },
    /// A client certificate followed by its intermediates, in DER.
    Certificates {
        chain: Vec<Vec<u8>>,
    },
    /// The SHA-256 digest of the public key with which a KMIP client completed the TLS handshake.
    KmipCertificate {
        fingerprint: [u8; 32],
    },
    /// Like `KmipCertificate`, for a client of the AWS API.
    RegisteredCertificate {
        fingerprint: [u8; 32],
    },
    /// A signature that has not been verified. It authenticates no one.
    Signed(Arc<crate::SignedRequest>),
    /// An access key whose signature on the request the leader has verified.
    AccessKey(model::AccessKeyHandle),
    /// An ACME binding whose account's signature on the request the leader has verified. It is
    /// accepted only while the binding is unchanged.
    AcmeBinding {
        id: model_types::MachineId,
        revision: Revision,
    },
    /// The digest of a machine identity's secret. Accepted only for login.
    Secret {
        digest: [u8; 32],
    },
    /// An identity that the Kubernetes `TokenReview` API has confirmed. It is accepted only for
    /// login, and only while the issuer's configuration is unchanged since the review.
    Reviewed {
        issuer: Name,
        revision: Revision,
        digests: Vec<[u8; 32]>,
        identity: Arc<Identity>,
    },
}

impl Credential {
    /// Returns a hash that groups the requests with this credential, so that their load can be limited.
    pub(crate) fn queue_key(&self) -> u64 {
        let hash = |value: &dyn Fn(&mut DefaultHasher)| {
            let mut hasher = DefaultHasher::new();
            value(&mut hasher);
            hasher.finish()
        };
        match self {
            Self::None => 0,
            Self::Bearer { digest }
            | Self::Jwt { digest, .. }
            | Self::Secret { digest }
            | Self::KmipCertificate { fingerprint: digest }
            | Self::RegisteredCertificate { fingerprint: digest } => {
                u64::from_le_bytes(std::array::from_fn(|at| digest[at]))
            }
            Self::Certificates { chain } => hash(&|hasher| chain.first().hash(hasher)),
            Self::Signed(signed) => hash(&|hasher| signed.handle().hash(hasher)),
            Self::AccessKey(handle) => hash(&|hasher| Some(*handle).hash(hasher)),
            Self::AcmeBinding { id, .. } => hash(&|hasher| id.hash(hasher)),
            Self::Reviewed { digests, .. } => hash(&|hasher| digests.hash(hasher)),
        }
    }

    /// Classifies a bearer credential as a JWT or an API token.
    pub fn bearer(text: &[u8]) -> Self {
        let digest = Sha256::digest(text).into();
        if identity::is_jwt(text) {
            Self::Jwt { digest, text: Arc::new(text.to_vec().into()) }
        } else {
            Self::Bearer { digest }
        }
    }

    /// The credential of a KMIP client whose certificate has this `SubjectPublicKeyInfo`.
    pub fn kmip_certificate(spki: &[u8]) -> Self {
        Self::KmipCertificate { fingerprint: key_fingerprint(spki) }
    }

    /// The digest that is stored for the code of a sign-in link. No bearer token has it, because
    /// neither a header nor JSON can carry the prefix.
    pub fn link_digest(code: &[u8]) -> [u8; 32] {
        Sha256::new_with_prefix([0xff, 0]).chain_update(code).finalize().into()
    }

    pub fn secret(text: &[u8]) -> Self {
        Self::Secret { digest: Sha256::digest(text).into() }
    }
}

impl fmt::Debug for Credential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::None => "None",
            Self::Bearer { .. } => "Bearer(..)",
            Self::Jwt { .. } => "Jwt(..)",
            Self::Certificates { .. } => "Certificates(..)",
            Self::KmipCertificate { .. } => "KmipCertificate(..)",
            Self::RegisteredCertificate { .. } => "RegisteredCertificate(..)",
            Self::Signed(_) => "Signed(..)",
            Self::AccessKey(_) => "AccessKey(..)",
            Self::AcmeBinding { .. } => "AcmeBinding(..)",
            Self::Secret { .. } => "Secret(..)",
            Self::Reviewed { .. } => "Reviewed(..)",
        })
    }
}

/// Returns the digests to look up in the deny list for a JWT or certificate. Anyone can turn an
/// ECDSA signature into a second valid one, so `malleated`, the credential with that other
/// signature, is hashed too.
pub fn digests(presented: &[u8], malleated: Option<&[u8]>) -> Vec<[u8; 32]> {
    [presented].into_iter().chain(malleated).map(|it| Sha256::digest(it).into()).collect()
}

/// The digest by which a registered client certificate is found.
pub fn key_fingerprint(spki: &[u8]) -> [u8; 32] {
    Sha256::digest(spki).into()
}
