//! Read-only queries for tokens, role bindings and machine identities.

use model_types::limits::{GROUP_BINDINGS_MAX, MACHINE_SECRETS_MAX, SUBJECT_BINDINGS_MAX};
use model_types::{BindingId, MachineId, Minting, Name, Namespace, Scope, TokenId};

pub use super::access_keys::{
    access_key, access_key_use, access_keys, aws_region, is_active_kek_exposed, xks_scope,
};
pub use super::grants::{grants_naming, key_grant, key_grants, removed_grant};
pub use super::names::{keep_best_matches, named_principal, principal_name, search_credentials};
pub use super::openid_keys::openid_keys;
pub use super::origins::access_origins;
use super::record_keys as at;
use super::state::{
    AccessState, Account, Binding, BootstrapRecord, ClientCertificate, DeniedCredential,
    GroupObservation, Machine, MachineSecret, Token, TokenDetails,
};
pub use super::suspended::{is_suspended, suspended_credentials};
pub use super::tombstones::access_tombstones;
use crate::machine::records::{range, read, table};
use crate::machine::{Principal, Records, RoleHolder, StateReadError, tables};

pub fn token(records: &dyn Records, id: TokenId) -> Result<Option<Token>, StateReadError> {
    read(records, &at::token(id))
}

/// Looks up a bearer token by the SHA-256 of its text.
pub fn token_by_digest(
    records: &dyn Records,
    digest: &[u8; 32],
) -> Result<Option<Token>, StateReadError> {
    match read::<TokenId>(records, &at::token_digest(digest))? {
        Some(id) => token(records, id),
        None => Ok(None),
    }
}

pub fn tokens(records: &dyn Records) -> Result<Vec<Token>, StateReadError> {
    table(records, tables::TOKEN)
}

/// Returns the next page of tokens, ordered by id.
pub fn tokens_after(
    records: &dyn Records,
    after: Option<TokenId>,
) -> Result<Vec<Token>, StateReadError> {
    range(records, &[tables::TOKEN], after.as_ref().map(|id| &id.0[..]), 10_000)
}

/// Returns the auto-bootstrap record, or `None` if the cluster was bootstrapped manually.
pub fn bootstrap_record(records: &dyn Records) -> Result<Option<BootstrapRecord>, StateReadError> {
    read(records, &at::bootstrap_record())
}

/// Returns the cluster-wide access state, or `None` until a leader has initialized it in state
/// format [`super::ACCESS_FORMAT`].
pub fn access(records: &dyn Records) -> Result<Option<AccessState>, StateReadError> {
    read(records, &at::access())
}

/// Returns the `minting` setting, which decides whether admins may grant themselves permissions
/// that they lack. Clusters that predate the setting use `Open`, which allows it.
pub fn minting(records: &dyn Records) -> Result<Minting, StateReadError> {
    Ok(access(records)?.map_or(Minting::Open, |access| access.minting))
}

pub fn token_details(
    records: &dyn Records,
    id: TokenId,
) -> Result<Option<TokenDetails>, StateReadError> {
    read(records, &at::token_details(id))
}

/// Whether the token may renew itself.
pub fn is_renewable(records: &dyn Records, id: TokenId) -> Result<bool, StateReadError> {
    Ok(records.get(&at::renewable_token(id))?.is_some())
}

/// Returns the first token in the series of replacements that led to this one.
pub fn original_token(
    records: &dyn Records,
    id: TokenId,
) -> Result<Option<TokenId>, StateReadError> {
    read(records, &at::original_token(id))
}

/// Finds a deleted token in the access history. The history does not keep login sessions.
pub fn removed_token(
    records: &dyn Records,
    id: TokenId,
) -> Result<Option<(Token, TokenDetails)>, StateReadError> {
    let token = crate::history::last_value(records, &at::token(id))?;
    Ok(token.zip(crate::history::last_value(records, &at::token_details(id))?))
}

/// Returns a page of token ids, ordered by name and then id. `after` is a [`Token::sort_key`].
pub fn token_ids(
    records: &dyn Records,
    (namespace, are_sessions): (&Namespace, bool),
    after: Option<&str>,
    limit: usize,
) -> Result<Vec<TokenId>, StateReadError> {
    range(records, &at::token_names(namespace, are_sessions), after.map(str::as_bytes), limit)
}

/// Whether the principal has a login session.
pub fn has_sessions(records: &dyn Records, principal: &Principal) -> Result<bool, StateReadError> {
    Ok(!records.scan(&at::descendants(principal), None, 1)?.is_empty())
}

/// Returns a principal's `Account` record, which holds the revision of its role bindings and the
/// time before which its credentials are revoked. Returns the defaults if none is stored.
pub fn account(records: &dyn Records, principal: &Principal) -> Result<Account, StateReadError> {
    Ok(read(records, &at::account(principal))?.unwrap_or_default())
}

pub fn binding(
    records: &dyn Records,
    scope: &Scope,
    id: BindingId,
) -> Result<Option<Binding>, StateReadError> {
    read(records, &at::binding(scope, id))
}

