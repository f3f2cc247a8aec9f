//! Remembers the restrictions of a revoked machine, so that a new machine with its name cannot escape them.

use std::collections::{BTreeMap, BTreeSet};

use model_types::{MachineId, Name, Namespace, Scope, Time};
use serde::{Deserialize, Serialize};

use super::record_keys as at;
use super::state::{Account, Machine};
use crate::machine::records::{parse, read, visit};
use crate::machine::{
    ApplyContext, ApplyError, Principal, Record, Records, StateReadError, tables,
};
use crate::{Policy, view};

/// What still restricts the revoked machines that had one name. State format 8 added this record.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct RevokedMachine {
    pub namespace: Namespace,
    pub name: Name,
    /// The id of each machine, with a policy that mentioned it when it was revoked.
    pub policies: Vec<(MachineId, Scope, Name)>,
    /// The end of the last machine's ban, which the next one inherits.
    banned_until: Option<Time>,
}

/// What a tombstone list says about the machines that have or had one name. The backup may lack them,
/// and a restore then brings back only the policies with their ids.
#[derive(Clone, Debug, PartialEq)]
pub struct MachineRestrictions {
    pub namespace: Namespace,
    pub name: Name,
    /// The ids that policies mention.
    pub ids: BTreeSet<MachineId>,
    pub banned_until: Option<Time>,
}

impl MachineRestrictions {
    /// Returns `None` if the machine or revoked machine in this record has no restriction.
    pub(super) fn of_record(
        records: &dyn Records,
        (key, value): &Record,
    ) -> Result<Option<Self>, StateReadError> {
        let RevokedMachine { namespace, name, policies, banned_until } =
            if key[0] == tables::REVOKED_MACHINE {
                parse(key, value)?
            } else {
                RevokedMachine::of(records, &parse(key, value)?, view::now(records)?)?
            };
        let ids: BTreeSet<_> = policies.into_iter().map(|(id, ..)| id).collect();
        let is_restricted = !ids.is_empty() || banned_until.is_some();
        Ok(is_restricted.then_some(Self { namespace, name, ids, banned_until }))
    }
}

impl RevokedMachine {
    fn new(namespace: &Namespace, name: &Name) -> Self {
        Self {
            namespace: namespace.clone(),
            name: name.clone(),
            policies: Vec::new(),
            banned_until: None,
        }
    }

    /// The present restrictions of one machine.
    fn of(records: &dyn Records, machine: &Machine, now: Time) -> Result<Self, StateReadError> {
        let mut revoked = Self::new(&machine.namespace, &machine.name);
        for (scope, policy) in view::policies_naming(records, machine.id)? {
            revoked.policies.push((machine.id, scope, policy));
        }
        let not_before = view::account(records, &Principal::Machine(machine.id))?.not_before;
        revoked.banned_until = is_ban(not_before, now).then_some(not_before);
        Ok(revoked)
    }

    fn add_policies(&mut self, policies: impl IntoIterator<Item = (MachineId, Scope, Name)>) {
        for entry in policies {
            if !self.policies.contains(&entry) {
                self.policies.push(entry);
            }
        }
    }
}

/// Whether `not_before` is a ban. An ordinary revocation sets it only one millisecond ahead.
fn is_ban(not_before: Time, now: Time) -> bool {
    not_before.0 > now.0.saturating_add(1)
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
            let policies = RevokedMachine::of(records, &machine, view::now(records)?)?.policies;
            entry
                .or_insert_with(|| RevokedMachine::new(&machine.namespace, &machine.name))
                .add_policies(policies);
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
        let mut revoked = RevokedMachine::of(&self.draft, machine, self.now)?;
        for (id, scope, name) in earlier.into_iter().flat_map(|earlier| earlier.policies) {
            let policy = view::policy(&self.draft, &scope, &name)?;
            if policy.is_some_and(|policy| policy.machines().any(|named| named == id)) {
                revoked.policies.push((id, scope, name));
            }
        }
        if revoked.policies.is_empty() && revoked.banned_until.is_none() {
            return self.remove_if_stored(record);
        }
        self.draft.put(record, &revoked);
        Ok(())
    }

    /// Stores the listed restrictions of the machines that the restored state lacks. Call this after the
    /// listed policies are restored.
    pub(super) fn restrict_machines(
        &mut self,
        listed: &[MachineRestrictions],
    ) -> Result<(), ApplyError> {
        if listed.is_empty() || !self.has_format_8()? {
            return Ok(());
        }
        // Only existing machines have an index of their policies.
        let mut mentions = BTreeMap::<_, Vec<_>>::new();
        visit(&self.draft, &[tables::POLICY], &mut |record, value| {
            let (scope, name) = crate::policies::parse_policy_record(record)?;
            for id in parse::<Policy>(record, value)?.machines() {
                mentions.entry(id).or_default().push((id, scope.clone(), name.clone()));
            }
            Ok(())
        })?;
        for MachineRestrictions { namespace, name, ids, banned_until } in listed {
            let existing =
                view::machine_named(&self.draft, namespace, name)?.map(|machine| machine.id);
            let stored = revoked_machine(&self.draft, namespace, name)?;
            let mut revoked = stored.unwrap_or_else(|| RevokedMachine::new(namespace, name));
            for id in ids.iter().filter(|id| Some(**id) != existing) {
                revoked.add_policies(mentions.remove(id).unwrap_or_default());
            }
            if existing.is_none() {
                revoked.banned_until = revoked.banned_until.max(*banned_until);
            }
            if !revoked.policies.is_empty() || revoked.banned_until.is_some() {
                self.draft.put(at::revoked_machine(namespace, name), &revoked);
            }
        }
        Ok(())
    }

    pub(super) fn inherit_ban(&mut self, machine: &Machine) -> Result<(), ApplyError> {
        let revoked = revoked_machine(&self.draft, &machine.namespace, &machine.name)?;
        let end = revoked.and_then(|revoked| revoked.banned_until);
        if let Some(not_before) = end.filter(|end| is_ban(*end, self.now)) {
            let account = Account { revision: self.revision, not_before };
            self.draft.put(at::account(&Principal::Machine(machine.id)), &account);
        }
        Ok(())
    }
}
