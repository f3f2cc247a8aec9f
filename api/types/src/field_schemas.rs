//! The request fields that have a named schema in the OpenAPI document, with their descriptions.
//!
//! Generated clients have a type for each name, so the names must stay. A new field needs no entry.

#![expect(dead_code, reason = "only the schemas are used")]

use utoipa::ToSchema;

use crate::{Bytes64, PlaintextExport, ServeOn};

/// The context that selects the key, for a derived key only. At most 8 KiB.
#[derive(ToSchema)]
pub(crate) struct DerivationContext(Bytes64);

/// The context of the new ciphertext. If its key is derived, it defaults to `context`.
#[derive(ToSchema)]
pub(crate) struct TargetContext(Bytes64);

/// An RSA, ECDSA or Ed25519 public key in PEM. The new key has no private key, so it only verifies
/// and encrypts.
#[derive(ToSchema)]
pub(crate) struct PublicKeyPem(Option<String>);

/// The length of an RSA-PSS salt: `hash` for that of the digest, which is the default, or a number of
/// bytes. `auto` signs with the longest salt that fits, and verifies any length.
#[derive(ToSchema)]
pub(crate) struct PssSalt(String);

/// The key version to encrypt with, which must be allowed to encrypt. Defaults to the primary version.
#[derive(ToSchema)]
pub(crate) struct RawVersion(Option<u32>);

/// Whether the token may renew itself, so that it stays valid for as long as its holder does so. It
/// must have a `ttl`.
#[derive(ToSchema)]
pub(crate) struct Renewable(bool);

/// The only keys that an `xks` access key may use, by name or id. Names are resolved to ids at once.
/// By default, it may use every key that its principal may.
#[derive(ToSchema)]
pub(crate) struct XksKeys(Option<Vec<String>>);

/// If true, the new key gets the CA's subject without its version as `serialNumber`. Java cannot tell
/// the revocation lists of two such keys apart.
#[derive(ToSchema)]
pub(crate) struct KeepSubject(bool);

/// Which nodes unwrap keys and compute cryptographic operations. `null` restores the default,
/// `leader`.
#[derive(ToSchema)]
pub(crate) struct ServeOnPatch(Option<ServeOn>);

/// Whether new keys may have `export: plaintext`. `null` restores the default, `allowed`.
#[derive(ToSchema)]
pub(crate) struct PlaintextExportPatch(Option<PlaintextExport>);

/// The zone to which the leadership returns when a voter there is healthy. `null` or an empty name
/// removes the preference.
#[derive(ToSchema)]
pub(crate) struct PreferredZonePatch(Option<String>);

/// Whether new key material is unusable until it is in a backup that a recovery kit opens. Turning
/// this on needs a shared backup destination and a recovery kit. `null` restores the default, which
/// acts as on while both exist.
#[derive(ToSchema)]
pub(crate) struct BackupBeforeUsePatch(Option<bool>);
