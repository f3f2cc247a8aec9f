//! Brings the state of an older cluster to the format from which a node serves.
//!
//! The leader commits the steps that the state lacks, so any later leader can finish them. It starts
//! only if a majority of the voters runs this release, because older nodes stop at the switch. Nodes
//! of 0.5 do not count, or one upgraded node could override another's `format_max`. Waiting for all
//! members could last forever: a cluster that serves nothing cannot remove one.
//!
//! Without that majority, the older nodes must keep serving, so this node leaves elections to them.
//! They cannot win if its log is the longest (Raft, section 5.4.1). It then leads as a last resort,
//! until one of them has caught up.

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::time::Duration;

use model::{BeginAccess, BeginAudit, FORMAT_SERVED, MigrationStep, SwitchFormat, view};
use model_types::{Minting, NodeId};
use pipeline::{AuditLogOptions, Error};
use tokio::time::{Instant, sleep};

use super::{COMMIT_TIMEOUT, POLL_INTERVAL, RPC_TIMEOUT, Upgrade};
use crate::handles::{ClusterHandles, Handles};
use crate::leadership::LAST_RESORT_INTERVAL;
use crate::lock::lock;
use crate::protocol::{MemberRequest, MemberResponse};
use crate::status::condition::WarningKind;

/// Nodes that restart together need a moment to find each other, which is no cause for a warning.
const WARNING_DELAY: Duration = Duration::from_secs(2);

/// What a node does while the state is not migrated.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Action {
    Wait,
    Campaign,
    Commit,
    HandOver,
}

#[derive(Clone, Copy, Debug)]
struct Inputs {
    can_migrate: bool,
    leads: bool,
    /// Whether the cluster has had no leader for so long that the other voters may be unable to win.
    is_last_resort: bool,
}

fn decide(Inputs { can_migrate, leads, is_last_resort }: Inputs) -> Action {
    match (leads, can_migrate) {
        (true, true) => Action::Commit,
        (true, false) => Action::HandOver,
        (false, _) if can_migrate || is_last_resort => Action::Campaign,
        (false, _) => Action::Wait,
    }
}

/// Whether `nodes` are a majority of each set of voters. Joint consensus has two sets.
fn is_majority(nodes: &BTreeSet<NodeId>, voter_sets: &[BTreeSet<NodeId>]) -> bool {
    !voter_sets.is_empty()
        && voter_sets.iter().all(|voters| voters.intersection(nodes).count() * 2 > voters.len())
}

/// Tells the operator why a new node must not join a cluster with this state format, if so.
pub(crate) fn join_refusal(format: u16) -> Option<String> {
    (format < FORMAT_SERVED).then(|| {
        format!(
            "the cluster has state format {format}, and this release serves only from format \
             {FORMAT_SERVED}: upgrade the cluster first, or join with its own release"
        )
    })
}

/// Tells the operator why this node does not serve, if the cause is an older state format.
pub(crate) fn migration_reason(handles: &Handles) -> Option<String> {
    // A node that catches up passes through the older formats of a cluster that has migrated.
    let is_catching_up = handles.local.leader().is_some() && !handles.replica.is_recovered();
    if handles.local.is_migrated() || is_catching_up {
        return None;
    }
    let format = handles.local.read(|view| view::cluster(view)).ok()??.format;
    (format < FORMAT_SERVED).then(|| {
        format!(
            "the cluster has state format {format}, and this release serves only from format \
             {FORMAT_SERVED}. The cluster migrates by itself once you restart all nodes together with \
             this release. To avoid that downtime, put the previous release back on this node, and \
             reach format {FORMAT_SERVED} with release 0.5.0 first"
        )
    })
}

impl Upgrade {
    /// Returns once this node's state is migrated.
    pub(super) async fn migrate(&self, campaign_delay: Duration) {
        // Poll concurrently, so that an unreachable member cannot delay a leadership transfer.
        let upgraded = Mutex::default();
        let keep_polling = async {
            loop {
                let members = self.upgraded_members().await;
                *lock(&upgraded) = members;
                pipeline::next_poll(POLL_INTERVAL).await;
            }
        };
        tokio::select! {
            biased;
            () = self.act_until_migrated(&upgraded, campaign_delay) => {}
            () = keep_polling => {}
        }
    }

