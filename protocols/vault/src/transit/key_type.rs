//! Vault's key types, and its description of a key.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use crypto::key::PublicKey;
use gateway::{NewKey, NewTransitKey, TransitKey, TransitVersion, default_key};
use model::{Key, TransitProperties};
use model_types::{Algorithm, Export, Family, KeyDerivation, KeyName, KeyUse, Purpose, Span};
use serde_json::{Value, json};

use crate::error::VaultError;
use crate::fields::Fields;

/// A key is shown with the first name of its algorithm.
const TYPES: [(&str, Algorithm); 12] = [
    ("aes256-gcm96", Algorithm::Aes256Gcm),
    ("aes128-gcm96", Algorithm::Aes128Gcm),
    ("chacha20-poly1305", Algorithm::ChaCha20Poly1305),
    ("xchacha20-poly1305", Algorithm::ChaCha20Poly1305),
    ("rsa-2048", Algorithm::Rsa2048),
    ("rsa-3072", Algorithm::Rsa3072),
    ("rsa-4096", Algorithm::Rsa4096),
    ("ecdsa-p256", Algorithm::EcdsaP256),
    ("ecdsa-p384", Algorithm::EcdsaP384),
    ("ecdsa-p521", Algorithm::EcdsaP521),
    ("ed25519", Algorithm::Ed25519),
    ("hmac", Algorithm::HmacSha256),
];
const ROTATION_PERIOD_MIN: Span = Span::from_hours(1);

/// Reads the field `type`.
pub(crate) fn algorithm(fields: &Fields<'_>) -> Result<Algorithm, VaultError> {
    let name = fields.text("type")?;
    let found =
        TYPES.iter().find(|(known, _)| name.is_empty() || known.eq_ignore_ascii_case(&name));
    found
        .map(|(_, algorithm)| *algorithm)
        .ok_or_else(|| VaultError::invalid(format!("unknown key type {name}")))
}

/// Vault's name for the key's type, or the native name if Vault has none.
pub(crate) fn type_name(key: &Key) -> &'static str {
    let algorithm =
        if key.algorithm.family() == Family::Hmac { Algorithm::HmacSha256 } else { key.algorithm };
    TYPES.iter().find(|(_, known)| *known == algorithm).map_or(algorithm.as_str(), |(name, _)| name)
}

/// Whether any transit operation works with the key.
pub(crate) fn is_transit_key(key: &Key) -> bool {
    [KeyUse::TransitMac, KeyUse::Verify]
        .iter()
        .any(|key_use| key_use.is_supported_by(key.algorithm, key.purpose))
}

/// Reads `auto_rotate_period`. The inner `None` turns rotation off.
#[expect(clippy::option_option, reason = "a patch can leave, clear or set the period")]
pub(crate) fn rotation_period(fields: &Fields<'_>) -> Result<Option<Option<Span>>, VaultError> {
    match fields.duration("auto_rotate_period")? {
        Some(Span(0)) => Ok(Some(None)),
        Some(period) if period < ROTATION_PERIOD_MIN => {
            Err(VaultError::invalid("auto rotate period must be 0 to disable or at least an hour"))
        }
        period => Ok(period.map(Some)),
    }
}

/// A key with Vault's defaults.
pub(crate) fn new_key(
    name: KeyName,
    algorithm: Algorithm,
    is_derived: bool,
    is_convergent: bool,
) -> Result<NewTransitKey, VaultError> {
    let purpose = if algorithm.family() == Family::Rsa {
        Purpose::SignAndEncrypt
    } else {
        algorithm.purpose()
    };
    let mut key =
        NewKey { purpose, deletion_protection: true, ..default_key(name, Some(algorithm)) };
    key.traits.derivation = match (is_derived, is_convergent) {
        (false, false) => KeyDerivation::None,
        (false, true) => {
            return Err(VaultError::invalid(
                "convergent encryption requires derivation to be enabled",
            ));
        }
        (true, false) => KeyDerivation::Context,
        (true, true) => KeyDerivation::Convergent,
    };
    if !key.traits.derivation.supports(algorithm, purpose) {
        return Err(VaultError::invalid(format!(
            "key derivation and convergent encryption not supported for keys of type {algorithm}"
        )));
    }
    Ok(NewTransitKey { key, transit: TransitProperties::default(), import: None })
}

