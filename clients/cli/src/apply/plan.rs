//! Compares the files with the cluster, and decides which changes to make and in which order. It performs no I/O.

mod diff;
mod order;
mod prune;
mod quotas;

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use wire::{Caller, Time};

pub(super) use self::diff::differences;
pub(super) use self::prune::{
    OTHER_CREDENTIAL, OWN_ACCESS, REFERRED_TO, Undeclared, unmanaged_access,
};
use super::configuration::Configuration;
use super::declaration::{Declaration, binding_name};
use super::fields::{self, Fields};
use super::id::ObjectId;
use super::kinds::Kind;
use super::resource::Rule;
use super::state::{ClusterState, StoredObject};
use super::validate::{self, FieldError};

#[derive(Default)]
pub(super) struct Plan<'a> {
    pub(super) steps: Vec<Step<'a>>,
    /// What the user should know, although it changes nothing.
    pub(super) notes: Vec<String>,
    /// The access that the files do not give, and that no step removes.
    pub(super) drift: Vec<String>,
}

/// One request that changes the cluster.
#[derive(Clone)]
pub(super) struct Step<'a> {
    pub(super) id: ObjectId,
    pub(super) action: StepAction,
    pub(super) changes: Vec<Change>,
    /// `None` for an object that is pruned.
    pub(super) declaration: Option<&'a Declaration>,
    /// The approval rules that cover the step, once `approvals::mark` has looked them up.
    pub(super) approval_rules: Vec<String>,
    phase: order::Phase,
}

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum StepAction {
    Create,
    Update,
    Delete,
}

/// A change to one field. Null stands for an absent field.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Change {
    pub(super) path: String,
    pub(super) old: Value,
    pub(super) new: Value,
}

/// How one declared object differs from the cluster's. Its kind can correct the changes, and add notes.
pub(super) struct Difference<'a, 'b> {
    pub(super) input: PlanInput<'a>,
    pub(super) id: &'b ObjectId,
    pub(super) wanted: &'b Fields,
    /// `None` for a new object.
    pub(super) stored: Option<&'a StoredObject>,
    pub(super) changes: Vec<Change>,
    /// The notes for the plan, which prints each after the object's name.
    pub(super) notes: Vec<String>,
}

/// Everything that a plan depends on.
#[derive(Clone, Copy)]
pub(super) struct PlanInput<'a> {
    pub(super) configuration: &'a Configuration,
    pub(super) state: &'a ClusterState,
    pub(super) caller: &'a Caller,
    pub(super) now: Time,
    pub(super) prune: bool,
    pub(super) resend_secrets: bool,
}

/// Returns the plan, or every change that is impossible or that `apply` must not make.
pub(super) fn make(input: PlanInput<'_>) -> Result<Plan<'_>, Vec<String>> {
    let mut plan = Plan::default();
    let mut problems = Vec::new();
    let mut declared = BTreeSet::new();
    for declaration in input.configuration.declarations.values() {
        let mut wanted = declaration.fields.clone();
        let mut id = declaration.id.clone();
        input.state.directory.name_declared(&id.collection, &mut wanted);
        if id.kind() == Kind::Binding {
            id.name = binding_name(&wanted);
        }
        let planned = if declared.insert(id.clone()) {
            plan_object(input, id, declaration, &wanted, &mut plan)
        } else {
            Err(FieldError::entry("duplicate of an entry that gives the machine by its id"))
        };
        problems.extend(planned.err().map(|error| declaration.problem(&error.path, error.message)));
    }
    if input.prune {
        prune::add_steps(input, &declared, &mut plan);
    }
    problems.extend(plan.steps.iter().filter_map(|step| check_not_frozen(input.state, step).err()));
    problems.append(&mut quotas::check(input, &plan.steps));
    if !problems.is_empty() {
        return Err(problems);
    }
    order::arrange(input, &mut plan);
    Ok(plan)
}

impl PlanInput<'_> {
    pub(super) fn declares(&self, id: &ObjectId) -> bool {
        self.configuration.declarations.contains_key(id)
    }

    pub(super) fn check_exists(&self, id: &ObjectId) -> Result<(), FieldError> {
        let exists = self.state.objects.contains_key(id)
            || self.declares(id)
            || id.owning_ca().is_some_and(|ca| self.declares(&ca));
        let missing =
            || FieldError::entry(format_args!("{id} is neither in the cluster nor in the files"));
        exists.then_some(()).ok_or_else(missing)
    }
}

impl Change {
    fn removal(path: &str, old: &Value) -> Self {
        Self { path: path.to_owned(), old: old.clone(), new: Value::Null }
    }

    /// Whether a deadline or limit is set for the first time, or lowered.
    pub(super) fn is_earlier(&self) -> bool {
        let bound = |value| fields::quantity(value).unwrap_or(u64::MAX);
        bound(&self.new) < bound(&self.old)
    }
}

