//! The rules that keep a plan from destroying, disabling or replacing a key or CA.

use serde_json::{Value, json};
use wire::Time;

use super::{Change, PlanInput, Step, StepAction};
use crate::apply::fields::{self, Fields};
use crate::apply::kind::{Collection, Kind, ObjectId};
use crate::apply::state::StoredObject;
use crate::apply::validate::FieldError;

/// The fields that make a key unusable sooner if they are set or lowered.
const DEADLINES: [&str; 6] = [
    "expires_at",
    "material_expires_at",
    "deactivate_at",
    "rotation.retire_after",
    "limits.uses",
    "limits.bytes",
];
const MINIMUM_VERSIONS: [&str; 2] = ["decrypt_from", "protect_from"];

/// Rejects a destroyed key. Returns a note about a key that cannot be used.
pub(super) fn check_state(key: Option<&StoredObject>) -> Result<Option<String>, &'static str> {
    match key.map_or("enabled", |key| key.text("state")) {
        "destroyed" => Err(
            "this name belongs to a destroyed key, and a new key could not read its data: remove the entry, or use another name",
        ),
        "destruction_scheduled" => Err(
            "the key's destruction is scheduled: remove the entry, or run `key cancel-destruction`",
        ),
        "enabled" | "pre_active" => Ok(None),
        state => Ok(Some(format!("is {state}, which `apply` does not change"))),
    }
}

/// The `activate_at` of a key that `apply` keeps inactive until its access rules are in place. It is the latest
/// possible time, which also tells a later run that it must activate the key.
pub(super) fn placeholder_activation(fields: &Fields) -> Value {
    let ends =
        ["deactivate_at", "expires_at"].map(|path| fields::quantity(fields::get(fields, path)));
    json!(Time(ends.into_iter().flatten().min().unwrap_or(Time::MAX.0).saturating_sub(1)))
}

/// Whether an interrupted run has left this key inactive.
pub(in crate::apply) fn is_unfinished(key: &StoredObject) -> bool {
    key.text("state") == "pre_active"
        && *fields::get(&key.fields, "activate_at") == placeholder_activation(&key.fields)
}

/// Checks the changes to an existing key, and completes an interrupted creation.
pub(super) fn check_update(
    stored: &StoredObject,
    wanted: &Fields,
    changes: &mut Vec<Change>,
    now: Time,
) -> Result<(), FieldError> {
    let activation = fields::get(&stored.fields, "activate_at");
    let is_pre_active = stored.text("state") == "pre_active";
    let is_unfinished = is_unfinished(stored);
    if is_unfinished && !wanted.contains_key("activate_at") {
        changes.push(Change {
            path: "activate_at".into(),
            old: activation.clone(),
            new: Value::Null,
        });
    }
    let is_past = |change: &Change| fields::quantity(&change.new).is_some_and(|time| time <= now.0);
    changes.retain(|change| change.path != "activate_at" || is_pre_active || !is_past(change));
    let remains = |path: &str| {
        let changed = changes.iter().find(|change| change.path == path);
        !changed.map_or(fields::get(&stored.fields, path), |change| &change.new).is_null()
    };
    let expires = remains("expires_at") || remains("material_expires_at");
    let retires = remains("rotation.retire_after");
    for change in &*changes {
        let path = change.path.as_str();
        let effect = match path {
            _ if DEADLINES.contains(&path) && is_earlier(change) => {
                "would make the key unusable sooner"
            }
            _ if MINIMUM_VERSIONS.contains(&path) && is_earlier(change) => {
                "would enable versions that were revoked"
            }
            _ if MINIMUM_VERSIONS.contains(&path) => "would disable versions",
            "rotation.period" if retires && is_earlier(change) => {
                "would retire the primary version sooner"
            }
            "deletion_protection" if change.new == false && expires => {
                "would let the key's expiry destroy it"
            }
            "policy_only" if change.new == true && !is_unfinished => {
                "would disable the key for every role"
            }
            _ => continue,
        };
        let advice =
            "which `apply` never does: correct the file, or make the change with `key update`";
        return Err(FieldError::new(path, format_args!("the change {effect}, {advice}")));
    }
    Ok(())
}

/// Whether a deadline or limit is set for the first time, or lowered.
pub(super) fn is_earlier(change: &Change) -> bool {
    let bound = |value| fields::quantity(value).unwrap_or(u64::MAX);
    bound(&change.new) < bound(&change.old)
}

