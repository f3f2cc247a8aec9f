//! Read-only queries for tokens, role bindings and machine identities.

use model_types::limits::{GROUP_BINDINGS_MAX, MACHINE_SECRETS_MAX, SUBJECT_BINDINGS_MAX};
use model_types::{BindingId, MachineId, Minting, Name, Namespace, Scope, TokenId};

use super::record_keys as at;
use super::state::{
    Access, Account, Binding, Founding, Machine, MachineSecret, RefusedCredential, Sighting, Token,
    TokenDetails,
};
use crate::machine::records::{range, read, table};
use crate::machine::{Broken, Holder, Principal, Records, tables};

pub fn token(records: &impl Records, id: TokenId) -> Result<Option<Token>, Broken> {
    read(records, &at::token(id))
}

pub fn token_by_digest(records: &impl Records, digest: &[u8; 32]) -> Result<Option<Token>, Broken> {
    match read::<TokenId>(records, &at::token_digest(digest))? {
        Some(id) => token(records, id),
        None => Ok(None),
    }
}

pub fn tokens(records: &impl Records) -> Result<Vec<Token>, Broken> {
    table(records, tables::TOKEN)
}

/// Returns the next page of tokens, ordered by id.
pub fn tokens_after(records: &impl Records, after: Option<TokenId>) -> Result<Vec<Token>, Broken> {
    range(records, &[tables::TOKEN], after.as_ref().map(|id| &id.0[..]), 10_000)
}

/// Returns the auto-bootstrap record, or `None` if the cluster was bootstrapped manually.
pub fn founding(records: &impl Records) -> Result<Option<Founding>, Broken> {
    read(records, &at::founding())
}

/// Returns the cluster-wide access state, or `None` until a leader has initialized it in state
/// format [`super::ACCESS_FORMAT`].
pub fn access(records: &impl Records) -> Result<Option<Access>, Broken> {
    read(records, &at::access())
}

/// Returns the `minting` setting, which limits the roles that admins may grant. Clusters that
/// predate the setting use `Open`.
pub fn minting(records: &impl Records) -> Result<Minting, Broken> {
    Ok(access(records)?.map_or(Minting::Open, |access| access.minting))
}

pub fn token_details(records: &impl Records, id: TokenId) -> Result<Option<TokenDetails>, Broken> {
    read(records, &at::token_details(id))
}

/// Returns a page of token ids, ordered by name and then id. `after` is a [`Token::place`].
pub fn token_ids(
    records: &impl Records,
    (namespace, are_sessions): (&Namespace, bool),
    after: Option<&str>,
    limit: usize,
) -> Result<Vec<TokenId>, Broken> {
    range(records, &at::token_names(namespace, are_sessions), after.map(str::as_bytes), limit)
}

pub fn account(records: &impl Records, principal: &Principal) -> Result<Account, Broken> {
    Ok(read(records, &at::account(principal))?.unwrap_or_default())
}

pub fn binding(
    records: &impl Records,
    scope: &Scope,
    id: BindingId,
) -> Result<Option<Binding>, Broken> {
    read(records, &at::binding(scope, id))
}

/// Returns a page of a scope's role bindings, ordered by id.
pub fn bindings(
    records: &impl Records,
    scope: &Scope,
    after: Option<BindingId>,
    limit: usize,
) -> Result<Vec<Binding>, Broken> {
    range(records, &at::bindings(scope), after.as_ref().map(|id| &id.0[..]), limit)
}

/// Returns a scope's group bindings. The result can be cached until the scope's revision changes.
pub fn group_bindings(records: &impl Records, scope: &Scope) -> Result<Vec<Binding>, Broken> {
    range(records, &at::group_bindings(scope), None, GROUP_BINDINGS_MAX as usize)
}

/// Returns the role bindings of a principal or group. For a principal, the result can be cached
/// until the revision of its [`Account`] changes.
pub fn bindings_of(records: &impl Records, holder: &Holder) -> Result<Vec<Binding>, Broken> {
    range(records, &at::bindings_of(holder), None, SUBJECT_BINDINGS_MAX)
}

pub fn machine(records: &impl Records, id: MachineId) -> Result<Option<Machine>, Broken> {
    read(records, &at::machine(id))
}

pub fn machine_named(
    records: &impl Records,
    namespace: &Namespace,
    name: &Name,
) -> Result<Option<Machine>, Broken> {
    read(records, &at::machine_name(namespace, name))?.map_or(Ok(None), |id| machine(records, id))
}

/// Returns a page of a namespace's machine identities, ordered by name.
pub fn machines(
    records: &impl Records,
    namespace: &Namespace,
    after: Option<&str>,
    limit: usize,
) -> Result<Vec<Machine>, Broken> {
    let ids = range(records, &at::machine_names(namespace), after.map(str::as_bytes), limit)?;
    ids.into_iter().filter_map(|id| machine(records, id).transpose()).collect()
}

pub fn secrets(records: &impl Records, machine: MachineId) -> Result<Vec<MachineSecret>, Broken> {
    range(records, &at::secrets(machine), None, MACHINE_SECRETS_MAX)
}

pub fn secret_by_digest(
    records: &impl Records,
    digest: &[u8; 32],
) -> Result<Option<MachineSecret>, Broken> {
    let found = read(records, &at::secret_digest(digest))?;
    found.map_or(Ok(None), |(machine, id)| read(records, &at::secret(machine, id)))
}

pub fn refused(
    records: &impl Records,
    digest: &[u8; 32],
) -> Result<Option<RefusedCredential>, Broken> {
    read(records, &at::refused(digest))
}

pub fn sighting(records: &impl Records, principal: &Principal) -> Result<Option<Sighting>, Broken> {
    read(records, &at::sighting(principal))
}

pub fn sightings(
    records: &impl Records,
    after: Option<&Principal>,
    limit: usize,
) -> Result<Vec<Sighting>, Broken> {
    let after = after.map(Principal::to_string);
    range(records, &[tables::SIGHTING], after.as_deref().map(str::as_bytes), limit)
}
