//! Questions about namespaces, asked of one view.

use model_types::{Namespace, Scope};

use super::place as at;
use super::state::{Counts, NamespaceRecord, NamespaceState};
use crate::machine::records::{range, read};
use crate::machine::{Broken, Records, tables};

/// `None` for one that was deleted too.
pub fn namespace(
    records: &impl Records,
    name: &Namespace,
) -> Result<Option<NamespaceRecord>, Broken> {
    let found = read::<NamespaceRecord>(records, &at::namespace(name))?;
    Ok(found.filter(|it| it.state != NamespaceState::Deleted))
}

/// In the order of their names, with those that were deleted.
pub fn namespaces(
    records: &impl Records,
    after: Option<&str>,
    limit: usize,
) -> Result<Vec<NamespaceRecord>, Broken> {
    range(records, &[tables::NAMESPACE], after.map(str::as_bytes), limit)
}

pub fn counts(records: &impl Records, scope: &Scope) -> Result<Counts, Broken> {
    Ok(read(records, &at::counts(scope))?.unwrap_or_default())
}

/// Whether [`crate::CountKeys`] has more to do.
pub fn has_uncounted_keys(records: &impl Records) -> Result<bool, Broken> {
    Ok(records.get(&at::key_count())?.is_some())
}
