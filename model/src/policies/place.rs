//! The keys of records about policies.

use model_types::{MachineId, Name, Namespace, Scope};

use crate::machine::tables::{self, key_of, scope_part};

/// Their ids follow.
pub(super) fn policies(scope: &Scope) -> Vec<u8> {
    key_of(tables::POLICY, &[&scope_part(scope)])
}

pub(super) fn policy(scope: &Scope, id: &Name) -> Vec<u8> {
    [&policies(scope), id.as_bytes()].concat()
}

/// Its own come first, then those of its keys.
pub(super) fn all_in(namespace: &Namespace) -> Vec<u8> {
    key_of(tables::POLICY, &[namespace.as_bytes(), &[0]])
}

pub(super) fn namings(machine: MachineId) -> Vec<u8> {
    key_of(tables::NAMING, &[&machine.0])
}

/// That the policy with this record names the machine.
pub(super) fn naming(machine: MachineId, policy: &[u8]) -> Vec<u8> {
    [&namings(machine), policy].concat()
}

/// That the policies with this record, or this beginning of it, single somebody out.
pub(super) fn singling(policy: &[u8]) -> Vec<u8> {
    key_of(tables::SINGLING, &[&policy[1..]])
}
