//! Decides which undeclared objects `--prune` removes, and which of the others are drift.

use std::collections::BTreeSet;

use serde_json::Value;
use wire::Span;

use super::{Change, Plan, PlanInput, Step, StepAction};
use crate::apply::configuration::Configuration;
use crate::apply::fields::{self, Fields};
use crate::apply::id::ObjectId;
use crate::apply::kinds::Kind;
use crate::apply::resource::Rule;
use crate::apply::state::StoredObject;

pub(in crate::apply) const OWN_ACCESS: &str = "it may be your own access";
pub(in crate::apply) const OTHER_CREDENTIAL: &str =
    "it belongs to a credential that files cannot declare";
/// A machine or issuer that is kept for this reason is not drift, because the files give it its access.
pub(in crate::apply) const REFERRED_TO: &str = "the files refer to it";

/// An object that pruning covers, and that the files lack.
#[derive(Clone, Copy)]
pub(in crate::apply) struct Undeclared<'a> {
    pub(in crate::apply) input: PlanInput<'a>,
    /// The objects that the files declare or refer to.
    pub(in crate::apply) mentioned: &'a BTreeSet<ObjectId>,
    pub(in crate::apply) id: &'a ObjectId,
    pub(in crate::apply) stored: &'a StoredObject,
}

pub(super) fn add_steps<'a>(
    input: PlanInput<'a>,
    declared: &BTreeSet<ObjectId>,
    plan: &mut Plan<'a>,
) {
    let mentioned = &input.configuration.mentioned();
    // Keys and namespaces are not listed, because a cluster can have any number that programs have created.
    let is_listed = |kind| !matches!(kind, Kind::Settings | Kind::Namespace | Kind::Key);
    let collections = input.configuration.claimed_collections();
    let covered = collections.iter().filter(|collection| is_listed(collection.kind));
    for (id, stored) in covered.flat_map(|collection| input.state.in_collection(collection)) {
        if declared.contains(id) {
            continue;
        }
        let reason = if input.configuration.accepts(id, stored) {
            Some("the files accept it")
        } else {
            (id.kind().resource().reason_to_keep)(Undeclared { input, mentioned, id, stored })
        };
        match reason {
            Some(reason) => plan.report_kept(input.configuration, id, stored, reason),
            None => {
                let changes = stored.fields.iter().map(|(path, old)| Change::removal(path, old));
                plan.steps.push(Step::new(id.clone(), StepAction::Delete, changes.collect(), None));
            }
        }
    }
}

impl Plan<'_> {
    /// Reports an undeclared object that pruning keeps. It is drift if it gives access that the files neither give
    /// nor accept.
    pub(in crate::apply) fn report_kept(
        &mut self,
        configuration: &Configuration,
        id: &ObjectId,
        stored: &StoredObject,
        reason: &str,
    ) {
        let kept = format!("{id} is not in the files, but is kept: {reason}");
        let is_intended = reason == REFERRED_TO || configuration.accepts(id, stored);
        if !is_intended && (id.kind().resource().gives_access)(stored) {
            self.drift.push(kept + &stored.acceptance_hint(id));
        } else {
            self.notes.push(kept);
        }
    }
}

/// The stored fields that give access although `wanted` does not manage them.
pub(in crate::apply) fn unmanaged_access(
    kind: Kind,
    wanted: &Fields,
    stored: &StoredObject,
) -> Vec<String> {
    let resource = kind.resource();
    let unmanaged = stored.fields.iter().filter(|(path, value)| {
        let default = resource.rules(path).find_map(|rule| match rule {
            Rule::DefaultsTo(text) => Some(text),
            _ => None,
        });
        let is_default = default.map_or(fields::is_empty(value), |text| is_value(value, text));
        resource.has(path, Rule::Access) && !is_default && !wanted.contains_key(*path)
    });
    let unmanaged = unmanaged.filter(|_| kind != Kind::Policy || (resource.gives_access)(stored));
    unmanaged.map(|(path, value)| format!("`{path}` = {value}")).collect()
}

/// Whether `text` is a way to write this text, duration or flag.
fn is_value(value: &Value, text: &str) -> bool {
    let own = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    own == text || text.parse::<Span>().is_ok_and(|span| own.parse::<Span>() == Ok(span))
}
