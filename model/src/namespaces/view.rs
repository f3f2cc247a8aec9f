//! Read-only queries for namespaces.

use std::collections::BTreeSet;

use model_types::{Namespace, Scope};

use super::record_keys as at;
use super::state::{NamespaceRecord, NamespaceState, ResourceCounts};
use crate::machine::records::{range, read};
use crate::machine::{Records, StateReadError, tables};

/// Returns a namespace, or `None` if it does not exist or was deleted.
pub fn namespace(
    records: &dyn Records,
    name: &Namespace,
) -> Result<Option<NamespaceRecord>, StateReadError> {
    let record = read::<NamespaceRecord>(records, &at::namespace(name))?;
    Ok(record.filter(|it| it.state != NamespaceState::Deleted))
}

/// Returns a page of namespaces, ordered by name and including deleted ones.
pub fn namespaces(
    records: &dyn Records,
    after: Option<&str>,
    limit: usize,
) -> Result<Vec<NamespaceRecord>, StateReadError> {
    range(records, &[tables::NAMESPACE], after.map(str::as_bytes), limit)
}

/// Returns the names of all namespaces, including deleted ones. It includes `default` even before that
/// namespace has a record.
pub fn namespace_names(records: &dyn Records) -> Result<BTreeSet<Namespace>, StateReadError> {
    let stored = namespaces(records, None, usize::MAX)?.into_iter();
    Ok(stored.map(|namespace| namespace.name).chain([Namespace::default()]).collect())
}

/// Returns the cluster's scope, followed by the scope of each of [`namespace_names`].
pub fn cluster_and_namespace_scopes(records: &dyn Records) -> Result<Vec<Scope>, StateReadError> {
    let scopes = namespace_names(records)?.into_iter().map(Scope::Namespace);
    Ok([Scope::Cluster].into_iter().chain(scopes).collect())
}

pub fn counts(records: &dyn Records, scope: &Scope) -> Result<ResourceCounts, StateReadError> {
    Ok(read(records, &at::counts(scope))?.unwrap_or_default())
}

/// Whether the `default` namespace has keys from before quotas were introduced that
/// [`crate::CountKeys`] has not yet added to its key count.
pub fn has_uncounted_keys(records: &dyn Records) -> Result<bool, StateReadError> {
    Ok(records.get(&at::key_count())?.is_some())
}
