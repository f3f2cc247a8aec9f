//! Storage keys of policy records.

use model_types::{MachineId, Name, Namespace, Scope};

use crate::machine::tables::{self, record_key, scope_part};

/// The prefix of a scope's policies. A full storage key adds the policy id.
pub(super) fn policies(scope: &Scope) -> Vec<u8> {
    record_key(tables::POLICY, &[&scope_part(scope)])
}

pub(super) fn policy(scope: &Scope, id: &Name) -> Vec<u8> {
    [&policies(scope), id.as_bytes()].concat()
}

/// The prefix of all policies in a namespace. The namespace's own policies sort before those of its
/// keys.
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

/// The index key which marks a policy as forbidding only some callers. `policy` is the policy's
/// storage key, or a prefix of it for scans.
pub(super) fn targeted_forbid(policy: &[u8]) -> Vec<u8> {
    record_key(tables::TARGETED_FORBID, &[&policy[1..]])
}
