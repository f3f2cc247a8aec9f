//! `[[ca]]`

use std::collections::BTreeMap;

use crypto::x509::Subject;

use super::key;
use super::prelude::*;
use crate::apply::declaration::Declaration;

pub(super) const RESOURCE: Resource = Resource {
    section: "ca",
    route: "cas",
    list_member: "cas",
    rights: &[Right::CreateKey],
    quota: Some("keys"),
    fields: &[
        Field("subject", Text, &[Required, Immutable, Compared(has_same_subject)]),
        Field("algorithm", Text, &[Immutable]),
        Field("ttl", Duration, &[WriteOnly]),
        Field("parent", Text, &[Immutable, NameOf(Kind::Ca)]),
        Field("external", Flag, &[Immutable]),
    ],
    parse: parse_as::<wire::CreateCa>,
    check,
    export: |ca| {
        check_exportable(ca.state, ca.id)?;
        ca.omissions
            .push("its certificates and their lifetime; another cluster creates a new CA".into());
        Ok(())
    },
    ..Resource::DEFAULT
};

fn has_same_subject(wanted: &Fields, stored: &Fields) -> bool {
    let [wanted, stored] = [wanted, stored].map(|fields| {
        let text = fields::text(fields, "subject");
        Subject::parse(text, &[]).map_or_else(|_| text.to_owned(), |subject| subject.text())
    });
    wanted == stored
}

fn check(ca: &mut Difference<'_, '_>) -> Result<(), FieldError> {
    ca.notes.extend(key::check_state(ca.input.state.objects.get(&ca.id.ca_key()))?);
    let Some(parent) = fields::get(ca.wanted, "parent").as_str().filter(|_| ca.stored.is_none())
    else {
        return Ok(());
    };
    if !ca.input.configuration.ca_depths.contains_key(ca.id) {
        return Err(FieldError::new("parent", "the parents must not form a cycle"));
    }
    check_has_certificate(ca.input, &ca.id.collection.clone().object(parent))
}

pub(super) fn check_has_certificate(input: PlanInput<'_>, ca: &ObjectId) -> Result<(), FieldError> {
    let declared = input.configuration.declarations.get(ca);
    let is_waiting = match input.state.objects.get(ca) {
        Some(stored) => stored.text("state") == "awaiting_certificate",
        None => declared.is_some_and(|declared| fields::get(&declared.fields, "external") == true),
    };
    if is_waiting {
        let message = format!("{ca} must get its certificate first: add this entry afterwards");
        return Err(FieldError::entry(message));
    }
    Ok(())
}

/// Counts the declared ancestors of each declared CA. The walk starts at the CAs without a declared parent, so it
/// never reaches a CA that is in a cycle or below one.
pub(in crate::apply) fn depths(
    declarations: &BTreeMap<ObjectId, Declaration>,
) -> BTreeMap<ObjectId, usize> {
    let mut children = BTreeMap::<_, Vec<_>>::new();
    for (id, ca) in declarations.iter().filter(|(id, _)| id.kind() == Kind::Ca) {
        let parent = ca.dependencies().pop().filter(|parent| declarations.contains_key(parent));
        children.entry(parent).or_default().push(id.clone());
    }
    let mut depths = BTreeMap::new();
    let mut open = vec![(None, 0)];
    while let Some((parent, depth)) = open.pop() {
        for child in children.remove(&parent).unwrap_or_default() {
            depths.insert(child.clone(), depth);
            open.push((Some(child), depth + 1));
        }
    }
    depths
}

/// Fails unless `apply` can create every CA above this one.
pub(super) fn check_exportable(state: &ClusterState, ca: &ObjectId) -> Result<(), &'static str> {
    let mut current = ca.clone();
    for _ in 0..state.objects.len() {
        let Some(stored) = state.objects.get(&current) else { break };
        let key = state.objects.get(&current.ca_key());
        let is_lost = key.is_some_and(|key| key.text("origin") == "linked" || key::is_ending(key));
        if current != *ca && (stored.response["external"] == true || is_lost) {
            break;
        }
        let Some(parent) = stored.response["parent"].as_str() else { return Ok(()) };
        parent.clone_into(&mut current.name);
    }
    Err("a CA above it is external, linked or destroyed")
}
