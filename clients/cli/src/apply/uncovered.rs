//! Reports the access that pruning does not compare with the files, so that a check does not overlook it silently.

use std::collections::{BTreeMap, BTreeSet};

use client::Client;
use futures_util::{StreamExt, stream};
use serde_json::Value;
use wire::Code;

use super::configuration::Configuration;
use super::fields;
use super::id::{Collection, ObjectId};
use super::kinds::Kind;
use super::plan::{Plan, PlanInput};
use super::read::{self, CONCURRENT_REQUESTS};
use super::state::ClusterState;
use crate::CliError;
use crate::display::output::count;

const NAMESPACES_NAMED_MAX: usize = 20;

/// Reports the policies and profiles of the keys and CAs that the files lack, in the namespaces where pruning covers
/// their kind. Pruning keeps them, but they give access like any other.
pub(super) async fn add_attached(
    client: &Client,
    input: PlanInput<'_>,
    plan: &mut Plan<'_>,
) -> Result<(), CliError> {
    let compared = input.configuration.claimed_collections();
    let mut others = ClusterState::default();
    read::permitted(client, &mut others, parents_to_read(input, &compared)).await?;
    read::attached(client, &mut others, &compared).await?;
    report_attached(input, &others, plan);
    Ok(())
}

/// The lists of keys and CAs that can have policies or profiles outside the `compared` collections.
pub(super) fn parents_to_read(
    input: PlanInput<'_>,
    compared: &BTreeSet<Collection>,
) -> BTreeSet<Collection> {
    let mut policies_compared = BTreeMap::<&str, u64>::new();
    for policies in compared.iter().filter(|collection| collection.kind == Kind::Policy) {
        if let Some(name) = policies.namespace.as_deref() {
            *policies_compared.entry(name).or_default() +=
                input.state.in_collection(policies).count() as u64;
        }
    }
    let parents = input.configuration.claims.iter().filter_map(|claim| {
        let name = claim.namespace.as_deref()?;
        let parent = claim.kind.resource().parent?;
        let has_no_others = match input.state.namespace(name) {
            // The plan creates this namespace.
            None => input.declares(&ObjectId::namespace(name)),
            // The namespace's count includes the policies of its keys, so the keys rarely have to be read.
            Some(namespace) => {
                let known = policies_compared.get(name).copied().unwrap_or_default();
                let total = namespace.response["counts"]["policies"].as_u64();
                claim.kind == Kind::Policy && total.is_some_and(|total| total <= known)
            }
        };
        (!has_no_others).then(|| Collection::new(parent, Some(name)))
    });
    parents.collect()
}

/// Reports the policies and profiles in `others`. A list that the caller may not read could hide drift, so it fails
/// the check too.
pub(super) fn report_attached(input: PlanInput<'_>, others: &ClusterState, plan: &mut Plan<'_>) {
    for hidden in &others.hidden {
        let name = hidden.home();
        let problem = if hidden.kind == Kind::Key && input.state.namespace(name).is_some() {
            format!("keys that the files lack have policies in {name}, which you may not compare")
        } else {
            unreadable(&hidden.path())
        };
        plan.drift.push(format!("{problem}: use the role `auditor`"));
    }
    for (id, stored) in &others.objects {
        let Some(parent) = id.collection.parent_id() else { continue };
        let reason = format!("the files lack its {}", parent.kind());
        plan.report_kept(input.configuration, id, stored, &reason);
    }
}

/// Describes the access that is never drift: kinds and scopes that pruning does not cover, and grants.
pub(super) async fn notes(
    client: &Client,
    configuration: &Configuration,
    state: &ClusterState,
) -> Result<Vec<String>, CliError> {
    let ids = configuration.declarations.keys();
    let namespaces: BTreeSet<_> = ids.filter_map(ObjectId::affected_namespace).collect();
    let is_covered = |collection: &Collection| configuration.claims.contains(collection);
    let mut notes = Vec::new();
    let mut wider = BTreeSet::new();
    let mut note_if_uncovered = |kind: Kind, name: &str| {
        if !is_covered(&Collection::new(kind, Some(name))) {
            notes.push(format!(
                "the files have no {kind} in {name}, so none was compared there: write `{kind} = []` at the top \
                 of the file that has its `[[namespace]]`"
            ));
        }
    };
    for kind in [Kind::Policy, Kind::Binding] {
        let cluster = Collection::new(kind, None);
        wider.extend((!namespaces.is_empty() && !is_covered(&cluster)).then_some(cluster));
        for name in &namespaces {
            note_if_uncovered(kind, name);
        }
    }
    for cas in configuration.claims.iter().filter(|claim| claim.kind == Kind::Ca) {
        note_if_uncovered(Kind::Profile, cas.home());
    }
    let all_namespaces = Collection::new(Kind::Namespace, None);
    let stored = state.in_collection(&all_namespaces).map(|(id, _)| id.name.as_str());
    let others: Vec<_> = stored.filter(|name| !namespaces.contains(name)).collect();
    if is_covered(&all_namespaces) && !others.is_empty() {
        let named = others[..others.len().min(NAMESPACES_NAMED_MAX)].join(", ");
        let rest = if others.len() > NAMESPACES_NAMED_MAX { ", ..." } else { "" };
        let total = count(others.len() as u64, "namespace");
        notes.push(format!("the files lack {total}, in which nothing was compared: {named}{rest}"));
    }

    let mut cluster =
        ClusterState { directory: state.directory.clone(), ..ClusterState::default() };
    let denials = read::permitted(client, &mut cluster, wider).await?;
    notes.extend(denials.iter().map(|(hidden, _)| unreadable(&hidden.path())));
    notes.extend(
        cluster.objects.keys().map(|id| format!("{id} also applies, and was not compared")),
    );

    let lists = namespaces.into_iter().map(|namespace| async move {
        let path = format!("/v1/namespaces/{namespace}/grants");
        (read::list(client, &path, "grants").await, namespace, path)
    });
    let mut lists = stream::iter(lists).buffered(CONCURRENT_REQUESTS);
    while let Some((grants, namespace, path)) = lists.next().await {
        match grants {
            Err(error) if error.code() == Some(Code::Forbidden) => notes.push(unreadable(&path)),
            grants => notes.extend(grants?.iter().map(|grant| describe_grant(grant, namespace))),
        }
    }
    Ok(notes)
}

fn unreadable(path: &str) -> String {
    format!("you may not read {path}, which can give further access")
}

fn describe_grant(grant: &Value, namespace: &str) -> String {
    let [id, key, grantee] =
        ["id", "key", "grantee"].map(|member| grant[member].as_str().unwrap_or_default());
    let operations = fields::strings(&grant["operations"]).collect::<Vec<_>>().join(", ");
    format!(
        "grant {id} gives {grantee} {operations} on key {namespace}/{key}, and files cannot declare grants"
    )
}
