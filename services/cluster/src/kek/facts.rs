//! What is known of the ceremonies at one moment, and what follows from it.

use std::collections::{BTreeMap, BTreeSet};

use model::{
    Cluster, EpochState, Exposure, KEK_POLICY_FORMAT, KekEpoch, KekPolicy, Member, Standing,
    Succession, Wraps,
};
use model_types::{Epoch, KekId, KitId, NodeId, Span, Time};
use trust::{KitStatement, Statement};

use crate::lag::is_caught_up;

/// What is known at one moment.
#[derive(Clone, Debug)]
pub(crate) struct Facts {
    pub(crate) me: NodeId,
    pub(crate) leads: bool,
    pub(crate) slot_healthy: bool,
    pub(crate) cluster: Cluster,
    pub(crate) epochs: Vec<KekEpoch>,
    /// Of the epochs that drain.
    pub(crate) under: BTreeMap<Epoch, Under>,
    pub(crate) members: Vec<Member>,
    /// What operators signed about members, the removed ones too. Others are nobody.
    pub(crate) statements: BTreeMap<NodeId, Statement>,
    /// The KEKs in this node's slot.
    pub(crate) held: BTreeSet<KekId>,
    /// This node is somewhere else than the state says.
    pub(crate) moved: bool,
    pub(crate) raft: Raft,
    /// The recovery kits that are pinned, and those of them that are believed.
    pub(crate) kits: BTreeSet<KitId>,
    pub(crate) believed_kits: BTreeMap<KitId, KitStatement>,
    /// The kits that the latest epoch is wrapped to.
    pub(crate) escrowed: BTreeSet<KitId>,
    /// The newest format that each member reads, as far as they were heard.
    pub(crate) formats: BTreeMap<NodeId, u16>,
    /// The cluster that this one takes the place of, if it does.
    pub(crate) succession: Option<Succession>,
    pub(crate) policy: KekPolicy,
    /// Those under the active epoch.
    pub(crate) wraps: Wraps,
    /// The log's time.
    pub(crate) now: Time,
    /// Slots that are in other hands.
    pub(crate) exposures: Vec<Exposure>,
}

/// Why a KEK is replaced though nobody asked for it.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Due {
    Age,
    Wraps,
}

/// Versions under an epoch.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Under {
    pub(crate) all: u64,
    /// Those that are known not to open: they can not be moved.
    pub(crate) damaged: u64,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Raft {
    pub(crate) voters: BTreeSet<NodeId>,
    pub(crate) learners: BTreeSet<NodeId>,
    pub(crate) joint: bool,
    pub(crate) matched: BTreeMap<NodeId, u64>,
    pub(crate) committed: u64,
}

impl Facts {
    /// Members that take part, and for whom operators signed.
    pub(crate) fn believed(&self) -> impl Iterator<Item = &Member> {
        self.members
            .iter()
            .filter(|member| member.standing != Standing::Removed)
            .filter(|member| self.statements.contains_key(&member.node))
    }

    /// Those that a new epoch is wrapped to.
    pub(crate) fn recipients(&self) -> Vec<(NodeId, Vec<u8>)> {
        self.believed()
            .filter_map(|member| self.statements.get(&member.node))
            .map(|statement| (statement.node, statement.enrolment.clone()))
            .collect()
    }

    /// A newer format than the one in force that every member reads, learners too.
    pub(crate) fn next_format(&self) -> Option<u16> {
        let most = |member: &Member| self.formats.get(&member.node).copied().unwrap_or(0);
        let most = self.believed().map(most).min()?;
        (most > self.cluster.format).then_some(most)
    }

