//! Describes the access that pruning does not cover, so that a passed check is not taken for more than it compared.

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

/// Reports the policies and profiles of the keys and CAs that the files lack, in the namespaces where pruning covers
/// their kind. Pruning keeps them, but they give access like any other.
pub(super) async fn add_attached(
    client: &Client,
    PlanInput { configuration, state, .. }: PlanInput<'_>,
    plan: &mut Plan<'_>,
) -> Result<(), CliError> {
    let mut policies_read = BTreeMap::<_, u64>::new();
    let compared = configuration.claimed_collections();
    for id in state.objects.keys().filter(|id| id.kind() == Kind::Policy) {
        *policies_read.entry(id.affected_namespace()).or_default() +=
            u64::from(compared.contains(&id.collection));
    }
    // A namespace counts the policies of its keys too, which usually spares reading those of every key.
    let unread_policies = |name: &str| {
        let stored = state.namespace(name)?.response["counts"]["policies"].as_u64()?;
        Some(stored.saturating_sub(policies_read.get(&Some(name)).copied().unwrap_or_default()))
    };
    let parents = configuration.claims.iter().filter_map(|claim| {
        let name = claim.namespace.as_deref()?;
        let parents = Collection::new(claim.kind.resource().parent?, Some(name));
        (claim.kind != Kind::Policy || unread_policies(name) != Some(0)).then_some(parents)
    });
    let mut others = ClusterState::default();
    let mut denials = read::permitted(client, &mut others, parents.collect()).await?;
    denials.append(&mut read::attached(client, &mut others, &compared).await?);
    for (hidden, _) in denials {
        if hidden.kind == Kind::Key && unread_policies(hidden.home()).is_some() {
            plan.drift.push(format!(
                "keys that the files lack have policies in {}, which you may not compare: use the role `auditor`",
                hidden.home()
            ));
        } else {
            plan.notes.push(unreadable(&hidden.path()));
        }
    }
    for (id, stored) in &others.objects {
        let Some(parent) = id.collection.parent_id() else { continue };
        let reason = format!("the files lack its {}", parent.kind());
        plan.report_kept(configuration, id, stored, &reason);
    }
    Ok(())
}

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