    async fn act_until_migrated(
        &self,
        upgraded: &Mutex<BTreeSet<NodeId>>,
        campaign_delay: Duration,
    ) {
        let local = &self.handles.local;
        let started_at = Instant::now();
        let mut had_leader_at = started_at;
        while !local.is_migrated() {
            if local.leader().is_some() {
                had_leader_at = Instant::now();
            }
            if started_at.elapsed() > WARNING_DELAY {
                let reason = migration_reason(&self.handles);
                self.warnings.report(WarningKind::Upgrade, reason.map_or(Ok(()), Err));
            }
            // An arbiter leads only as a last resort anyway, and has its own task for that.
            if !local.node().is_arbiter() {
                let can_migrate = self.can_migrate(&lock(upgraded));
                let is_last_resort = had_leader_at.elapsed() >= campaign_delay;
                self.act(decide(Inputs { can_migrate, leads: local.is_leader(), is_last_resort }))
                    .await;
            }
            sleep(LAST_RESORT_INTERVAL).await;
        }
        self.warnings.report(WarningKind::Upgrade, Ok::<_, &str>(()));
    }

    /// Returns this node, and the members that respond and run the same release.
    async fn upgraded_members(&self) -> BTreeSet<NodeId> {
        let me = self.handles.local.node();
        let responses = self.peer_client.broadcast(|| MemberRequest::Status, RPC_TIMEOUT).await;
        let others = responses.into_iter().filter(|(_, response)| {
            matches!(response, Ok(MemberResponse::Status(status)) if status.version == me.version)
        });
        others.map(|(node, _)| node).chain([me.id]).collect()
    }

    fn can_migrate(&self, upgraded: &BTreeSet<NodeId>) -> bool {
        let replica = &self.handles.replica;
        !replica.is_diverged() && is_majority(upgraded, &replica.status().voters)
    }

    async fn act(&self, action: Action) {
        self.handles.replica.set_may_campaign(matches!(action, Action::Campaign | Action::Commit));
        match action {
            Action::Wait | Action::Campaign => {}
            Action::HandOver => self.leadership.hand_over_to_any_voter().await,
            Action::Commit => {
                if let Err(error) = self.commit_next_step().await {
                    tracing::warn!(%error, "a step of the migration will be retried");
                    sleep(POLL_INTERVAL).await;
                }
            }
        }
    }

    async fn commit_next_step(&self) -> Result<(), Error> {
        let ClusterHandles { local, system, .. } = &*self.handles;
        // An earlier leader may have committed steps that this node has not applied yet.
        local.barrier().await?;
        let deadline = Instant::now() + COMMIT_TIMEOUT;
        match local.read(|view| view::next_migration_step(view))? {
            // The switch cannot be undone, so poll the members again just before it.
            Some(MigrationStep::SwitchFormat)
                if self.can_migrate(&self.upgraded_members().await) =>
            {
                system.commit(SwitchFormat { to: FORMAT_SERVED }, deadline).await
            }
            Some(MigrationStep::SwitchFormat) | None => Ok(()),
            Some(MigrationStep::BeginAudit) => {
                let AuditLogOptions { name, segment_level } = local.node().audit.clone();
                system.commit(BeginAudit { name, segment_level }, deadline).await
            }
            // Before role bindings, admins could grant themselves any role, and they still can.
            Some(MigrationStep::BeginAccess) => {
                system.commit(BeginAccess { minting: Minting::Open }, deadline).await
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_without_a_majority_leads_only_as_a_last_resort() {
        for (case, can_migrate, leads, is_last_resort, action) in [
            ("an older node leads", false, false, false, Action::Wait),
            ("no older node can win", false, false, true, Action::Campaign),
            ("elected or chosen without a majority", false, true, false, Action::HandOver),
            ("the nodes restarted together", true, false, false, Action::Campaign),
            ("elected with a majority", true, true, false, Action::Commit),
        ] {
            assert_eq!(decide(Inputs { can_migrate, leads, is_last_resort }), action, "{case}");
        }
    }

    #[test]
    fn a_majority_counts_only_voters_and_is_needed_in_each_set() {
        let set = |nodes: &[u64]| nodes.iter().copied().map(NodeId).collect::<BTreeSet<_>>();
        for (case, voter_sets, upgraded, expected) in [
            ("the only voter", &[&[1][..]][..], &[1][..], true),
            ("one is missing", &[&[1, 2, 3]], &[1, 2], true),
            ("the first of three", &[&[1, 2, 3]], &[1], false),
            ("half", &[&[1, 2, 3, 4]], &[1, 2], false),
            ("a learner", &[&[1, 2, 3]], &[1, 4], false),
            ("one set of two", &[&[1, 2, 3], &[2, 3, 4]], &[1, 2], false),
            ("no known voters", &[], &[1], false),
        ] {
            let voter_sets: Vec<_> = voter_sets.iter().map(|voters| set(voters)).collect();
            assert_eq!(is_majority(&set(upgraded), &voter_sets), expected, "{case}");
        }
    }
}
