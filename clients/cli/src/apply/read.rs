//! Reads a cluster's configuration: all of it for an export, or the part that a plan needs.

use std::collections::{BTreeMap, BTreeSet};

use client::{Client, Request};
use futures_util::{StreamExt, stream};
use model_types::{KeyId, MachineId};
use serde_json::Value;
use wire::{Code, PAGE_SIZE_MAX};

use super::configuration::Configuration;
use super::fields;
use super::id::{Collection, ObjectId};
use super::kinds::Kind;
use super::plan::differences;
use super::references;
use super::resource::Owner;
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
    all(client, &mut state, [namespaces.clone()].into()).await?;
    let mut collections = BTreeSet::new();
    for kind in
        Kind::ALL.into_iter().filter(|kind| ![Kind::Namespace, Kind::Profile].contains(kind))
    {
        if kind.resource().owner != Owner::Namespace {
            collections.insert(Collection::new(kind, None));
        }
        if kind.resource().owner != Owner::Cluster {
            let names = state.in_collection(&namespaces).map(|(id, _)| id.name.as_str());
            collections.extend(names.map(|name| Collection::new(kind, Some(name))));
        }
    }
    let mut denials = permitted(client, &mut state, collections).await?;
    denials.append(&mut attached(client, &mut state, &BTreeSet::new()).await?);
    Ok((state, denials))
}

/// Adds the policies of the keys and the profiles of the CAs in `state`, except for the `skipped` collections.
pub(super) async fn attached(
    client: &Client,
    state: &mut ClusterState,
    skipped: &BTreeSet<Collection>,
) -> Result<Vec<Denial>, CliError> {
    let existing = state.objects.iter().filter(|(_, stored)| stored.text("state") != "destroyed");
    let collections: BTreeSet<_> = existing.filter_map(|(id, _)| id.attached()).collect();
    permitted(client, state, &collections - skipped).await
}

/// Reads the collections of the objects that the files mention, and with `prune` those that they claim.
pub(super) async fn for_plan(
    client: &Client,
    configuration: &Configuration,
    prune: bool,
) -> Result<ClusterState, CliError> {
    let mut state = ClusterState::default();
    let namespaces = Collection::new(Kind::Namespace, None);
    // An officer or operator may not list namespaces, and needs to only if the files declare one.
    if configuration.claims.contains(&namespaces) {
        all(client, &mut state, [namespaces].into()).await?;
    } else {
        permitted(client, &mut state, [namespaces].into()).await?;
    }
    let mut objects = configuration.mentioned();
    let cas = objects.iter().filter(|id| id.kind() == Kind::Ca);
    objects.extend(cas.map(ObjectId::ca_key).collect::<Vec<_>>());
    let mut collections: BTreeSet<_> = objects.iter().map(|id| id.collection.clone()).collect();
    if prune {
        collections.append(&mut configuration.claimed_collections());
    }
    let is_new = |name: &str| {
        state.namespace(name).is_none()
            && configuration.declarations.contains_key(&ObjectId::namespace(name))
    };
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
    all(client, &mut state, unattached).await?;
    attached.retain(|collection| {
        collection.parent_id().is_some_and(|parent| state.objects.contains_key(&parent))
    });
    all(client, &mut state, attached).await?;

    let mut further = policies_on_changed_labels(configuration, &state, prune);
    let has_profiles = objects.iter().any(|id| id.kind() == Kind::Profile);
    further.extend(has_profiles.then(|| Collection::new(Kind::Issuer, None)));
    let homes = look_up_machines(client, &mut state).await?;
    let prunes_access = prune
        && configuration
            .claims
            .iter()
            .any(|claim| matches!(claim.kind, Kind::Machine | Kind::Binding));
    further.extend(
        homes
            .iter()
            .filter(|_| prunes_access)
            .map(|name| Collection::new(Kind::Machine, Some(name))),
    );
    permitted(client, &mut state, &further - &collections).await?;
    look_up_replaced_keys(client, configuration, &mut state).await?;
    state.refresh_names();
    if prunes_access {
        read_credential_holders(client, &mut state).await?;
    }
    let changes_issuer = configuration.declarations.iter().any(|(id, declared)| {
        let stored = state.objects.get(id).filter(|_| id.kind() == Kind::Issuer);
        stored.is_some_and(|stored| {
            !differences(Kind::Issuer, &declared.fields, &stored.fields).is_empty()
        })
    });
    if changes_issuer {
        let suspended = list(client, "/v1/credentials/suspended", "credentials").await?;
        let issuers = suspended
            .iter()
            .filter_map(|credential| credential["id"].as_str()?.strip_prefix("issuer:"));
        state.suspended_issuers = issuers.map(str::to_owned).collect();
    }
    Ok(state)
}

/// Reads the machines of the namespaces in which the files declare one.
pub(super) async fn machines(
    client: &Client,
    configuration: &Configuration,
) -> Result<ClusterState, CliError> {
    let declared = configuration.declarations.keys().filter(|id| id.kind() == Kind::Machine);
    let collections = declared.map(|id| id.collection.clone()).collect();
    let mut state = ClusterState::default();
    all(client, &mut state, collections).await?;
    Ok(state)
}

