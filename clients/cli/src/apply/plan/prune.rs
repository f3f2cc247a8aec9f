//! Decides which undeclared objects `--prune` removes.

use std::collections::BTreeSet;

use serde_json::Value;
use wire::Caller;

use super::{Change, Plan, PlanInput, Step, StepAction};
use crate::apply::cedar::{self, Statement};
use crate::apply::fields;
use crate::apply::kind::{Kind, ObjectId};
use crate::apply::references;
use crate::apply::state::StoredObject;

const OWN_ACCESS: &str = "it may be your own access";
const OTHER_CREDENTIAL: &str = "it belongs to a credential that files cannot declare";

pub(super) fn add_steps<'a>(
    input: PlanInput<'a>,
    declared: &BTreeSet<ObjectId>,
    plan: &mut Plan<'a>,
) {
    let mentioned = input.configuration.mentioned();
    // Keys and namespaces are not listed, because a cluster can have any number that programs have created.
    let is_listed = |kind| !matches!(kind, Kind::Settings | Kind::Namespace | Kind::Key);
    for collection in
        input.configuration.claimed_collections().iter().filter(|claim| is_listed(claim.kind))
    {
        for (id, stored) in
            input.state.in_collection(collection).filter(|(id, _)| !declared.contains(id))
        {
            // Every token has bindings, so a note about each would hide the others.
            if id.kind() == Kind::Binding && stored.text("subject").starts_with("token:") {
                continue;
            }
            if let Some(reason) = reason_to_keep(input, &mentioned, id, stored) {
                plan.notes.push(format!("{id} is not in the files, but is kept: {reason}"));
                continue;
            }
            let removal = |(path, old): (&String, &Value)| Change {
                path: path.clone(),
                old: old.clone(),
                new: Value::Null,
            };
            plan.steps.push(Step::new(
                id.clone(),
                StepAction::Delete,
                stored.fields.iter().map(removal).collect(),
                None,
            ));
        }
    }
}

fn reason_to_keep(
    input: PlanInput<'_>,
    mentioned: &BTreeSet<ObjectId>,
    id: &ObjectId,
    stored: &StoredObject,
) -> Option<&'static str> {
    let caller = input.caller;
    let has_credential = |principal: &str| input.state.credential_holders.contains(principal);
    let reason = match id.kind() {
        Kind::Settings
        | Kind::Namespace
        | Kind::Key
        | Kind::Ca
        | Kind::Sink
        | Kind::ApprovalRule => "`apply` never removes this kind",
        _ if mentioned.contains(id) => "the files refer to it",
        Kind::Machine if stored.text("principal") == caller.principal => OWN_ACCESS,
        Kind::Machine
            if has_credential(stored.text("principal")) || id.name.starts_with("acme-") =>
        {
            OTHER_CREDENTIAL
        }
        Kind::Issuer if issuer_of(&caller.principal) == Some(&id.name) => OWN_ACCESS,
        Kind::Issuer
            if input
                .configuration
                .declarations
                .values()
                .any(|declared| names_issuer(&fields::nest(&declared.fields), &id.name)) =>
        {
            "the files refer to it"
        }
        Kind::Binding if caller.bindings.iter().any(|own| own.id == stored.text("id")) => {
            OWN_ACCESS
        }
        Kind::Binding => {
            let subject = stored.text("subject");
            let machines = references::named_objects(&id.collection, &stored.fields);
            let is_declared = machines
                .iter()
                .any(|machine| input.configuration.declarations.contains_key(machine));
            // A machine without a name is in a namespace that the caller may not read.
            let is_foreign = subject.starts_with("machine:") && machines.is_empty();
            if is_foreign {
                return Some("you may not read its machine");
            }
            (has_credential(subject) && !is_declared).then_some(OTHER_CREDENTIAL)?
        }
        Kind::Policy if id.name.starts_with(model_types::AWS_POLICY_PREFIX) => {
            "it is part of an AWS key policy"
        }
        Kind::Policy => {
            let statements = cedar::statements(stored.text("text"));
            if statements.iter().any(Statement::is_forbid) {
                return Some("`apply` never removes a `forbid` policy");
            }
            let permits_anyone = !statements.iter().all(Statement::names_principal);
            (permits_anyone || names_caller(caller, stored.text("text"))).then_some(OWN_ACCESS)?
        }
        Kind::Profile => fields::strings(&stored.response["requesters"])
            .any(|requester| names_caller(caller, requester))
            .then_some(OWN_ACCESS)?,
        Kind::Machine | Kind::Issuer | Kind::Alias => return None,
    };
    Some(reason)
}

/// Whether a subject or a policy names the caller or one of the caller's groups.
pub(in crate::apply) fn names_caller(caller: &Caller, text: &str) -> bool {
    let mut own = std::iter::once(&caller.principal).chain(&caller.groups);
    // These escapes can spell any id.
    if [r"\u{", r"\x", r"\'"].iter().any(|escape| text.contains(escape)) {
        return true;
    }
    own.any(|subject| {
        let id = without_kind(subject);
        // A policy escapes these characters, which occur in ids such as `corp/CORP\admins`.
        let escaped = id.replace('\\', r"\\").replace('"', "\\\"");
        text.contains(&format!("\"{escaped}\""))
            || text.split('"').any(|part| without_kind(part) == id)
    })
}

/// The part that a subject, such as `user:corp/ann`, shares with its id in a policy.
fn without_kind(subject: &str) -> &str {
    let kinds = ["token:", "user:", "service:", "group:", "machine:", "machine/"];
    kinds.iter().find_map(|kind| subject.strip_prefix(kind)).unwrap_or(subject)
}

pub(super) fn issuer_of(subject: &str) -> Option<&str> {
    let name =
        ["user:", "service:", "group:"].iter().find_map(|kind| subject.strip_prefix(kind))?;
    Some(name.split_once('/')?.0)
}

/// Whether any text in `value` names the issuer, in a subject or in a policy.
pub(in crate::apply) fn names_issuer(value: &Value, issuer: &str) -> bool {
    match value {
        Value::String(text) => {
            issuer_of(text) == Some(issuer)
                || text.starts_with(&format!("{issuer}/"))
                || [format!("\"{issuer}/"), format!("\"{issuer}\"")]
                    .iter()
                    .any(|literal| text.contains(literal))
        }
        Value::Array(items) => items.iter().any(|item| names_issuer(item, issuer)),
        Value::Object(members) => members.values().any(|member| names_issuer(member, issuer)),
        Value::Null | Value::Bool(_) | Value::Number(_) => false,
    }
}
