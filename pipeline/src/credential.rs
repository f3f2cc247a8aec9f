//! What a caller shows.

use std::fmt;
use std::sync::Arc;

use identity::Identity;
use model_types::{Name, Revision};
use sha2::{Digest, Sha256};
use zeroize::Zeroizing;

#[derive(Clone, PartialEq)]
pub enum Credential {
    None,
    /// SHA-256 of a token's text, which is all that the state knows of it.
    Bearer {
        digest: [u8; 32],
    },
    Jwt {
        digest: [u8; 32],
        text: Arc<Zeroizing<Vec<u8>>>,
    },
    /// A client certificate, in DER, and those that follow it.
    Certificates {
        chain: Vec<Vec<u8>>,
    },
    /// The secret of a machine. Only a login shows this and the next.
    Secret {
        digest: [u8; 32],
    },
    /// What Kubernetes said of a token, to this issuer as it was.
    Reviewed {
        issuer: Name,
        revision: Revision,
        digests: Vec<[u8; 32]>,
        identity: Arc<Identity>,
    },
}

impl Credential {
    pub fn bearer(text: &[u8]) -> Self {
        let digest = Sha256::digest(text).into();
        if identity::is_jwt(text) {
            Self::Jwt { digest, text: Arc::new(text.to_vec().into()) }
        } else {
            Self::Bearer { digest }
        }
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
            Self::Secret { .. } => "Secret(..)",
            Self::Reviewed { .. } => "Reviewed(..)",
        })
    }
}

/// All by which it may have been refused: anybody can make a second form of some signatures.
pub fn digests(shown: &[u8], twin: Option<&[u8]>) -> Vec<[u8; 32]> {
    [shown].into_iter().chain(twin).map(|it| Sha256::digest(it).into()).collect()
}
