//! Compares the files with the cluster, and decides which changes to make and in which order. It performs no I/O.

mod diff;
mod keys;
mod order;
mod policies;
mod prune;
mod quotas;

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use wire::{Caller, Time};

pub(super) use self::diff::differences;
pub(super) use self::keys::{governing_setting, is_unfinished};
pub(super) use self::prune::{names_caller, names_issuer};
use super::configuration::Configuration;
use super::declaration::{Declaration, binding_name};
use super::fields::{self, Fields};
use super::kind::{Collection, Kind, ObjectId, includes};
use super::state::{ClusterState, StoredObject};
use super::validate::{self, FieldError};

#[derive(Default)]
pub(super) struct Plan<'a> {
    pub(super) steps: Vec<Step<'a>>,
    /// What the user should know, although it changes nothing.
    pub(super) notes: Vec<String>,
}

/// One request that changes the cluster.
#[derive(Clone)]
pub(super) struct Step<'a> {
    pub(super) id: ObjectId,
    pub(super) action: StepAction,
    pub(super) changes: Vec<Change>,
    /// `None` for an object that is pruned.
    pub(super) declaration: Option<&'a Declaration>,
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
            check_dependencies(input, declaration)
                .and_then(|()| plan_object(input, id, declaration, &wanted, &mut plan))
        } else {
            Err(declaration.problem("", "duplicate of an entry that gives the machine by its id"))
        };
        problems.extend(planned.err());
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
        Self { id, action, changes, declaration, phase: order::Phase::Prepare }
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
) -> Result<(), String> {
    let kind = id.kind();
    let stored = input.state.objects.get(&id);
    if matches!(kind, Kind::Key | Kind::Ca) {
        let key = if kind == Kind::Ca { id.ca_key() } else { id.clone() };
        let note = keys::check_state(input.state.objects.get(&key))
            .map_err(|reason| declaration.problem("", reason))?;
        plan.notes.extend(note.map(|note| format!("{id} {note}")));
    }
    let step = match stored {
        Some(stored) => {
            let changes = update(input, declaration, wanted, stored)?;
            Step::new(id, StepAction::Update, changes, Some(declaration))
        }
        None => {
            let invalid = |error: FieldError| declaration.problem(&error.path, error.message);
            validate::check_required(kind, wanted).map_err(invalid)?;
            let given = wanted.iter().filter(|(_, value)| !value.is_null());
            let changes = given.map(|(path, value)| Change {
                path: path.clone(),
                old: Value::Null,
                new: value.clone(),
            });
            Step::new(id, StepAction::Create, changes.collect(), Some(declaration))
        }
    };
    if stored.is_some_and(|stored| has_hidden_url(&stored.fields)) {
        plan.notes.push(format!(
            "the path and query of the URL of {} were not compared: that needs the role operator",
            step.id
        ));
    }
    let is_changed = stored.is_none() || !step.changes.is_empty();
    if is_changed || (input.resend_secrets && !declaration.secrets.is_empty()) {
        for (path, secret) in &declaration.secrets {
            secret.as_ref().map_err(|reason| declaration.problem(path, reason))?;
        }
        keys::check_new(input, &step)
            .and_then(|()| keys::check_settings(input, &step))
            .map_err(|error| declaration.problem(&error.path, error.message))?;
        plan.steps.push(step);
    } else if !declaration.secrets.is_empty() {
        plan.notes.push(format!(
            "the secrets of {} cannot be compared: send changed ones with --resend-secrets",
            step.id
        ));
    }
    Ok(())
}

/// Whether the cluster gave neither a sink's whole URL nor its digest.
fn has_hidden_url(stored: &Fields) -> bool {
    let url = stored.get("options.url").and_then(Value::as_str);
    url.is_some_and(wire::is_redacted_url) && !stored.contains_key("url_sha256")
}

fn update(
    input: PlanInput<'_>,
    declaration: &Declaration,
    wanted: &Fields,
    stored: &StoredObject,
) -> Result<Vec<Change>, String> {
    let kind = declaration.id.kind();
    let mut changes = differences(kind, wanted, &stored.fields);
    if input.prune && declaration.source.has("labels") {
        let extra = stored
            .fields
            .iter()
            .filter(|(path, _)| fields::top_level(path) == "labels" && !wanted.contains_key(*path));
        changes.extend(extra.map(|(path, old)| Change {
            path: path.clone(),
            old: old.clone(),
            new: Value::Null,
        }));
    }
    if let Some(Change { path, old, .. }) =
        changes.iter().find(|change| includes(kind.schema().immutable, &change.path))
    {
        let old = if old.is_null() { "not set".to_owned() } else { old.to_string() };
        let message = format!(
            "`{path}` is {old} and cannot be changed, and `apply` never replaces a {kind}: use another name"
        );
        return Err(declaration.problem(path, message));
    }
    let checked = match kind {
        Kind::Key => keys::check_update(stored, wanted, &mut changes, input.now),
        // Storing an issuer ends its suspension.
        Kind::Issuer
            if !changes.is_empty()
                && input.state.suspended_issuers.contains(&declaration.id.name) =>
        {
            Err(FieldError::entry(
                "a restore has suspended it, and a change would end that: run `credential resume` first",
            ))
        }
        Kind::Policy => policies::check_update(&changes),
        Kind::Settings
        | Kind::Namespace
        | Kind::Machine
        | Kind::Sink
        | Kind::Issuer
        | Kind::Ca
        | Kind::Alias
        | Kind::Binding
        | Kind::Profile
        | Kind::ApprovalRule => Ok(()),
    };
    checked.map(|()| changes).map_err(|error| declaration.problem(&error.path, error.message))
}

fn check_dependencies(input: PlanInput<'_>, declaration: &Declaration) -> Result<(), String> {
    let is_declared = |id: &ObjectId| input.configuration.declarations.contains_key(id);
    let exists = |id: &ObjectId| {
        input.state.objects.contains_key(id)
            || is_declared(id)
            || id.owning_ca().is_some_and(|ca| is_declared(&ca))
    };
    // A dry run checks the issuers of a binding, but cannot check those of a new CA's profile.
    let issuers = Collection::new(Kind::Issuer, None);
    let requesters = fields::strings(fields::get(&declaration.fields, "requesters"));
    let named =
        requesters.filter_map(prune::issuer_of).filter(|_| !input.state.hidden.contains(&issuers));
    let named = named.map(|name| issuers.clone().object(name));
    match declaration.dependencies().into_iter().chain(named).find(|id| !exists(id)) {
        Some(missing) => Err(declaration
            .problem("", format_args!("{missing} is neither in the cluster nor in the files"))),
        None => Ok(()),
    }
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
