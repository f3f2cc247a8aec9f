//! The private keys with which cluster operators sign approvals: Ed25519 (RFC 8032) in PKCS#8 PEM
//! files. The `trust` crate defines and verifies those approvals.

use std::fmt;

use ed25519_dalek::pkcs8::spki::der::pem::LineEnding;
use ed25519_dalek::pkcs8::{DecodePrivateKey, EncodePrivateKey};
use ed25519_dalek::{Signer, SigningKey};
use trust::signature::domain_separated;
use zeroize::Zeroizing;

use crate::CryptoError;

pub use trust::signature::{GRANT, GRANTED_MEMBER, KIT, MEMBER, OPERATORS, OperatorPublic};

/// The private key of an operator; the CLI holds it for one command.
pub struct OperatorKey(SigningKey);

impl OperatorKey {
    pub fn generate() -> Result<Self, CryptoError> {
        let mut seed = Zeroizing::new([0; 32]);
        crate::random(&mut *seed)?;
        Ok(Self(SigningKey::from_bytes(&seed)))
    }

    /// Creates a key from a 32-byte random seed.
    pub fn from_seed(seed: &[u8; 32]) -> Self {
        Self(SigningKey::from_bytes(seed))
    }

    pub fn from_pem(pem: &str) -> Result<Self, CryptoError> {
        SigningKey::from_pkcs8_pem(pem)
            .map(Self)
            .map_err(|_| CryptoError::Malformed("the operator key (PKCS#8 PEM, Ed25519)"))
    }

    pub fn to_pem(&self) -> Zeroizing<String> {
        self.0.to_pkcs8_pem(LineEnding::LF).expect("an Ed25519 key has a PKCS#8 form")
    }

    pub fn public(&self) -> OperatorPublic {
        OperatorPublic(self.0.verifying_key().to_bytes())
    }

    /// Signs `message`, using `domain` for domain separation.
    pub fn sign(&self, domain: &str, message: &[u8]) -> [u8; 64] {
        self.0.sign(&domain_separated(domain, message)).to_bytes()
    }
}

impl fmt::Debug for OperatorKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("OperatorKey").field(&self.public()).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_signature_is_good_for_its_domain_and_message_only() {
        let key = OperatorKey::generate().unwrap();
        let signature = key.sign("member", b"node 1");
        let public = key.public();
        assert_eq!(public.verify("member", b"node 1", &signature), Ok(()));
        assert!(public.verify("remove", b"node 1", &signature).is_err());
        assert!(public.verify("membern", b"ode 1", &signature).is_err());
        assert!(public.verify("member", b"node 2", &signature).is_err());
        assert!(public.verify("member", b"node 1", &signature[..63]).is_err());
        let other = OperatorKey::generate().unwrap().public();
        assert!(other.verify("member", b"node 1", &signature).is_err());
    }

    /// The PEM format matches the output of `openssl genpkey -algorithm ed25519`.
    #[test]
    fn pem_round_trips_and_matches_openssl() {
        let key = OperatorKey::generate().unwrap();
        let again = OperatorKey::from_pem(&key.to_pem()).unwrap();
        assert_eq!(again.public(), key.public());
        // The example key from RFC 8410, section 10.3.
        let pem = "-----BEGIN PRIVATE KEY-----\n\
            MC4CAQAwBQYDK2VwBCIEINTuctv5E1hK1bbY8fdp+K06/nwoy/HU++CXqI9EdVhC\n\
            -----END PRIVATE KEY-----\n";
        let public = OperatorKey::from_pem(pem).unwrap().public();
        let expected = "19bf44096984cdfe8541bac167dc3b96c85086aa30b6b6cb0c5c38ad703166e1";
        assert_eq!(hex::encode(public.0), expected);
        assert!(OperatorKey::from_pem("nonsense").is_err());
        assert!(!format!("{key:?}").contains("PRIVATE"));
    }
}
