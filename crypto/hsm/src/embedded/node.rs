//! A node's two key pairs in the software HSM: the enrolment key, which unwraps KEKs, and the
//! identity key, which signs.

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{ECDSA_P256_SHA256_ASN1_SIGNING, EcdsaKeyPair, KeyPair};
use crypto::SecretBytes;
use crypto::kek_wrap::{self, PrivateKey};

use super::contents::NodeSecrets;
use crate::error::HsmError;
use crate::fault::Fault;
use crate::keys::NodeKeys;
use crate::spki;

/// A node's RSA key for unwrapping KEKs and its ECDSA signing key, parsed and ready for use.
pub(super) struct NodeKeyPairs {
    enrolment: PrivateKey,
    identity: EcdsaKeyPair,
    public: NodeKeys,
}

impl NodeSecrets {
    pub(super) fn generate() -> Result<Self, Fault> {
        Self::with_enrolment_key(&PrivateKey::generate().map_err(|_| failed("RSA"))?)
    }

    /// Generates only the identity key.
    pub(super) fn with_enrolment_key(enrolment: &PrivateKey) -> Result<Self, Fault> {
        let identity =
            EcdsaKeyPair::generate_pkcs8(&ECDSA_P256_SHA256_ASN1_SIGNING, &SystemRandom::new())
                .map_err(|_| failed("ECDSA"))?;
        Ok(Self {
            enrolment: enrolment.pkcs8().expose(<[u8]>::to_vec),
            identity: identity.as_ref().to_vec(),
        })
    }
}

impl NodeKeyPairs {
    pub(super) fn new(secrets: &NodeSecrets) -> Result<Self, Fault> {
        let pkcs8 = SecretBytes::from_zeroizing(secrets.enrolment.clone().into());
        let enrolment = PrivateKey::from_pkcs8(pkcs8).map_err(|_| failed("the enrolment key"))?;
        let identity = EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_ASN1_SIGNING, &secrets.identity)
            .map_err(|_| failed("the identity key"))?;
        let public = NodeKeys {
            enrolment_spki: enrolment.public().to_vec(),
            identity_spki: spki::p256(identity.public_key().as_ref())
                .ok_or_else(|| failed("the identity key"))?,
        };
        Ok(Self { enrolment, identity, public })
    }

    pub(super) fn public(&self) -> NodeKeys {
        self.public.clone()
    }

    pub(super) fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Fault> {
        let signature = self.identity.sign(&SystemRandom::new(), message);
        signature.map(|signature| signature.as_ref().to_vec()).map_err(|_| failed("ECDSA"))
    }

    pub(super) fn unwrap_share(&self, share: &[u8]) -> Result<SecretBytes, HsmError> {
        kek_wrap::parse(share).map_err(|error| HsmError::BadShare(error.to_string()))?;
        let plaintext = self.enrolment.open(share);
        plaintext.map_err(|_| {
            HsmError::BadShare("it is not for the enrolment key of this slot".to_owned())
        })
    }
}

fn failed(operation: &str) -> Fault {
    Fault::Permanent(HsmError::Device(format!("{operation} failed")))
}