impl Plan<'_> {
    /// Whether a user who confirmed this plan has also confirmed `other`.
    pub(super) fn includes(&self, other: &Plan<'_>) -> bool {
        let mut confirmed = BTreeMap::<_, Vec<_>>::new();
        for step in &self.steps {
            confirmed.entry(&step.id).or_default().push(step);
        }
        other.steps.iter().all(|step| {
            let Some(steps) = confirmed.get(&step.id) else { return false };
            let is_confirmed = |change: &Change| {
                let mut same_field = steps.iter().filter_map(|step| step.change(&change.path));
                same_field.any(|confirmed| confirmed.new == change.new)
            };
            match step.action {
                StepAction::Delete => steps.iter().any(|step| step.action == StepAction::Delete),
                StepAction::Create | StepAction::Update => step.changes.iter().all(is_confirmed),
            }
        })
    }
}

impl<'a> Step<'a> {
    fn new(
        id: ObjectId,
        action: StepAction,
        changes: Vec<Change>,
        declaration: Option<&'a Declaration>,
    ) -> Self {
        Self {
            id,
            action,
            changes,
            declaration,
            approval_rules: Vec::new(),
            phase: order::Phase::Prepare,
        }
    }

    pub(super) fn change(&self, path: &str) -> Option<&Change> {
        self.changes.iter().find(|change| change.path == path)
    }

    /// The changed fields with their new values.
    pub(super) fn new_fields(&self) -> Fields {
        self.changes.iter().map(|change| (change.path.clone(), change.new.clone())).collect()
    }

    /// Describes a problem with the step, with the file and line of the field if there is one.
    pub(super) fn problem(&self, path: &str, message: impl std::fmt::Display) -> String {
        match self.declaration {
            Some(declaration) => declaration.problem(path, message),
            None => format!("{}: {message}", self.id),
        }
    }
}

fn plan_object<'a>(
    input: PlanInput<'a>,
    id: ObjectId,
    declaration: &'a Declaration,
    wanted: &Fields,
    plan: &mut Plan<'a>,
) -> Result<(), FieldError> {
    declaration.dependencies().iter().try_for_each(|needed| input.check_exists(needed))?;
    let kind = id.kind();
    let stored = input.state.objects.get(&id);
    let changes = match stored {
        Some(stored) => update(input, declaration, wanted, stored)?,
        None => {
            let given = wanted.iter().filter(|(_, value)| !value.is_null());
            let addition = |(path, new): (&String, &Value)| Change {
                path: path.clone(),
                old: Value::Null,
                new: new.clone(),
            };
            given.map(addition).collect()
        }
    };
    let mut difference = Difference { input, id: &id, wanted, stored, changes, notes: Vec::new() };
    (kind.resource().check)(&mut difference)?;
    let Difference { changes, notes, .. } = difference;
    plan.notes.extend(notes.iter().map(|note| format!("{id} {note}")));
    if let Some(stored) = stored {
        // A machine's only warning is that a `forbid` still names the revoked machine that it replaces.
        let warnings = if kind == Kind::Machine { &mut plan.drift } else { &mut plan.notes };
        warnings.extend(stored.warnings().map(|warning| format!("{id}: {warning}")));
        if input.prune && !input.configuration.accepts(&id, stored) {
            let unmanaged = unmanaged_access(kind, wanted, stored).into_iter();
            plan.drift.extend(unmanaged.map(|field| {
                format!("{id} has {field}, which the files omit{}", stored.acceptance_hint(&id))
            }));
        }
    } else {
        validate::check_required(kind.resource(), wanted)?;
    }
    let has_secrets = !declaration.secrets.is_empty();
    if stored.is_none() || !changes.is_empty() || (input.resend_secrets && has_secrets) {
        for (path, secret) in &declaration.secrets {
            secret.as_ref().map_err(|reason| FieldError::new(path, reason))?;
        }
        let action = if stored.is_some() { StepAction::Update } else { StepAction::Create };
        plan.steps.push(Step::new(id, action, changes, Some(declaration)));
    } else if has_secrets {
        plan.notes.push(format!(
            "the secrets of {id} cannot be compared: send changed ones with --resend-secrets"
        ));
    }
    Ok(())
}

fn update(
    input: PlanInput<'_>,
    declaration: &Declaration,
    wanted: &Fields,
    stored: &StoredObject,
) -> Result<Vec<Change>, FieldError> {
    let kind = declaration.id.kind();
    let mut changes = differences(kind, wanted, &stored.fields);
    if input.prune && declaration.source.has("labels") {
        let labels = stored.fields.iter().filter(|(path, _)| fields::top_level(path) == "labels");
        let extra = labels.filter(|(path, _)| !wanted.contains_key(*path));
        changes.extend(extra.map(|(path, old)| Change::removal(path, old)));
    }
    let is_immutable = |change: &&Change| kind.resource().has(&change.path, Rule::Immutable);
    if let Some(Change { path, old, .. }) = changes.iter().find(is_immutable) {
        let old = if old.is_null() { "not set".to_owned() } else { old.to_string() };
        let message = format!(
            "`{path}` is {old} and cannot be changed, and `apply` never replaces a {kind}: use another name"
        );
        return Err(FieldError { path: path.clone(), message });
    }
    Ok(changes)
}

fn check_not_frozen(state: &ClusterState, step: &Step<'_>) -> Result<(), String> {
    let namespace = step.id.affected_namespace().and_then(|name| state.namespace(name));
    if namespace.is_some_and(|namespace| namespace.text("state") == "frozen")
        && step.action != StepAction::Delete
    {
        return Err(step.problem("", "the namespace is frozen, and `apply` never thaws one"));
    }
    Ok(())
}
