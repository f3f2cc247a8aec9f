//! Tests of the replicated clock.

use model_types::{NodeId, Span, Time};

use super::changes::*;
use super::replica::*;
use crate::{Change, Reject, SetStanding, Tick, view};

fn tick(readings: &[(NodeId, u64)]) -> Change {
    let at = |minutes: u64| START_TIME.plus(Span(minutes * MINUTE.0));
    Change::from(Tick {
        readings: readings.iter().map(|(node, minutes)| (*node, at(*minutes))).collect(),
    })
}

fn minutes(replica: &Replica) -> u64 {
    (view::now(&replica.records).unwrap().0 - START_TIME.0) / MINUTE.0
}

#[test]
fn time_is_the_maximum_of_all_times_seen() {
    let mut replica = Replica::three_nodes();
    for (at, expected) in
        [(0, START_TIME), (60_000, START_TIME.plus(MINUTE)), (30_000, START_TIME.plus(MINUTE))]
    {
        replica.now = START_TIME.plus(Span(at));
        replica.expect_ok(token(20 + at / 1000));
        assert_eq!(view::now(&replica.records).unwrap(), expected);
    }
    replica.now = Time(0);
    replica.expect_ok(token(99));
    let created = view::token(&replica.records, model_types::TokenId(id(99))).unwrap().unwrap();
    assert_eq!(created.created_at, START_TIME.plus(MINUTE), "new records use the replicated clock");
}

#[test]
fn single_clock_cannot_jump_far_ahead() {
    let mut replica = Replica::three_nodes();
    replica.now = START_TIME.plus(Span(MINUTE.0 + 1));
    assert_eq!(replica.expect_rejection(token(20)), Reject::ClockAhead { log: START_TIME });
    replica.now = START_TIME.plus(MINUTE);
    replica.expect_ok(token(20));
}

#[test]
fn a_majority_moves_time_to_its_median() {
    for (readings, expected) in [
        (vec![(N1, 10), (N2, 20), (N3, 90)], Some(20)),
        (vec![(N1, 90), (N2, 90), (N3, 0)], Some(90)),
        (vec![(N1, 10), (N2, 99)], Some(10)),
        (vec![(N1, 10)], None),
        (vec![], None),
        (vec![(N1, 10), (NodeId(7), 10), (NodeId(8), 10)], None),
    ] {
        let mut replica = Replica::three_nodes();
        let outcome = replica.submit(tick(&readings));
        match expected {
            Some(expected) => assert_eq!(minutes(&replica), expected, "{readings:?}"),
            None => assert_eq!(outcome, Err(Reject::ClockUnwitnessed), "{readings:?}"),
        }
    }
}

#[test]
fn a_tick_does_not_turn_time_back() {
    let mut replica = Replica::three_nodes();
    replica.expect_ok(tick(&[(N1, 10), (N2, 10)]));
    replica.expect_ok(tick(&[(N1, 5), (N2, 5), (N3, 5)]));
    assert_eq!(minutes(&replica), 10);
}

#[test]
fn readings_of_non_voters_are_ignored() {
    let mut replica = Replica::three_nodes();
    replica.expect_ok(SetStanding { node: N3, standing: crate::MembershipState::Removed });
    assert_eq!(replica.expect_rejection(tick(&[(N1, 1), (N3, 1)])), Reject::ClockUnwitnessed);
    replica.expect_ok(tick(&[(N1, 1), (N2, 1)]));
}

#[test]
fn changes_are_rejected_before_initialization() {
    let mut replica = Replica::empty();
    let all = [
        tick(&[(N1, 1)]),
        create("k", |_| {}),
        token(20),
        propose(2, &[N1]),
        join_token(1, |_| {}),
    ];
    for change in all {
        // Use timestamp 0. Before the cluster is initialized, the state machine's clock is at zero,
        // and a current timestamp would be rejected as too far ahead instead of with the error
        // under test.
        let mut command = replica.command(change);
        command.at = Time(0);
        assert_eq!(replica.run(&command), Err(Reject::Uninitialised));
    }
    replica.expect_ok(initialise());
    assert_eq!(view::now(&replica.records).unwrap(), START_TIME);
    assert_eq!(replica.expect_rejection(initialise()), Reject::Initialised);
}
