//! Tests of the replicated clock.

use model_types::{NodeId, Span, Time};

use super::changes::*;
use super::replica::*;
use crate::{Change, Reject, SetStanding, Tick, view};

fn tick(readings: &[(NodeId, u64)]) -> Change {
    let at = |minutes: u64| BEGIN.plus(Span(minutes * MINUTE.0));
    Change::from(Tick {
        readings: readings.iter().map(|(node, minutes)| (*node, at(*minutes))).collect(),
    })
}

fn minutes(replica: &Replica) -> u64 {
    (view::now(&replica.records).unwrap().0 - BEGIN.0) / MINUTE.0
}

#[test]
fn time_is_the_maximum_of_all_times_seen() {
    let mut replica = Replica::of_three();
    for (at, expected) in [(0, BEGIN), (60_000, BEGIN.plus(MINUTE)), (30_000, BEGIN.plus(MINUTE))] {
        replica.now = BEGIN.plus(Span(at));
        replica.ok(token(20 + at / 1000));
        assert_eq!(view::now(&replica.records).unwrap(), expected);
    }
    replica.now = Time(0);
    replica.ok(token(99));
    let made = view::token(&replica.records, model_types::TokenId(id(99))).unwrap().unwrap();
    assert_eq!(made.created_at, BEGIN.plus(MINUTE), "new records use the replicated clock");
}

#[test]
fn one_clock_does_not_carry_time_far() {
    let mut replica = Replica::of_three();
    replica.now = BEGIN.plus(Span(MINUTE.0 + 1));
    assert_eq!(replica.no(token(20)), Reject::ClockAhead { log: BEGIN });
    replica.now = BEGIN.plus(MINUTE);
    replica.ok(token(20));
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
        let mut replica = Replica::of_three();
        let outcome = replica.tell(tick(&readings));
        match expected {
            Some(expected) => assert_eq!(minutes(&replica), expected, "{readings:?}"),
            None => assert_eq!(outcome, Err(Reject::ClockUnwitnessed), "{readings:?}"),
        }
    }
}

#[test]
fn a_tick_does_not_turn_time_back() {
    let mut replica = Replica::of_three();
    replica.ok(tick(&[(N1, 10), (N2, 10)]));
    replica.ok(tick(&[(N1, 5), (N2, 5), (N3, 5)]));
    assert_eq!(minutes(&replica), 10);
}

#[test]
fn those_who_do_not_vote_do_not_witness() {
    let mut replica = Replica::of_three();
    replica.ok(SetStanding { node: N3, standing: crate::Standing::Removed });
    assert_eq!(replica.no(tick(&[(N1, 1), (N3, 1)])), Reject::ClockUnwitnessed);
    replica.ok(tick(&[(N1, 1), (N2, 1)]));
}

#[test]
fn before_the_beginning_there_is_nothing() {
    let mut replica = Replica::empty();
    let all = [
        tick(&[(N1, 1)]),
        create("k", |_| {}),
        token(20),
        propose(2, &[N1]),
        join_token(1, |_| {}),
    ];
    for change in all {
        // An empty log's clock is at zero, so a current timestamp would be rejected as too far
        // ahead.
        let mut command = replica.command(change);
        command.at = Time(0);
        assert_eq!(replica.run(&command), Err(Reject::Uninitialised));
    }
    replica.ok(initialise());
    assert_eq!(view::now(&replica.records).unwrap(), BEGIN);
    assert_eq!(replica.no(initialise()), Reject::Initialised);
}
