//! Explores every order of KEK rotation, membership changes and faults with a model checker.
//!
//! The decisions are the product's own: `next_steps`, `model::apply`, and the checks of removals
//! and role changes. Only their execution, the HSMs and Raft are modelled. A [`Scenario`] bounds
//! the search. `docs/internals/testing.md` lists what the model leaves out.

mod properties;
mod replicated;
mod state;
mod transitions;

use model_types::MemberRole::{self, Arbiter, Learner, Voter};
use stateright::{Checker, HasDiscoveries, Model, Property};

use Event::{Crash, CreateKey, Demote, Join, Lose, Promote, Remove, Rotate};
use transitions::Protocol;

/// A cluster at rest, and what may happen to it.
#[derive(Clone, Copy)]
struct Scenario {
    members: &'static [MemberRole],
    /// Each event happens at most once, at any time and to any node that it can apply to.
    events: &'static [Event],
    /// A situation that the search must reach, so that the scenario tests what it is meant to.
    reaches: fn() -> Property<Protocol>,
}

/// An operator's or a client's request, or a fault.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Event {
    /// The leader generates a KEK, and proposes it at any later time.
    Rotate,
    /// A key is created under any KEK that a voter holds, because a request can be arbitrarily old.
    CreateKey,
    Join(MemberRole),
    Remove,
    Promote,
    Demote,
    /// A voter and its HSM are lost for good, provided that a majority of the voters remains.
    Lose,
    /// A node crashes between importing a KEK and reporting that, or in the middle of a removal.
    Crash,
}

/// Small enough to run for every commit, and large enough to find the injected bugs.
const SMALL: [Scenario; 3] = [
    Scenario {
        members: &[Voter],
        events: &[Join(Voter), Join(Voter)],
        reaches: properties::activation_without_a_raft_quorum,
    },
    Scenario {
        members: &[Voter, Voter, Arbiter],
        events: &[Rotate, Lose],
        reaches: properties::rotation_waits_for_an_hsm,
    },
    Scenario {
        members: &[Voter, Voter],
        events: &[Rotate, Remove],
        reaches: properties::removed_member_has_a_kek_in_use,
    },
];

const LARGE: [Scenario; 9] = [
    Scenario {
        members: &[Voter, Voter, Voter],
        events: &[Join(Voter), Join(Voter), Lose],
        reaches: properties::activation_without_a_raft_quorum,
    },
    Scenario {
        members: &[Voter],
        events: &[Join(Voter), Join(Voter), Demote, Remove, Lose],
        reaches: properties::removed_member_has_a_kek_in_use,
    },
    Scenario {
        members: &[Voter, Voter, Voter],
        events: &[Rotate, Remove, Lose, Crash],
        reaches: properties::no_surviving_voter_holds_a_kek_in_use,
    },
    Scenario {
        members: &[Voter, Voter, Arbiter],
        events: &[Lose, Join(Voter), Remove, Demote, Crash],
        reaches: properties::rotation_waits_for_an_hsm,
    },
    Scenario {
        members: &[Voter],
        events: &[Join(Arbiter), Join(Voter), Remove, Lose, Crash],
        reaches: properties::rotation_waits_for_an_hsm,
    },
    Scenario {
        members: &[Voter, Voter],
        events: &[Join(Learner), Promote, Demote, Remove, Lose],
        reaches: properties::demotion_waits_for_a_quorum,
    },
    Scenario {
        members: &[Voter, Voter, Voter],
        events: &[Demote, Demote, Remove, Remove, Lose],
        reaches: properties::demotion_waits_for_a_quorum,
    },
    Scenario {
        members: &[Voter, Voter, Arbiter],
        events: &[Rotate, Rotate, CreateKey, Remove, Lose, Crash],
        reaches: properties::keys_are_under_different_keks,
    },
    Scenario {
        members: &[Voter, Voter, Voter, Voter, Arbiter],
        events: &[Rotate, Lose, Lose, Remove],
        reaches: properties::rotation_waits_for_an_hsm,
    },
];

fn check(scenario: &Scenario) {
    let search = Protocol::new(*scenario).checker().finish_when(HasDiscoveries::AnyFailures);
    let search = search.spawn_bfs().join();
    let name = format!("{:?} with {:?}", scenario.members, scenario.events);
    println!("{name}: {} states", search.unique_state_count());
    let mut discoveries = search.discoveries();
    // Failures come first, because a failure ends the search before it has found every example.
    for Property { expectation, name: property, .. } in search.model().properties() {
        match (expectation.discovery_is_failure(), discoveries.remove(property)) {
            (true, Some(path)) => {
                panic!("{name} violates \"{property}\" after {:?}", path.into_actions())
            }
            (false, None) => panic!("{name} never reaches \"{property}\""),
            (true, None) | (false, Some(_)) => {}
        }
    }
}

#[test]
fn keys_stay_usable_in_small_scenarios() {
    SMALL.iter().for_each(check);
}

#[test]
fn keys_stay_usable_in_large_scenarios() {
    LARGE.iter().for_each(check);
}
