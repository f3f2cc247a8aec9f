//! Reads a cluster's configuration: all of it for an export, or the part that a plan needs.

use std::collections::{BTreeMap, BTreeSet};

use client::{Client, Request};
use futures_util::{StreamExt, stream};
use serde_json::Value;
use wire::{Code, PAGE_SIZE_MAX};

use super::configuration::Configuration;
use super::fields;
use super::kind::{Collection, Kind, ObjectId};
use super::state::ClusterState;
use crate::CliError;
use crate::display::progress::count_progress;

/// How many reads or dry runs are in flight at once.
pub(super) const CONCURRENT_REQUESTS: usize = 16;
/// Reading one key by name costs about as much as listing this many.
const LISTED_KEYS_PER_READ: u64 = 100;

/// A collection that the caller may not list, and the cluster's response.
pub(super) type Denial = (Collection, client::Error);

/// Reads everything that the caller may read, and returns what was denied.
pub(super) async fn everything(client: &Client) -> Result<(ClusterState, Vec<Denial>), CliError> {
    let mut state = ClusterState::default();
    let namespaces = Collection::new(Kind::Namespace, None);
    read_all(client, &mut state, [namespaces.clone()].into()).await?;
    let mut collections = BTreeSet::new();
    for kind in
        Kind::ALL.into_iter().filter(|kind| ![Kind::Namespace, Kind::Profile].contains(kind))
    {
        if kind.is_cluster_wide() || kind.has_scope() {
            collections.insert(Collection::new(kind, None));
        }
        if !kind.is_cluster_wide() {
            let names = state.in_collection(&namespaces).map(|(id, _)| id.name.as_str());
            collections.extend(names.map(|name| Collection::new(kind, Some(name))));
        }
    }
    let mut denials = read_permitted(client, &mut state, collections).await?;
    let existing = state.objects.iter().filter(|(_, stored)| stored.text("state") != "destroyed");
    let attached = existing.filter_map(|(id, _)| id.attached()).collect();
    denials.append(&mut read_permitted(client, &mut state, attached).await?);
    Ok((state, denials))
}

/// Reads the collections of the objects that the files mention, and with `prune` those that they claim.
pub(super) async fn for_plan(
    client: &Client,
    configuration: &Configuration,
    prune: bool,
) -> Result<ClusterState, CliError> {
    let mut state = ClusterState::default();
    read_all(client, &mut state, [Collection::new(Kind::Namespace, None)].into()).await?;
    let mut objects = configuration.mentioned();
    let cas = objects.iter().filter(|id| id.kind() == Kind::Ca);
    objects.extend(cas.map(ObjectId::ca_key).collect::<Vec<_>>());
    let mut collections: BTreeSet<_> = objects.iter().map(|id| id.collection.clone()).collect();
    let claimed = if prune { configuration.claimed_collections() } else { BTreeSet::new() };
    let holders =
        claimed.iter().filter(|claim| matches!(claim.kind, Kind::Machine | Kind::Binding));
    let holder_namespaces: BTreeSet<_> = holders.map(|claim| claim.home().to_owned()).collect();
    collections
        .extend(holder_namespaces.iter().map(|name| Collection::new(Kind::Machine, Some(name))));
    collections.extend(claimed);
    let is_new = |name: &str| {
        state.namespace(name).is_none()
            && configuration.declarations.contains_key(&ObjectId::namespace(name))
    };
    let holder_namespaces: Vec<_> =
        holder_namespaces.into_iter().filter(|name| !is_new(name)).collect();
    collections.retain(|collection| {
        collection.kind != Kind::Namespace && !collection.namespace.as_deref().is_some_and(is_new)
    });

    for (collection, keys) in few_keys_of_many(&state, &objects) {
        collections.remove(&collection);
        for key in keys {
            match client.call(Request::get(key.path())).await {
                Err(error) if error.code() == Some(Code::NotFound) => {}
                response => state.insert(
                    &collection,
                    response.map_err(|error| read_error(&collection, error))?.value,
                ),
            }
        }
    }
    let (mut attached, unattached): (BTreeSet<_>, _) =
        collections.iter().cloned().partition(|collection| collection.parent.is_some());
    read_all(client, &mut state, unattached).await?;
    attached.retain(|collection| {
        collection.parent_id().is_some_and(|parent| state.objects.contains_key(&parent))
    });
    read_all(client, &mut state, attached).await?;

    let further = &policies_on_changed_labels(configuration, &state, prune) - &collections;
    state.has_hidden_policies = !read_permitted(client, &mut state, further).await?.is_empty();
    for namespace in holder_namespaces {
        for (route, member) in
            [("access-keys", "access_keys"), ("client-certificates", "client_certificates")]
        {
            let credentials =
                list(client, &format!("/v1/namespaces/{namespace}/{route}"), member).await?;
            let principals =
                credentials.iter().filter_map(|credential| credential["principal"].as_str());
            state.credential_holders.extend(principals.map(str::to_owned));
        }
    }
    Ok(state)
}

