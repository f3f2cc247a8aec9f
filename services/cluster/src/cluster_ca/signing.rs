//! Generates the cluster CA and issues certificates. The CA key is an ECDSA P-256 key, stored
//! wrapped like any other key.
//!
//! The leader unwraps the key for each signature. Members authenticate each other with their
//! identity keys, not with this CA.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use crypto::SecretBytes;
use hsm::Slot;
use model::{ClusterCa, CreateKey, KekEpoch, KeyTraits};
use model_types::{Algorithm, KeyId, KeyName, Lineage, Namespace, Purpose, Span, Time, Version};
use pipeline::{EntropyError, Environment};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, SubjectPublicKeyInfo,
};
use rustls_pki_types::PrivatePkcs8KeyDer;
use thiserror::Error;
use wrapping::KeyBinding;
use zeroize::Zeroizing;

/// The name of the CA key in the `_system` namespace.
const KEY_NAME: &str = "authority";

const COMMON_NAME: &str = "Strongroom cluster CA";

const DAY: Duration = Duration::from_hours(24);

/// How long before its issuance a certificate becomes valid, to tolerate clock skew.
pub(super) const BACKDATING: Span = Span::from_hours(1);

const CA_VALIDITY_DAYS: u32 = 3652;

/// The lifetime of a server certificate. It is renewed after two thirds of this time.
const SERVER_VALIDITY_DAYS: u32 = 30;

pub(crate) struct GeneratedCa {
    /// The name of the CA key in the `_system` namespace.
    name: KeyName,
    description: &'static str,
    /// The CA's private key in PKCS#8 format.
    pub(crate) key: SecretBytes,
    pub(crate) certificate_pem: String,
}