    /// A member or a kit without a share of the latest epoch, or one that is gone with one.
    pub(crate) fn needs_epoch(&self) -> bool {
        let Some(latest) = self.epoch(self.cluster.latest_epoch) else { return false };
        // The slots of the cluster before held those up to here.
        let succession = self.succession.as_ref();
        let known = succession.is_some_and(|before| latest.epoch <= before.latest_epoch);
        let left_out = self.believed().any(|member| !latest.shares.contains_key(&member.node));
        let gone = self.members.iter().any(|member| {
            member.standing == Standing::Removed && latest.shares.contains_key(&member.node)
        });
        let unescrowed = self.believed_kits.keys().any(|kit| !self.escrowed.contains(kit));
        let dropped = self.escrowed.iter().any(|kit| !self.kits.contains(kit));
        // Whoever holds a slot that was lost can open this one.
        let exposed = self.exposures.iter().any(|lost| lost.epochs.contains(&latest.epoch));
        let due = self.rotation_due().is_some();
        known || left_out || gone || unescrowed || dropped || exposed || due
    }

    /// Why the active epoch has to be replaced by another, if it is old or used up. Nothing of the one
    /// before may be left to move, and as much must have been wrapped since as was moved: a cap below
    /// the number of blobs would never come to rest.
    pub(crate) fn rotation_due(&self) -> Option<Due> {
        let active = self.epoch(self.cluster.active_epoch)?;
        let counted = self.cluster.format >= KEK_POLICY_FORMAT;
        let latest = self.cluster.latest_epoch == active.epoch;
        let moving = self.epochs.iter().any(|epoch| {
            let under = self.under(epoch.epoch);
            epoch.state == EpochState::Draining && under.all > under.damaged
        });
        if !counted || !latest || moving {
            return None;
        }
        let KekPolicy { rotation_period, wraps_max, .. } = self.policy;
        let age = self.now.0.saturating_sub(active.made_at.0);
        if rotation_period > Span(0) && age >= rotation_period.0 {
            return Some(Due::Age);
        }
        let Wraps { all, moved } = self.wraps;
        (all >= wraps_max.max(moved.saturating_mul(2))).then_some(Due::Wraps)
    }

    /// Keys of the cluster before still have to be rotated, and the KEK for it is in this slot.
    pub(crate) fn rotates(&self) -> bool {
        let unfinished = self.succession.as_ref().filter(|s| s.rotation.finished_at.is_none());
        unfinished.is_some_and(|before| self.cluster.active_epoch > before.latest_epoch)
            && self.holds_active()
    }

    /// A learner that has the log, and in its slot whatever a leader needs.
    pub(crate) fn may_vote(&self, node: NodeId) -> bool {
        let matched = self.raft.matched.get(&node);
        self.raft.learners.contains(&node)
            && !self.raft.voters.contains(&node)
            && matched.is_some_and(|matched| is_caught_up(*matched, self.raft.committed))
            && self.needed().all(|epoch| epoch.acknowledged.contains(&node))
    }

    /// The epochs that a leader must hold: the active one, and those that blobs are still under.
    pub(crate) fn needed(&self) -> impl Iterator<Item = &KekEpoch> {
        self.epochs.iter().filter(|epoch| {
            let under = self.under(epoch.epoch);
            epoch.epoch == self.cluster.active_epoch
                || (epoch.state == EpochState::Draining && under.all > under.damaged)
        })
    }

    /// This node's slot has what a leader needs.
    pub(crate) fn able(&self) -> bool {
        self.needed().all(|epoch| self.held.contains(&epoch.kek))
    }

    pub(crate) fn holds_active(&self) -> bool {
        self.epoch(self.cluster.active_epoch).is_some_and(|epoch| self.held.contains(&epoch.kek))
    }

    /// The slot holds this epoch and the active one: what a re-wrap needs.
    pub(crate) fn opens(&self, epoch: &KekEpoch) -> bool {
        self.held.contains(&epoch.kek) && self.holds_active()
    }

    pub(crate) fn epoch(&self, epoch: Epoch) -> Option<&KekEpoch> {
        self.epochs.iter().find(|known| known.epoch == epoch)
    }

    pub(crate) fn under(&self, epoch: Epoch) -> Under {
        self.under.get(&epoch).copied().unwrap_or_default()
    }
}