/// The mentioned keys of each namespace that has so many other keys that listing it would be slower.
fn few_keys_of_many<'a>(
    state: &ClusterState,
    objects: &'a BTreeSet<ObjectId>,
) -> BTreeMap<Collection, Vec<&'a ObjectId>> {
    let mut keys = BTreeMap::<_, Vec<_>>::new();
    for key in objects.iter().filter(|id| id.kind() == Kind::Key) {
        keys.entry(key.collection.clone()).or_default().push(key);
    }
    keys.retain(|collection, keys| {
        let stored = state
            .namespace(collection.home())
            .and_then(|namespace| namespace.response["counts"]["keys"].as_u64());
        stored.is_some_and(|stored| stored > keys.len() as u64 * LISTED_KEYS_PER_READ)
    });
    keys
}

/// The policies that could depend on a label that the files change.
fn policies_on_changed_labels(
    configuration: &Configuration,
    state: &ClusterState,
    prune: bool,
) -> BTreeSet<Collection> {
    let mut policies = BTreeSet::new();
    for (id, declaration) in &configuration.declarations {
        let Some(stored) = state.objects.get(id).filter(|_| declaration.source.has("labels"))
        else {
            continue;
        };
        let paths = declaration.fields.keys().chain(stored.fields.keys().filter(|_| prune));
        let mut labels = paths.filter(|path| fields::top_level(path) == "labels");
        if labels.any(|path| declaration.fields.get(path) != stored.fields.get(path)) {
            policies.extend(
                [None, id.affected_namespace()].map(|scope| Collection::new(Kind::Policy, scope)),
            );
            policies.extend(id.attached());
        }
    }
    policies
}

async fn read_all(
    client: &Client,
    state: &mut ClusterState,
    collections: BTreeSet<Collection>,
) -> Result<(), CliError> {
    let denial = read_permitted(client, state, collections).await?.into_iter().next();
    denial.map_or(Ok(()), |(collection, error)| Err(read_error(&collection, error)))
}

/// Adds the collections to `state` in their order, so that machines and keys precede the references to them.
async fn read_permitted(
    client: &Client,
    state: &mut ClusterState,
    collections: BTreeSet<Collection>,
) -> Result<Vec<Denial>, CliError> {
    let progress = count_progress("reading", collections.len());
    let reads = collections.into_iter().map(|collection| async move {
        let responses =
            list(client, &collection.path(), collection.kind.schema().list_member).await;
        (collection, responses)
    });
    let mut reads = stream::iter(reads).buffered(CONCURRENT_REQUESTS);
    let mut denials = Vec::new();
    while let Some((collection, responses)) = reads.next().await {
        match responses {
            Ok(responses) => {
                responses.into_iter().for_each(|response| state.insert(&collection, response))
            }
            Err(error) if error.code() == Some(Code::Forbidden) => {
                denials.push((collection, error))
            }
            Err(error) => return Err(read_error(&collection, error)),
        }
        progress.inc(1);
    }
    Ok(denials)
}

/// Reads all pages of a list. The response itself is the only item if `member` is empty. A missing namespace has no items.
pub(super) async fn list(
    client: &Client,
    path: &str,
    member: &str,
) -> Result<Vec<Value>, client::Error> {
    let is_paged = !["", Kind::ApprovalRule.schema().list_member].contains(&member);
    let first = Request::get(path);
    let first = if is_paged { first.query("page_size", PAGE_SIZE_MAX) } else { first };
    let mut request = first.clone();
    let mut items = Vec::new();
    loop {
        let mut page: Value = match client.call(request).await {
            Err(error)
                if error.code() == Some(Code::NotFound) && path.starts_with("/v1/namespaces/") =>
            {
                return Ok(Vec::new());
            }
            response => response?.value,
        };
        match page.get_mut(member) {
            Some(Value::Array(listed)) => items.append(listed),
            _ if member.is_empty() => return Ok(vec![page]),
            _ => {
                return Err(client::Error::Local(format!(
                    "the response from {path} lacks `{member}`"
                )));
            }
        }
        let Some(token) = page["next_page_token"].as_str() else { return Ok(items) };
        request = first.clone().query("page_token", token);
    }
}

fn read_error(collection: &Collection, error: client::Error) -> CliError {
    let tip = format!("the files need permission to read {}", collection.path());
    CliError::from(error).with_tip(|error| (error.code() == Some(Code::Forbidden)).then_some(tip))
}
