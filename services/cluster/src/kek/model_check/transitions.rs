//! What can happen in a state: the steps that `next_steps` returns, and the scenario's events.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use model::Member;
use model_types::{Epoch, MemberRole, NodeId};
use stateright::{Model, Property};

use super::replicated::{Entry, StateTable};
use super::state::{BitSet, State};
use super::{Event, Scenario, properties};
use crate::kek::steps::{ReconcileStep, next_steps};
use crate::lock::lock;
use crate::membership::members::roles::{self, RoleRisk};
use crate::membership::members::{RemovalRisk, is_needed_for_quorum, surveyed_removal_risk};

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Action {
    /// A node performs any of its steps, since the more urgent ones may have failed.
    Step(NodeId, ReconcileStep),
    GenerateKek,
    ProposeGeneratedKek,
    CreateKey(Epoch),
    Join(MemberRole),
    Remove(NodeId),
    SetRole(NodeId, MemberRole),
    Lose(NodeId),
    CrashAfterImport(NodeId, Epoch),
    CrashDuringRemoval(NodeId),
}

/// Everything that a node's steps depend on: the replicated state's id, the node, its KEKs, and
/// the Raft voters, Raft learners and lost nodes.
type StepInputs = (usize, NodeId, [BitSet; 4]);

/// The model of one scenario.
pub(super) struct Protocol {
    scenario: Scenario,
    table: Mutex<StateTable>,
    steps: Mutex<HashMap<StepInputs, Arc<[ReconcileStep]>>>,
}

impl Model for Protocol {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![State::at_rest(&lock(&self.table).bootstrap(self.scenario.members))]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        let steps = self.background_actions(state);
        // Destroying a KEK at once is the worst case, so the other orders need no search.
        let destroys =
            |action: &&Action| matches!(action, Action::Step(_, ReconcileStep::Destroy(_)));
        if let Some(destruction) = steps.iter().find(destroys) {
            actions.push(*destruction);
            return;
        }
        let nodes = || state.replicated.observed().verified_members().map(|member| member.node);
        for event in self.remaining_events(state) {
            match event {
                Event::Rotate => actions.push(Action::GenerateKek),
                Event::CreateKey => {
                    let epochs = state.replicated.epochs().iter();
                    actions.extend(epochs.map(|epoch| Action::CreateKey(epoch.epoch)));
                }
                Event::Join(role) => actions.push(Action::Join(role)),
                Event::Remove => actions.extend(nodes().map(Action::Remove)),
                Event::Promote => {
                    actions.extend(nodes().map(|node| Action::SetRole(node, MemberRole::Voter)));
                }
                Event::Demote => {
                    actions.extend(nodes().map(|node| Action::SetRole(node, MemberRole::Learner)));
                }
                Event::Lose => actions.extend(state.running_voters().map(Action::Lose)),
                Event::Crash => {
                    for step in &steps {
                        if let Action::Step(node, ReconcileStep::Accept(epoch)) = *step {
                            actions.push(Action::CrashAfterImport(node, epoch));
                        }
                    }
                    if self.remaining_events(state).any(|event| event == Event::Remove) {
                        actions.extend(nodes().map(Action::CrashDuringRemoval));
                    }
                }
            }
        }
        actions.extend(steps);
    }

    fn next_state(&self, before: &State, action: Action) -> Option<State> {
        let mut state = before.clone();
        match action {
            Action::Step(node, step) => self.perform(&mut state, node, step)?,
            Action::GenerateKek => {
                self.spend(&mut state, Event::Rotate);
                state.generated.is_none().then_some(())?;
                state.generated = Some(generate_kek(before));
            }
            Action::ProposeGeneratedKek => {
                let (epoch, recipients) = state.generated.take()?;
                // A rejected proposal is over too.
                self.commit(&mut state, Entry::Propose(epoch, recipients));
            }
            Action::CreateKey(epoch) => {
                self.spend(&mut state, Event::CreateKey);
                before.running_voters().find(|node| before.holds(*node, epoch))?;
                self.commit(&mut state, Entry::CreateKey(epoch))?;
            }
            Action::Join(role) => {
                self.spend(&mut state, Event::Join(role));
                self.commit(&mut state, Entry::Join(role))?;
            }
            Action::Remove(node) => {
                self.spend(&mut state, Event::Remove);
                self.prepare_removal(&mut state, node)?;
                self.commit(&mut state, Entry::Remove(node))?;
                state.clear_hsm(node);
            }
            Action::SetRole(node, role) => {
                let event = if role == MemberRole::Voter { Event::Promote } else { Event::Demote };
                self.spend(&mut state, event);
                may_set_role(before, before.replicated.member(node), role).then_some(())?;
                self.commit(&mut state, Entry::SetRole(node, role))?;
            }
            Action::Lose(node) => {
                self.spend(&mut state, Event::Lose);
                state.lost.set(node.0, true);
                state.clear_hsm(node);
                state.is_quorum(state.running_voters().count()).then_some(())?;
            }
            Action::CrashAfterImport(node, epoch) => {
                self.spend(&mut state, Event::Crash);
                state.set_held(node, epoch, true);
            }
            Action::CrashDuringRemoval(node) => {
                self.spend(&mut state, Event::Crash);
                self.prepare_removal(&mut state, node)?;
                (state.raft_voters != before.raft_voters).then_some(())?;
            }
        }
        Some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let mut all = properties::common();
        all.push((self.scenario.reaches)());
        all
    }
}

impl Protocol {
    pub(super) fn new(scenario: Scenario) -> Self {
        Self { scenario, table: Mutex::default(), steps: Mutex::default() }
    }