/// Rejects what a dry run cannot, because it depends on a key or CA that does not exist yet.
pub(super) fn check_new(input: PlanInput<'_>, step: &Step<'_>) -> Result<(), FieldError> {
    if step.action != StepAction::Create {
        return Ok(());
    }
    if let Some(path) =
        MINIMUM_VERSIONS.iter().find(|path| step.change(path).is_some_and(|change| change.new != 1))
    {
        return Err(FieldError::new(path, "must be 1 for a new key"));
    }
    if step.change("origin").is_some_and(|change| change.new == "linked") {
        let message = "`apply` cannot link a key: run `key link` or `ca create --token` first, then apply again";
        return Err(FieldError::new("origin", message));
    }
    if step.change("material_expires_at").is_some() {
        return Err(FieldError::new("material_expires_at", "a new key has no imported material"));
    }
    let date = |path: &str| fields::quantity(&step.change(path)?.new);
    let ends_first = |path: &&str| date(path).is_some_and(|end| Some(end) <= date("activate_at"));
    if let Some(path) = ["deactivate_at", "expires_at"].into_iter().find(ends_first) {
        return Err(FieldError::new(path, "must be after `activate_at`"));
    }
    let is_declared = |id: &ObjectId| input.configuration.declarations.contains_key(id);
    if step.id.owning_ca().is_some_and(|ca| is_declared(&ca))
        && let Some(path) = ["expires_at", "activate_at", "rotation.period"]
            .iter()
            .find(|path| step.change(path).is_some())
    {
        return Err(FieldError::new(path, "a CA's key cannot have this field"));
    }
    let key = Collection::new(Kind::Key, step.id.affected_namespace()).object(&step.id.name);
    if step.id.kind() == Kind::Alias && is_declared(&key) {
        return Err(FieldError::new("name", "must not be the name of a key"));
    }
    let has_subject = step
        .changes
        .iter()
        .any(|change| change.path.starts_with("subject.") && !fields::is_empty(&change.new));
    let issuer = match step.id.kind() {
        Kind::Ca => parent_ca(input, &step.id),
        kind => step.id.collection.parent_id().filter(|_| kind == Kind::Profile && has_subject),
    };
    if let Some(issuer) = issuer.filter(|issuer| awaits_certificate(input, issuer)) {
        return Err(FieldError::entry(format_args!(
            "{issuer} must get its certificate first: add this entry afterwards"
        )));
    }
    if step.id.kind() == Kind::Ca && ca_depth(input, &step.id).is_none() {
        return Err(FieldError::new("parent", "the parents must not form a cycle"));
    }
    Ok(())
}

/// Checks a key against the settings in the files, which a dry run does not see.
pub(super) fn check_settings(input: PlanInput<'_>, step: &Step<'_>) -> Result<(), FieldError> {
    let settings =
        input.configuration.declarations.get(&Collection::new(Kind::Settings, None).object(""));
    let Some(settings) = settings.filter(|_| step.id.kind() == Kind::Key) else { return Ok(()) };
    let conflict = step.changes.iter().find_map(|Change { path, new, .. }| {
        let setting = governing_setting(path, new)?;
        let value = fields::get(&settings.fields, setting);
        let is_too_short =
            fields::quantity(new).is_some_and(|period| Some(period) < fields::quantity(value));
        (is_too_short || *value == false || *value == "forbidden").then_some((path, setting))
    });
    conflict.map_or(Ok(()), |(path, setting)| {
        Err(FieldError::new(path, format_args!("the setting `{setting}` does not allow this")))
    })
}

/// The setting that decides whether a key's field may have this value.
pub(in crate::apply) fn governing_setting(path: &str, value: &Value) -> Option<&'static str> {
    match (path, value.as_str()?) {
        ("algorithm", "x-wing") => Some("draft_algorithms"),
        ("export", "plaintext") => Some("plaintext_export"),
        ("rotation.period", _) => Some("min_rotation_period"),
        _ => None,
    }
}

fn awaits_certificate(input: PlanInput<'_>, ca: &ObjectId) -> bool {
    match input.state.objects.get(ca) {
        Some(stored) => stored.text("state") == "awaiting_certificate",
        None => input
            .configuration
            .declarations
            .get(ca)
            .is_some_and(|declared| fields::get(&declared.fields, "external") == true),
    }
}

fn parent_ca(input: PlanInput<'_>, ca: &ObjectId) -> Option<ObjectId> {
    let name = fields::get(&input.configuration.declarations.get(ca)?.fields, "parent").as_str()?;
    Some(ca.collection.clone().object(name))
}

/// How many declared CAs are above this one, or `None` for a cycle.
pub(super) fn ca_depth(input: PlanInput<'_>, ca: &ObjectId) -> Option<usize> {
    let limit = input.configuration.declarations.len();
    let depth = std::iter::successors(parent_ca(input, ca), |ca| parent_ca(input, ca))
        .take(limit + 1)
        .count();
    (depth <= limit).then_some(depth)
}