/// Reads the fields that creating and importing a key share.
pub(crate) fn read_new_key(
    name: KeyName,
    fields: &Fields<'_>,
) -> Result<NewTransitKey, VaultError> {
    let mut new = new_key(
        name,
        algorithm(fields)?,
        fields.flag("derived")?,
        fields.flag("convergent_encryption")?,
    )?;
    new.key.rotation_period = rotation_period(fields)?.flatten();
    new.key.traits.export =
        if fields.flag("exportable")? { Export::Plaintext } else { Export::None };
    new.transit.allows_backup = fields.flag("allow_plaintext_backup")?;
    Ok(new)
}

pub(crate) fn describe(TransitKey { key, versions }: &TransitKey) -> Value {
    let transit = key.lifecycle.transit;
    let family = key.algorithm.family();
    let is_public_only = key.purpose == Purpose::PublicOnly;
    let supports = |key_use: KeyUse| key_use.is_supported_by(key.algorithm, key.purpose);
    // Vault does not count the keys that it generated itself as imported.
    let is_imported =
        if transit.migration.is_some() { key.needs_imports() } else { key.traits.is_imported() };
    let mut data = json!({
        "name": key.name, "type": type_name(key), "derived": key.traits.is_derived(),
        "deletion_allowed": !key.deletion_protection,
        "min_available_version": transit.min_available.map_or(0, |version| version.0),
        "min_decryption_version": key.decrypt_from(),
        "min_encryption_version": key.lifecycle.protect_from.map_or(0, |version| version.0),
        // Clients take this for the version that signs, which a staged version does not.
        "latest_version": key.primary,
        "exportable": key.traits.export == Export::Plaintext, "allow_plaintext_backup": transit.allows_backup,
        "supports_encryption": supports(KeyUse::Encrypt), "supports_decryption": supports(KeyUse::Decrypt) || (is_public_only && family == Family::Rsa),
        "supports_signing": supports(KeyUse::Verify),
        "supports_derivation": KeyDerivation::Context.supports(key.algorithm, key.purpose),
        "auto_rotate_period": key.rotation.map_or(0, |rotation| rotation.period.0 / 1_000), "imported_key": is_imported,
    });
    if is_imported {
        data["imported_key_allow_rotation"] = transit.allows_rotation.into();
    }
    if key.traits.is_derived() {
        let is_convergent = key.traits.derivation == KeyDerivation::Convergent;
        (data["kdf"], data["convergent_encryption"]) = ("hkdf_sha256".into(), is_convergent.into());
        if is_convergent {
            data["convergent_encryption_version"] = (-1).into();
        }
    }
    if family == Family::Hmac {
        data["key_size"] = transit.mac_key_bytes.unwrap_or(key.algorithm.material().bytes).into();
    } else {
        // Clients parse the public key of every listed version.
        data["keys"] = versions
            .iter()
            .filter(|entry| !entry.awaits_backup)
            .map(|entry| (entry.version.to_string(), describe_version(key, entry)))
            .collect();
    }
    data
}

fn describe_version(key: &Key, version: &TransitVersion) -> Value {
    if !key.algorithm.has_public_key() {
        return (version.created_at.0 / 1_000).into();
    }
    let name = type_name(key).replace("ecdsa-p", "P-");
    json!({
        "name": name, "public_key": public_key_text(key.algorithm, &version.public_key),
        "creation_time": values::Time(version.created_at.0), "certificate_chain": "",
    })
}

/// A public key as Vault shows it: base64 for Ed25519, and otherwise PEM.
pub(crate) fn public_key_text(algorithm: Algorithm, raw: &[u8]) -> String {
    if algorithm == Algorithm::Ed25519 || raw.is_empty() {
        STANDARD.encode(raw)
    } else {
        PublicKey::new(algorithm, raw.to_vec()).pem()
    }
}