    pub(super) fn steps(&self, state: &State, node: NodeId) -> Arc<[ReconcileStep]> {
        let sets = [state.hsm(node), state.raft_voters, state.raft_learners, state.lost];
        let mut known = lock(&self.steps);
        let steps = known.entry((state.replicated.id, node, sets));
        Arc::clone(steps.or_insert_with(|| next_steps(&state.observe(node)).into()))
    }

    /// Whether nothing changes any more without a further event.
    pub(super) fn is_at_rest(&self, state: &State) -> bool {
        let has_effect = |action| self.next_state(state, action).is_some_and(|next| next != *state);
        !self.background_actions(state).into_iter().any(has_effect)
    }

    pub(super) fn remaining_events(&self, state: &State) -> impl Iterator<Item = Event> {
        let events = (0..).zip(self.scenario.events);
        events.filter(|(at, _)| !state.happened.contains(*at)).map(|(_, event)| *event)
    }

    fn spend(&self, state: &mut State, event: Event) {
        let mut events = (0..).zip(self.scenario.events);
        let unused = events.find(|(at, other)| **other == event && !state.happened.contains(*at));
        state.happened.set(unused.expect("only remaining events are offered").0, true);
    }

    fn background_actions(&self, state: &State) -> Vec<Action> {
        let mut actions = Vec::from_iter(state.generated.map(|_| Action::ProposeGeneratedKek));
        for Member { node, .. } in state.replicated.members() {
            if !state.is_running(*node) {
                continue;
            }
            for step in &*self.steps(state, *node) {
                // Reports of destruction decide nothing, and are left out.
                if !matches!(step, ReconcileStep::Destroy(epoch) if !state.holds(*node, *epoch)) {
                    actions.push(Action::Step(*node, *step));
                }
            }
        }
        actions
    }

    /// Does what `Reconciler::perform` does. Returns `None` if the step fails.
    fn perform(&self, state: &mut State, me: NodeId, step: ReconcileStep) -> Option<()> {
        match step {
            ReconcileStep::Accept(epoch) => {
                state.replicated.observed().epoch(epoch)?.shares.get(&me)?;
                state.set_held(me, epoch, true);
                self.commit(state, Entry::Acknowledge(epoch, me));
            }
            ReconcileStep::Acknowledge(epoch) => {
                self.commit(state, Entry::Acknowledge(epoch, me))?;
            }
            ReconcileStep::Destroy(epoch) => state.set_held(me, epoch, false),
            ReconcileStep::MakeEpoch => {
                let (epoch, recipients) = generate_kek(state);
                self.commit(state, Entry::Propose(epoch, recipients))?;
            }
            ReconcileStep::Rewrap(from) => {
                let active = state.replicated.observed().cluster.active_epoch;
                (state.holds(me, from) && state.holds(me, active)).then_some(())?;
                self.commit(state, Entry::Rewrap(from))?;
            }
            ReconcileStep::Retire(epoch) => self.commit(state, Entry::Retire(epoch))?,
            ReconcileStep::Promote(node) => {
                state.raft_learners.set(node.0, false);
                state.raft_voters.set(node.0, true);
            }
            ReconcileStep::AddLearner(node) | ReconcileStep::Demote(node) => {
                state.raft_learners.set(node.0, true);
                state.raft_voters.set(node.0, false);
            }
            ReconcileStep::RemoveFromRaft(node) => {
                state.raft_learners.set(node.0, false);
                state.raft_voters.set(node.0, false);
            }
            ReconcileStep::ReportAddress
            | ReconcileStep::HandOver
            | ReconcileStep::RotateInherited
            | ReconcileStep::RotateExposed(_) => panic!("no scenario calls for {step:?}"),
        }
        Some(())
    }

    /// Does what `MemberService::remove` does before it commits. Returns `None` if it refuses.
    fn prepare_removal(&self, state: &mut State, node: NodeId) -> Option<()> {
        let survey = state.survey();
        // The operator accepts a lower fault tolerance, but no other risk.
        let risk = surveyed_removal_risk(&survey, node);
        let is_accepted = matches!(risk, None | Some(RemovalRisk::FaultTolerance));
        (is_accepted && has_other_leader(state, node)).then_some(())?;
        // The dry run.
        lock(&self.table).commit(&state.replicated, Entry::Remove(node))?;
        if is_needed_for_quorum(&survey.voter_sets, node) {
            state.raft_voters.set(node.0, false);
        }
        Some(())
    }

    fn commit(&self, state: &mut State, entry: Entry) -> Option<()> {
        state.replicated = lock(&self.table).commit(&state.replicated, entry)?;
        Some(())
    }
}

fn generate_kek(state: &State) -> (Epoch, BitSet) {
    let observed = state.replicated.observed();
    let recipients = observed.recipients().into_iter().map(|(node, _)| node);
    (Epoch(observed.cluster.latest_epoch.0 + 1), BitSet::of_nodes(recipients))
}

/// Whether `MemberService::set_role` would change the role, if the operator uses `force`.
fn may_set_role(state: &State, member: &Member, role: MemberRole) -> bool {
    if member.role == role || !has_other_leader(state, member.node) {
        return false;
    }
    let nodes = state.survey().nodes;
    let view = nodes.iter().find(|view| view.node == member.node).expect("it is a member");
    matches!(roles::check(&nodes, view, role), Ok(()) | Err(RoleRisk::FaultTolerance { .. }))
}

/// A leader hands over before it is removed or demoted.
fn has_other_leader(state: &State, node: NodeId) -> bool {
    state.raft_voters.nodes().any(|other| other != node && state.may_lead(other))
}
