//! Derives the material of a new KMIP object from an existing one.

use crypto::SecretBytes;
use crypto::kdf::Kdf;
use model_types::{Algorithm, Export, KeyName, KeyUse, Right};
use pipeline::{
    AuthorizationContext, Error, OperationInput, PendingResult, Permit, RequestContext, UseKeys,
};
use serde::{Deserialize, Serialize};
use wrapping::internal;

use super::fetch::check_export_limit;
use crate::keys::operations::select_versions::{CandidateVersions, VersionFinder, VersionSelector};
use crate::keys::{KeyService, load_shared_key};

/// Derived lengths must be multiples of this, so that two lengths differ by too many bytes for a
/// brute-force search.
const UNGUESSABLE_BYTES: usize = 16;

/// How to derive an object.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Derivation {
    pub kdf: Kdf,
    /// The `export` setting that the new object will have.
    pub export: Export,
}

impl KeyService {
    /// Returns derived material. The gateway's caller must store it in an object with
    /// `derivation.export`, and must not release it.
    ///
    /// Derived material can be as good as the base key: a hash replaces a long HMAC key, and lets
    /// anyone guess a password. So the new object may be exported only as far as the caller could
    /// export the base key.
    ///
    /// A shorter output is a prefix of a longer one. A caller could derive 1 byte, find it by brute
    /// force from a MAC, then derive 2 bytes, and so on. A length that is not a multiple of 16
    /// bytes therefore counts as an export in plaintext.
    pub async fn derive_object(
        &self,
        request: &mut RequestContext,
        name: &KeyName,
        derivation: &Derivation,
    ) -> Result<SecretBytes, Error> {
        let Derivation { kdf, export } = derivation;
        let export =
            if kdf.bytes.is_multiple_of(UNGUESSABLE_BYTES) { *export } else { Export::Plaintext };
        request.progress.approval.details = vec![
            ("derived_bytes".into(), kdf.bytes.to_string()),
            ("protection".into(), export.to_string()),
        ];
        let read = |authz: &AuthorizationContext<'_>| {
            let key = load_shared_key(authz, name)?;
            let finder = VersionFinder::new(authz);
            let candidates = finder.find(
                &key,
                KeyUse::RawDerive,
                VersionSelector::default(),
                (Right::Derive, &[]),
            )?;
            if !key.traits.is_kmip_object {
                return Err(Error::UnsupportedForKey("the base key must be a KMIP object".into()));
            }
            // Secret data can be a password, and any key derived from it allows offline guessing.
            if export != Export::None || key.algorithm == Algorithm::Opaque {
                authz.require_key_use(Right::ExportKey, &key, key.primary, &[])?;
            }
            check_export_limit(authz, &key, export)?;
            kdf.check().map_err(|error| Error::invalid_field("kdf", error.to_string()))?;
            authz.add_cost(crate::keys::operations::cost::DERIVATION)?;
            Ok(candidates)
        };
        let deadline = request.deadline;
        let compute = |permit: Permit<UseKeys>, candidates: CandidateVersions| async move {
            let key = self.key_access(permit, deadline).material(&candidates[0]).await?;
            let owned = kdf.clone();
            let derived = pipeline::spawn_blocking(move || owned.derive(key.stored())).await;
            let derived = derived.map_err(|error| Error::Internal(error.to_string()))?;
            let mut pending = PendingResult::with_capacity(1);
            pending.push(derived.map_err(internal), None, Some(candidates[0].id()), kdf.bytes);
            Ok(pending)
        };
        self.operations.perform(request, OperationInput::default(), read, compute).await?.remove(0)
    }
}
