//! Rotations of the key-encryption key (KEK) as text: their progress, the earlier epochs that are still
//! needed, and the versions that a lost HSM exposes.

use std::time::{Duration, Instant};

use client::{Client, Error};
use indicatif::{ProgressBar, ProgressStyle};
use wire::{ClusterStatus, ExposedVersion, Exposure, KekState, NodeId, OutgoingEpoch, Page};

use crate::Failure;
use crate::node::list;
use crate::output::{count, rows};
use crate::page::{self, Table};

const POLL: Duration = Duration::from_millis(500);

/// Waits until every blob is under this epoch or a later one, and every node that answers has destroyed
/// the earlier epochs. Nodes that do not answer destroy them later. Blobs that do not open keep their
/// epoch: that is a failure.
pub(crate) async fn wait(client: &Client, epoch: u32, limit: Duration) -> Result<String, Failure> {
    let until = Instant::now() + limit;
    let bar = bar();
    loop {
        let failure = match client.cluster().await {
            Ok(cluster) => {
                bar.set_length(cluster.kek.total);
                bar.set_position(cluster.kek.rewrapped);
                bar.set_message(phase(&cluster, epoch));
                if let Some(end) = ended(&cluster, epoch) {
                    bar.finish_and_clear();
                    return end.map_err(Failure::local);
                }
                None
            }
            // These errors also occur during a change of leader.
            Err(error @ (Error::Unreachable { .. } | Error::Protocol { .. })) => Some(error),
            Err(Error::Problem(problem)) if problem.status >= 500 => Some(Error::Problem(problem)),
            Err(error) => return Err(error.into()),
        };
        if Instant::now() >= until {
            bar.finish_and_clear();
            let why = failure.map_or_else(String::new, |error| format!(": {error}"));
            return Err(Failure::local(format_args!(
                "epoch {epoch} has not replaced the earlier epochs after {limit:?}{why}; the rotation \
                 continues, see `cluster status`"
            )));
        }
        tokio::time::sleep(POLL).await;
    }
}

fn bar() -> ProgressBar {
    let style = "{bar:32} {pos}/{len} blobs {msg} {eta}";
    let style = ProgressStyle::with_template(style).expect("the template is well-formed");
    ProgressBar::new(0).with_style(style)
}

fn before(cluster: &ClusterStatus, epoch: u32) -> impl Iterator<Item = &OutgoingEpoch> {
    cluster.kek.outgoing.iter().filter(move |one| one.epoch < epoch)
}

fn phase(cluster: &ClusterStatus, epoch: u32) -> String {
    if cluster.kek.epoch < epoch {
        "distributing the epoch".to_owned()
    } else if before(cluster, epoch).any(|one| one.versions > one.damaged) {
        "re-wrapping".to_owned()
    } else {
        "re-wrapped, destroying the old epoch".to_owned()
    }
}

/// The result of a rotation that has ended.
fn ended(cluster: &ClusterStatus, epoch: u32) -> Option<Result<String, String>> {
    if cluster.kek.epoch < epoch {
        return None;
    }
    let answers = |node: &NodeId| {
        cluster.nodes.iter().any(|known| known.id == *node && known.phase.is_some())
    };
    let (mut damaged, mut waits) = (0, Vec::new());
    for one in before(cluster, epoch) {
        let moving = one.versions > one.damaged;
        let held = one.versions == 0 && one.held_by.iter().any(answers);
        if moving || held || (one.versions == 0 && one.state != KekState::Retired) {
            return None;
        }
        damaged += one.damaged;
        waits.extend(&one.held_by);
    }
    if damaged > 0 {
        let versions = count(damaged, "version");
        let why = format!("{versions} cannot be opened and stay under an earlier epoch");
        return Some(Err(why));
    }
    waits.sort_unstable();
    waits.dedup();
    let done = format!("epoch {epoch} has replaced the earlier epochs");
    Some(Ok(match waits.as_slice() {
        [] => done,
        nodes => {
            format!("{done}, except in the slots of {}, which do not answer", list(nodes, cluster))
        }
    }))
}

/// The earlier epochs, with everything that still needs them.
pub(crate) fn earlier_epochs(cluster: &ClusterStatus) -> page::Page {
    let epochs = &cluster.kek.outgoing;
    if epochs.is_empty() {
        return page::Page::default();
    }
    let nodes = |nodes: &[NodeId]| match nodes {
        [] => "-".to_owned(),
        nodes => list(nodes, cluster),
    };
    let table = rows(
        ["EPOCH", "STATE", "BLOBS", "DAMAGED", "IN SLOTS OF", "IN LOGS OF", "IN BACKUP"],
        epochs.iter().map(|one| {
            [
                one.epoch.to_string(),
                one.state.to_string(),
                one.versions.to_string(),
                one.damaged.to_string(),
                nodes(&one.held_by),
                nodes(&one.kept_by),
                yes_or_no(one.in_backup),
            ]
        }),
    );
    table.into()
}

/// What a lost HSM exposes.
pub(crate) fn exposure(one: &Exposure) -> String {
    let Exposure { node, name, at, versions, keys, rotated, .. } = one;
    let rotation = match one.rotated_at {
        Some(at) => format!("automatic rotation finished at {at}"),
        None => format!("{rotated} of {} checked for rotation", count(*keys, "key")),
    };
    format!(
        "EXPOSED: the HSM of {name} (id {node}) is lost since {at}; with a copy of the log it opens {}; \
         {rotation}; see `cluster exposed {node}`",
        count(*versions, "version")
    )
}

/// All versions that the lost HSM of a node can open, read page by page.
pub(crate) async fn exposed(client: &Client, node: NodeId) -> Result<Vec<ExposedVersion>, Failure> {
    let mut page = Page { page_size: Some(wire::PAGE_SIZE_MAX), ..Page::default() };
    let mut all: Vec<ExposedVersion> = Vec::new();
    loop {
        let found = client.exposed(node, &page).await?;
        all.extend(found.versions);
        page.page_token = found.next_page_token;
        if page.page_token.is_none() {
            // A version that was re-wrapped between two requests is on two pages.
            let name = |one: &ExposedVersion| (one.namespace.clone(), one.key.clone(), one.version);
            all.sort_by_key(name);
            all.dedup_by_key(|one| name(one));
            return Ok(all);
        }
    }
}

pub(crate) fn exposed_table(versions: &[ExposedVersion]) -> Table {
    rows(
        ["NAMESPACE", "KEY", "VERSION", "STATE", "PRIMARY"],
        versions.iter().map(|one| {
            [
                one.namespace.clone(),
                one.key.clone(),
                one.version.to_string(),
                one.state.to_string(),
                yes_or_no(one.primary),
            ]
        }),
    )
}

fn yes_or_no(is: bool) -> String {
    if is { "yes" } else { "no" }.to_owned()
}