/// Finds a deleted role binding in the access history.
pub fn removed_binding(
    records: &dyn Records,
    scope: &Scope,
    id: BindingId,
) -> Result<Option<Binding>, StateReadError> {
    crate::history::last_value(records, &at::binding(scope, id))
}

/// Returns a page of the role bindings of the cluster or of one namespace, ordered by id.
pub fn bindings(
    records: &dyn Records,
    scope: &Scope,
    after: Option<BindingId>,
    limit: usize,
) -> Result<Vec<Binding>, StateReadError> {
    range(records, &at::bindings(scope), after.as_ref().map(|id| &id.0[..]), limit)
}

/// Returns the role bindings that grant roles to groups in `scope` (the cluster or a namespace).
/// The result can be cached until the revision of that scope's access rules changes.
pub fn group_bindings(
    records: &dyn Records,
    scope: &Scope,
) -> Result<Vec<Binding>, StateReadError> {
    range(records, &at::group_bindings(scope), None, GROUP_BINDINGS_MAX as usize)
}

/// Returns the role bindings of a principal or group. For a principal, the result can be cached
/// until the revision of its [`Account`] changes.
pub fn bindings_of(
    records: &dyn Records,
    holder: &RoleHolder,
) -> Result<Vec<Binding>, StateReadError> {
    range(records, &at::bindings_of(holder), None, SUBJECT_BINDINGS_MAX)
}

pub fn machine(records: &dyn Records, id: MachineId) -> Result<Option<Machine>, StateReadError> {
    read(records, &at::machine(id))
}

pub fn machine_named(
    records: &dyn Records,
    namespace: &Namespace,
    name: &Name,
) -> Result<Option<Machine>, StateReadError> {
    read(records, &at::machine_name(namespace, name))?.map_or(Ok(None), |id| machine(records, id))
}

/// Returns a page of a namespace's machine identities, ordered by name.
pub fn machines(
    records: &dyn Records,
    namespace: &Namespace,
    after: Option<&str>,
    limit: usize,
) -> Result<Vec<Machine>, StateReadError> {
    let ids = range(records, &at::machine_names(namespace), after.map(str::as_bytes), limit)?;
    ids.into_iter().filter_map(|id| machine(records, id).transpose()).collect()
}

pub fn secrets(
    records: &dyn Records,
    machine: MachineId,
) -> Result<Vec<MachineSecret>, StateReadError> {
    range(records, &at::secrets(machine), None, MACHINE_SECRETS_MAX)
}

pub fn secret_by_digest(
    records: &dyn Records,
    digest: &[u8; 32],
) -> Result<Option<MachineSecret>, StateReadError> {
    let ids = read(records, &at::secret_digest(digest))?;
    ids.map_or(Ok(None), |(machine, id)| read(records, &at::secret(machine, id)))
}

/// Returns the deny-list entry for the JWT or certificate with this digest, if there is one.
pub fn denied_credential(
    records: &dyn Records,
    digest: &[u8; 32],
) -> Result<Option<DeniedCredential>, StateReadError> {
    read(records, &at::denied_credential(digest))
}

/// Returns the group memberships that a principal's most recently seen credential claimed.
pub fn group_observation(
    records: &dyn Records,
    principal: &Principal,
) -> Result<Option<GroupObservation>, StateReadError> {
    read(records, &at::group_observation(principal))
}

pub fn group_observations(
    records: &dyn Records,
    after: Option<&Principal>,
    limit: usize,
) -> Result<Vec<GroupObservation>, StateReadError> {
    let after = after.map(Principal::to_string);
    range(records, &[tables::GROUP_OBSERVATION], after.as_deref().map(str::as_bytes), limit)
}

/// Looks up a registered client certificate by the SHA-256 of its public key.
pub fn client_certificate(
    records: &dyn Records,
    fingerprint: &[u8; 32],
) -> Result<Option<ClientCertificate>, StateReadError> {
    read(records, &at::client_certificate(fingerprint))
}

pub fn client_certificate_by_id(
    records: &dyn Records,
    namespace: &Namespace,
    id: TokenId,
) -> Result<Option<ClientCertificate>, StateReadError> {
    let fingerprint = read(records, &[&at::client_certificates(namespace)[..], &id.0].concat())?;
    fingerprint.map_or(Ok(None), |fingerprint| client_certificate(records, &fingerprint))
}

/// Returns a page of a namespace's client certificates, ordered by id.
pub fn client_certificates(
    records: &dyn Records,
    namespace: &Namespace,
    after: Option<TokenId>,
    limit: usize,
) -> Result<Vec<ClientCertificate>, StateReadError> {
    let index = at::client_certificates(namespace);
    let after = after.as_ref().map(|id| &id.0[..]);
    let fingerprints = range(records, &index, after, limit)?;
    fingerprints.iter().filter_map(|it| client_certificate(records, it).transpose()).collect()
}
