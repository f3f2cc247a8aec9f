//! What must hold in every state, and the situations that a search must reach.

use model::{EpochState, KekEpoch, MembershipState};
use model_types::NodeId;
use stateright::Property;

use super::state::State;
use super::transitions::Protocol;
use crate::kek::steps::ReconcileStep;

/// Returns the properties of every scenario, with the invariants first.
pub(super) fn common() -> Vec<Property<Protocol>> {
    vec![
        Property::always("a Raft quorum survives", |_, state: &State| {
            state.is_quorum(state.running_voters().count())
        }),
        Property::always("every surviving quorum can use every key", |protocol, state: &State| {
            let unable =
                state.running_voters().filter(|node| !can_use_keys(protocol, state, *node));
            !state.is_quorum(unable.count())
        }),
        Property::always("no KEK is wrapped to an arbiter", |_, state: &State| {
            let mut arbiters =
                state.replicated.members().iter().filter(|member| member.is_arbiter());
            arbiters.all(|arbiter| !state.replicated.latest().shares.contains_key(&arbiter.node))
        }),
        Property::always("no KEK is wrapped to a member after its removal", |_, state: &State| {
            !state.replicated.has_late_share()
        }),
        Property::always("an event causes at most one rotation", |_, state: &State| {
            state.replicated.latest().epoch.0 <= 1 + state.happened.count()
        }),
        Property::always("a rotation finishes or lacks HSMs", |protocol: &Protocol, state| {
            is_rotation_finished(state) || lacks_hsms(state) || !protocol.is_at_rest(state)
        }),
        Property::sometimes(
            "every event happens, and a rotation finishes",
            |protocol: &Protocol, state| {
                protocol.remaining_events(state).next().is_none()
                    && state.replicated.latest().epoch.0 > 1
                    && is_rotation_finished(state)
            },
        ),
    ]
}

/// Whether the node has the KEK of every key and keeps it, or is about to import it.
fn can_use_keys(protocol: &Protocol, state: &State, node: NodeId) -> bool {
    let steps = protocol.steps(state, node);
    state.replicated.key_epochs().all(|epoch| {
        (state.holds(node, epoch) && !steps.contains(&ReconcileStep::Destroy(epoch)))
            || steps.contains(&ReconcileStep::Accept(epoch))
    })
}

/// Whether all keys are under the newest KEK, which no removed member has, and none is draining.
fn is_rotation_finished(state: &State) -> bool {
    let latest = state.replicated.latest();
    state.replicated.key_epochs().all(|epoch| epoch == latest.epoch)
        && state.replicated.epochs().iter().all(|epoch| epoch.state != EpochState::Draining)
        && !has_share_of_removed_member(state, latest)
}

/// Whether a new KEK cannot become active, because too few voters have an HSM.
fn lacks_hsms(state: &State) -> bool {
    let voters = || state.replicated.members().iter().filter(|member| member.has_vote());
    let with_hsm =
        voters().filter(|voter| !voter.is_arbiter() && !state.lost.contains(voter.node.0));
    state.replicated.latest().state == EpochState::Distributing
        && with_hsm.count() <= voters().count() / 2
}

fn has_share_of_removed_member(state: &State, epoch: &KekEpoch) -> bool {
    epoch
        .shares
        .keys()
        .any(|node| state.replicated.member(*node).standing == MembershipState::Removed)
}

/// Activation counts recorded voters that Raft has not promoted, so a Raft quorum may have no
/// holder of the active KEK. That is safe only because its members can import their shares.
pub(super) fn activation_without_a_raft_quorum() -> Property<Protocol> {
    Property::sometimes("a Raft quorum lacks the active KEK", |_, state: &State| {
        let active = state.replicated.observed().cluster.active_epoch;
        state.is_quorum(state.running_voters().filter(|node| !state.holds(*node, active)).count())
    })
}

pub(super) fn no_surviving_voter_holds_a_kek_in_use() -> Property<Protocol> {
    Property::sometimes("a key depends on shares alone", |_, state: &State| {
        let is_held = |epoch| state.running_voters().any(|node| state.holds(node, epoch));
        !state.replicated.key_epochs().all(is_held)
    })
}

pub(super) fn rotation_waits_for_an_hsm() -> Property<Protocol> {
    Property::sometimes("a rotation waits for an HSM", |protocol: &Protocol, state| {
        lacks_hsms(state) && protocol.is_at_rest(state)
    })
}

pub(super) fn removed_member_has_a_kek_in_use() -> Property<Protocol> {
    Property::sometimes("a member is removed during a rotation", |_, state: &State| {
        let is_draining = |epoch: &&KekEpoch| epoch.state == EpochState::Draining;
        let mut draining = state.replicated.epochs().iter().filter(is_draining);
        draining.any(|epoch| has_share_of_removed_member(state, epoch))
    })
}

pub(super) fn demotion_waits_for_a_quorum() -> Property<Protocol> {
    Property::sometimes("a demotion waits for a quorum", |protocol: &Protocol, state: &State| {
        state.running_voters().any(|node| state.replicated.member(node).is_standby())
            && protocol.is_at_rest(state)
    })
}

pub(super) fn keys_are_under_different_keks() -> Property<Protocol> {
    Property::sometimes("keys are under different KEKs", |_, state: &State| {
        state.replicated.key_epochs().min() != state.replicated.key_epochs().max()
    })
}