/// An error while generating the CA or issuing a certificate.
#[derive(Debug, Error)]
pub enum CaError {
    #[error(transparent)]
    Certificate(#[from] rcgen::Error),
    #[error(transparent)]
    Random(#[from] EntropyError),
    #[error(transparent)]
    Wrapping(#[from] pipeline::Error),
}

/// Generates a replacement CA. Its subject and key name get a random suffix to distinguish it from
/// earlier CAs.
pub(crate) fn generate_next_ca(environment: &Environment) -> Result<GeneratedCa, CaError> {
    let suffix = hex::encode(&environment.random_id()?[..4]);
    let description = "A CA of the cluster for client-facing certificates";
    generate_named_ca(
        &format!("{COMMON_NAME} {suffix}"),
        &format!("{KEY_NAME}-{suffix}"),
        description,
        environment.now(),
    )
}

pub(crate) fn generate_ca(now: Time) -> Result<GeneratedCa, CaError> {
    generate_named_ca(COMMON_NAME, KEY_NAME, "The cluster's CA for client-facing certificates", now)
}

fn generate_named_ca(
    subject: &str,
    name: &str,
    description: &'static str,
    now: Time,
) -> Result<GeneratedCa, CaError> {
    let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
    let mut params = CertificateParams::default();
    params.distinguished_name = rcgen::DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, subject);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    (params.not_before, params.not_after) = validity(now, CA_VALIDITY_DAYS);
    let certificate = params.self_signed(&key)?;
    let bytes = Zeroizing::new(key.serialize_der());
    let key = SecretBytes::from_zeroizing(bytes);
    let name = KeyName::new(name).expect("CA key names contain only letters, digits and a dash");
    Ok(GeneratedCa { name, description, key, certificate_pem: certificate.pem() })
}

impl GeneratedCa {
    /// Wraps the CA key under the KEK and returns the CA and key records for the replicated state.
    pub(crate) async fn into_records(
        self,
        slot: &Slot,
        lineage: Lineage,
        epoch: &KekEpoch,
        key: KeyId,
    ) -> Result<(ClusterCa, CreateKey), pipeline::Error> {
        let binding = KeyBinding {
            lineage,
            key,
            version: Version::FIRST,
            algorithm: Algorithm::EcdsaP256,
            purpose: Purpose::SignVerify,
            traits: KeyTraits::default(),
            is_migrated: false,
        };
        let wrapped = wrapping::wrap(slot, epoch, &binding, self.key).await?;
        let key = CreateKey {
            namespace: Namespace::system(),
            name: self.name.clone(),
            id: binding.key,
            algorithm: binding.algorithm,
            purpose: binding.purpose,
            description: self.description.into(),
            labels: BTreeMap::new(),
            rotation_period: None,
            traits: binding.traits,
            deletion_protection: true,
            wrapped,
        };
        Ok((ClusterCa { certificate_pem: self.certificate_pem, key: self.name }, key))
    }
}

/// Issues a server certificate for `names` and the public key `spki`. Returns it as PEM, followed
/// by the CA certificate.
pub(crate) fn issue(
    authority_pem: &str,
    key: &SecretBytes,
    names: &[String],
    spki: &[u8],
    now: Time,
) -> Result<String, rcgen::Error> {
    let issuer = issuer(authority_pem, key)?;
    let public = SubjectPublicKeyInfo::from_der(spki)?;
    let mut params = CertificateParams::new(names)?;
    params.distinguished_name = rcgen::DistinguishedName::new();
    if let Some(name) = names.first() {
        params.distinguished_name.push(DnType::CommonName, name.as_str());
    }
    params.use_authority_key_identifier_extension = true;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    (params.not_before, params.not_after) = validity(now, SERVER_VALIDITY_DAYS);
    let certificate = params.signed_by(&public, &issuer)?;
    Ok(format!("{}{authority_pem}", certificate.pem()))
}

/// Issues a client certificate for the public key `spki`, as PEM. It has no host name and is not
/// valid for a server, so its holder cannot impersonate a node.
pub(super) fn issue_for_client(
    authority_pem: &str,
    key: &SecretBytes,
    (name, spki): (&str, &[u8]),
    valid: std::ops::Range<Time>,
) -> Result<String, rcgen::Error> {
    let mut params = CertificateParams::default();
    params.distinguished_name = rcgen::DistinguishedName::new();
    // The organization keeps the subject different from the CA's, whatever the name is.
    params.distinguished_name.push(DnType::OrganizationName, "Strongroom KMIP clients");
    params.distinguished_name.push(DnType::CommonName, name);
    params.use_authority_key_identifier_extension = true;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
    (params.not_before, _) = validity(valid.start, 0);
    (_, params.not_after) = validity(valid.end, 0);
    Ok(params
        .signed_by(&SubjectPublicKeyInfo::from_der(spki)?, &issuer(authority_pem, key)?)?
        .pem())
}

fn issuer(
    authority_pem: &str,
    key: &SecretBytes,
) -> Result<Issuer<'static, KeyPair>, rcgen::Error> {
    let pair = key.expose(|bytes| {
        let der = PrivatePkcs8KeyDer::from(bytes);
        KeyPair::from_pkcs8_der_and_sign_algo(&der, &PKCS_ECDSA_P256_SHA256)
    })?;
    Issuer::from_ca_cert_pem(authority_pem, pair)
}

fn validity<T: From<SystemTime>>(now: Time, days: u32) -> (T, T) {
    let now = UNIX_EPOCH + Duration::from_millis(now.0);
    ((now - Duration::from_millis(BACKDATING.0)).into(), (now + DAY * days).into())
}

#[cfg(test)]
mod tests {
    use rcgen::PublicKeyData;
    use x509_parser::pem::Pem;

    use super::*;
    use crate::cluster_ca::names::requested_names;

    const NOW: Time = Time(1_800_000_000_000);

    #[test]
    fn an_issued_certificate_chains_to_the_authority() {
        let ca = generate_ca(NOW).unwrap();
        let node = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).unwrap();
        let names = requested_names("n1", "https://kms-1.example:8443", &["kms.example".into()]);
        assert_eq!(names, ["n1", "kms-1.example", "kms.example", "localhost", "127.0.0.1", "::1"]);
        let spki = node.subject_public_key_info();
        let chain = issue(&ca.certificate_pem, &ca.key, &names, &spki, NOW).unwrap();

        let parsed: Vec<_> = Pem::iter_from_buffer(chain.as_bytes()).map(Result::unwrap).collect();
        assert_eq!(parsed.len(), 2);
        let leaf = parsed[0].parse_x509().unwrap();
        let root = parsed[1].parse_x509().unwrap();
        assert_eq!(leaf.public_key().raw, spki);
        assert_eq!(leaf.issuer(), root.subject());
        let name_count =
            leaf.subject_alternative_name().unwrap().unwrap().value.general_names.len();
        assert_eq!(name_count, names.len());
        assert!(!leaf.is_ca());
        assert!(root.is_ca());
        assert_eq!(ca.key.len(), 138, "earlier releases can only unwrap a CA key of this length");
    }
}
