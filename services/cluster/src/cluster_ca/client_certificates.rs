//! Signs the certificates of KMIP clients. A signature grants nothing by itself: the access service
//! must also register the certificate's public key.

use model::view;
use model_types::Time;
use pipeline::Error;
use rcgen::{KeyPair, PKCS_ECDSA_P256_SHA256, PublicKeyData, SubjectPublicKeyInfo};
use zeroize::Zeroizing;

use super::{CertificateManager, signing};

/// A client certificate and, if the cluster generated it, its private key. Both are PEM.
pub struct SignedClientCertificate {
    pub certificate: String,
    pub private_key: Option<Zeroizing<String>>,
}

impl std::fmt::Debug for SignedClientCertificate {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SignedClientCertificate").finish_non_exhaustive()
    }
}

impl CertificateManager {
    /// Signs a certificate for the public key `spki`, or for a new P-256 key. The caller must have
    /// authorized the request.
    pub async fn sign_for_client(
        &self,
        name: &str,
        spki: Option<Vec<u8>>,
        not_after: Time,
    ) -> Result<SignedClientCertificate, Error> {
        let internal = |error: rcgen::Error| Error::Internal(error.to_string());
        let (spki, private_key) = match spki {
            Some(spki) if SubjectPublicKeyInfo::from_der(&spki).is_ok() => (spki, None),
            Some(_) => {
                return Err(Error::invalid_field(
                    "csr",
                    "`csr` must be for an RSA, ECDSA or Ed25519 key",
                ));
            }
            None => {
                let pair = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).map_err(internal)?;
                (pair.subject_public_key_info(), Some(pair.serialize_pem().into()))
            }
        };
        let (authority_pem, key) = self.unwrap_authority().await?;
        let valid = self.handles.local.now()..not_after;
        let certificate = signing::issue_for_client(&authority_pem, &key, (name, &spki), valid)
            .map_err(internal)?;
        Ok(SignedClientCertificate { certificate, private_key })
    }

    /// Returns the CA certificates that a client must trust, as PEM.
    pub fn trusted_by_clients(&self) -> Result<String, Error> {
        Ok(self.handles.local.read(|view| view::trusted_cluster_cas(view))?.concat())
    }
}
