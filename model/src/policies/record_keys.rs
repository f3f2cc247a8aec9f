//! Storage keys of policy records.

use model_types::{MachineId, Name, Namespace, Scope};

use crate::machine::StateReadError;
use crate::machine::tables::{self, parse_scope_part, record_key, scope_part};

/// Returns the storage key prefix of the Cedar policies attached to `scope` (the cluster, a
/// namespace or a key). A full storage key appends the policy id.
pub(super) fn policies(scope: &Scope) -> Vec<u8> {
    record_key(tables::POLICY, &[&scope_part(scope)])
}

pub(super) fn policy(scope: &Scope, id: &Name) -> Vec<u8> {
    [&policies(scope), id.as_bytes()].concat()
}

/// The inverse of [`policy`].
pub(crate) fn parse_policy_record(record: &[u8]) -> Result<(Scope, Name), StateReadError> {
    let parts = || {
        let scope_end = record.iter().rposition(|byte| *byte == 0)?;
        let id = Name::new(str::from_utf8(&record[scope_end + 1..]).ok()?).ok()?;
        Some((parse_scope_part(record.get(1..=scope_end)?)?, id))
    };
    parts().ok_or_else(|| tables::malformed(record))
}

/// Returns the storage key prefix of all Cedar policies in a namespace. Policies attached to the
/// namespace itself sort before those attached to its keys.
pub(super) fn all_in(namespace: &Namespace) -> Vec<u8> {
    record_key(tables::POLICY, &[namespace.as_bytes(), &[0]])
}

pub(super) fn machine_policies(machine: MachineId) -> Vec<u8> {
    record_key(tables::MACHINE_POLICY, &[&machine.0])
}

/// The index key which records that a policy mentions a machine identity.
pub(super) fn machine_policy(machine: MachineId, policy: &[u8]) -> Vec<u8> {
    [&machine_policies(machine), policy].concat()
}

/// Returns a storage key in the index of Cedar policies that have a `forbid` for some callers but
/// not others. `policy` is the policy's own storage key, or a prefix of it to scan the index.
pub(super) fn targeted_forbid(policy: &[u8]) -> Vec<u8> {
    record_key(tables::TARGETED_FORBID, &[&policy[1..]])
}