/// Looks up the machines that stored bindings and policies have only by id. Notes those that are revoked, and returns
/// the namespaces of the others.
async fn look_up_machines(
    client: &Client,
    state: &mut ClusterState,
) -> Result<BTreeSet<String>, CliError> {
    let rules =
        state.objects.iter().filter(|(id, _)| matches!(id.kind(), Kind::Binding | Kind::Policy));
    let ids = rules.flat_map(|(id, stored)| references::unnamed(id.kind(), &stored.fields));
    let ids: BTreeSet<_> = ids.filter(|id| MachineId::parse(id).is_some()).collect();
    let principals: Vec<_> = ids.iter().map(|id| format!("machine:{id}")).collect();
    let mut namespaces = BTreeSet::new();
    for page in principals.chunks(PAGE_SIZE_MAX as usize) {
        let mut found = client.principal_names(page.to_vec()).await?;
        for revoked in &found.removed {
            found.namespaces.remove(revoked);
            state.directory.insert_revoked(revoked.trim_start_matches("machine:"));
        }
        namespaces.extend(found.namespaces.into_values());
    }
    Ok(namespaces)
}

/// Finds the ids of destroyed keys in the stored versions of the declared policies. A plan may replace such an id in a
/// `forbid` with that of the key that now has the name.
async fn look_up_replaced_keys(
    client: &Client,
    configuration: &Configuration,
    state: &mut ClusterState,
) -> Result<(), CliError> {
    // A destroyed key whose name was released is listed as `deleted-ID`.
    for (id, key) in state.objects.iter().filter(|(id, _)| id.kind() == Kind::Key) {
        if id.name.strip_prefix("deleted-") == Some(key.text("id")) {
            state.directory.insert_revoked(key.text("id"));
        }
    }
    // A stored id does not say in which namespace its key is, so try those of the keys that the declaration names.
    let mut candidates = BTreeSet::new();
    for (id, declared) in
        configuration.declarations.iter().filter(|(id, _)| id.kind() == Kind::Policy)
    {
        let Some(stored) = state.objects.get(id) else { continue };
        let named = references::named_objects(&id.collection, &declared.fields).into_iter();
        let homes: BTreeSet<_> =
            named.map(|key| key.collection).filter(|keys| keys.kind == Kind::Key).collect();
        for key_id in references::unnamed(Kind::Policy, &stored.fields) {
            if KeyId::parse(&key_id).is_some() {
                candidates.extend(homes.iter().map(|keys| (keys.path(), key_id.clone())));
            }
        }
    }
    for (keys, key_id) in candidates {
        match client.call::<Value>(Request::get(format!("{keys}/id:{key_id}"))).await {
            Ok(key) if key.value["state"] == "destroyed" => state.directory.insert_revoked(&key_id),
            Err(error) if !matches!(error.code(), Some(Code::NotFound | Code::Forbidden)) => {
                return Err(error.into());
            }
            _ => {}
        }
    }
    Ok(())
}

/// Finds out which of the known machines have an access key or a client certificate. If the caller may not know, all count.
async fn read_credential_holders(
    client: &Client,
    state: &mut ClusterState,
) -> Result<(), CliError> {
    let machines = state.objects.keys().filter(|id| id.kind() == Kind::Machine);
    let collections: BTreeSet<_> = machines.map(|id| id.collection.clone()).collect();
    for machines in collections {
        for (route, member) in
            [("access-keys", "access_keys"), ("client-certificates", "client_certificates")]
        {
            let holders =
                match list(client, &format!("/v1/namespaces/{}/{route}", machines.home()), member)
                    .await
                {
                    Err(error) if error.code() == Some(Code::Forbidden) => state
                        .in_collection(&machines)
                        .map(|(_, machine)| machine.response.clone())
                        .collect(),
                    credentials => credentials?,
                };
            let principals = holders.iter().filter_map(|holder| holder["principal"].as_str());
            state.credential_holders.extend(principals.map(str::to_owned));
        }
    }
    Ok(())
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

async fn all(
    client: &Client,
    state: &mut ClusterState,
    collections: BTreeSet<Collection>,
) -> Result<(), CliError> {
    let denial = permitted(client, state, collections).await?.into_iter().next();
    denial.map_or(Ok(()), |(collection, error)| Err(read_error(&collection, error)))
}

/// Adds the collections to `state` in their order, so that machines and keys precede the references to them.
pub(super) async fn permitted(
    client: &Client,
    state: &mut ClusterState,
    collections: BTreeSet<Collection>,
) -> Result<Vec<Denial>, CliError> {
    let progress = count_progress("reading", collections.len());
    let reads = collections.into_iter().map(|collection| async move {
        let responses =
            list(client, &collection.path(), collection.kind.resource().list_member).await;
        (collection, responses)
    });
    let mut reads = stream::iter(reads).buffered(CONCURRENT_REQUESTS);
    let mut denials = Vec::new();
    while let Some((collection, responses)) = reads.next().await {
        match responses {
            Ok(responses) => {
                for response in responses {
                    state.insert(&collection, response);
                }
            }
            Err(error) if error.code() == Some(Code::Forbidden) => {
                denials.push((collection, error));
            }
            Err(error) => return Err(read_error(&collection, error)),
        }
        progress.inc(1);
    }
    state.hidden.extend(denials.iter().map(|(collection, _)| collection.clone()));
    Ok(denials)
}

/// Reads all pages of a list. The response itself is the only item if `member` is empty. A missing namespace has no items.
pub(super) async fn list(
    client: &Client,
    path: &str,
    member: &str,
) -> Result<Vec<Value>, client::Error> {
    let is_paged = !["", Kind::ApprovalRule.resource().list_member].contains(&member);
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
