//! Remembers the restrictions of a revoked machine, so that a new machine with its name cannot escape them.

use std::collections::{BTreeMap, BTreeSet};

use model_types::{MachineId, Name, Namespace, Scope, Time};
use serde::{Deserialize, Serialize};

use super::record_keys as at;
use super::state::{Account, Machine};
use crate::machine::records::{parse, read, visit};
use crate::machine::{ApplyContext, ApplyError, Principal, Records, StateReadError, tables};
use crate::view;

/// What still restricts the revoked machines that had one name. State format 8 added this record.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct RevokedMachine {
    pub namespace: Namespace,
    pub name: Name,
    /// The id of each machine, with a policy that mentioned it when it was revoked.
    pub policies: Vec<(MachineId, Scope, Name)>,
    /// The last machine and the end of its ban, which the next one inherits.
    pub(super) ban: Option<(MachineId, Time)>,
}

impl RevokedMachine {
    fn new(machine: &Machine) -> Self {
        Self {
            namespace: machine.namespace.clone(),
            name: machine.name.clone(),
            policies: Vec::new(),
            ban: None,
        }
    }

    fn add_policies(&mut self, records: &dyn Records, id: MachineId) -> Result<(), StateReadError> {
        for (scope, policy) in view::policies_naming(records, id)? {
            let entry = (id, scope, policy);
            if !self.policies.contains(&entry) {
                self.policies.push(entry);
            }
        }
        Ok(())
    }
}

/// Looks up the revoked machines that had one name. Before state format 8 this finds nothing, and the
/// caller must use [`revoked_machines`].
pub fn revoked_machine(
    records: &dyn Records,
    namespace: &Namespace,
    name: &Name,
) -> Result<Option<RevokedMachine>, StateReadError> {
    read(records, &at::revoked_machine(namespace, name))
}

/// Returns the revoked machines that policies may still mention, by namespace and name.
pub fn revoked_machines(
    records: &dyn Records,
) -> Result<BTreeMap<(Namespace, Name), RevokedMachine>, StateReadError> {
    let mut revoked = BTreeMap::new();
    visit(records, &[tables::REVOKED_MACHINE], &mut |record, value| {
        let stored: RevokedMachine = parse(record, value)?;
        revoked.insert((stored.namespace.clone(), stored.name.clone()), stored);
        Ok(())
    })?;
    if view::has_format_8(records)? {
        return Ok(revoked);
    }
    // Before format 8, only the access history has the names of revoked machines.
    let mut mentioned = BTreeSet::new();
    visit(records, &[tables::MACHINE_POLICY], &mut |record, _| {
        mentioned.insert(*record[1..].first_chunk().ok_or_else(|| tables::malformed(record))?);
        Ok(())
    })?;
    for id in mentioned.into_iter().map(MachineId) {
        if records.get(&at::machine(id))?.is_none()
            && let Some(machine) = crate::history::last_value::<Machine>(records, &at::machine(id))?
        {
            let entry = revoked.entry((machine.namespace.clone(), machine.name.clone()));
            entry.or_insert_with(|| RevokedMachine::new(&machine)).add_policies(records, id)?;
        }
    }
    Ok(revoked)
}

impl ApplyContext<'_> {
    /// Stores the revoked machines that only the access history knows, because the history can be pruned.
    /// Call this before the switch to format 8.
    pub(crate) fn store_revoked_machines(&mut self) -> Result<(), ApplyError> {
        for ((namespace, name), revoked) in revoked_machines(&self.draft)? {
            self.draft.put(at::revoked_machine(&namespace, &name), &revoked);
        }
        Ok(())
    }

    /// Stores the policies and the ban of a machine that is being revoked. Call this before the machine's
    /// account is removed.
    pub(super) fn remember_restrictions(&mut self, machine: &Machine) -> Result<(), ApplyError> {
        if !self.has_format_8()? {
            return Ok(());
        }
        let record = at::revoked_machine(&machine.namespace, &machine.name);
        let earlier = read::<RevokedMachine>(&self.draft, &record)?;
        let mut revoked = RevokedMachine::new(machine);
        for (id, scope, name) in earlier.into_iter().flat_map(|earlier| earlier.policies) {
            let policy = view::policy(&self.draft, &scope, &name)?;
            if policy.is_some_and(|policy| policy.machines().any(|named| named == id)) {
                revoked.policies.push((id, scope, name));
            }
        }
        revoked.add_policies(&self.draft, machine.id)?;
        let not_before = view::account(&self.draft, &Principal::Machine(machine.id))?.not_before;
        revoked.ban = self.is_ban(not_before).then_some((machine.id, not_before));
        if revoked.policies.is_empty() && revoked.ban.is_none() {
            return self.remove_if_stored(record);
        }
        self.draft.put(record, &revoked);
        Ok(())
    }

    pub(super) fn inherit_ban(&mut self, machine: &Machine) -> Result<(), ApplyError> {
        let revoked = revoked_machine(&self.draft, &machine.namespace, &machine.name)?;
        let ban = revoked.and_then(|revoked| revoked.ban);
        if let Some((_, not_before)) = ban.filter(|(_, end)| self.is_ban(*end)) {
            let account = Account { revision: self.revision, not_before };
            self.draft.put(at::account(&Principal::Machine(machine.id)), &account);
        }
        Ok(())
    }

    /// Whether `not_before` is a ban. An ordinary revocation sets it only one millisecond ahead.
    fn is_ban(&self, not_before: Time) -> bool {
        not_before.0 > self.now.0.saturating_add(1)
    }
}
