//! Tests of arbiters, standbys and the preferred zone, which state format 6 added.

use model_types::{MemberRole, Minting, NodeId, ServeOn, Span};
use trust::MemberStatement;

use super::audit::audited;
use super::changes::*;
use super::replica::*;
use crate::*;

const ARBITER: NodeId = NodeId(4);

fn arbiter_token() -> Change {
    let Change::Join(JoinChange::CreateJoinToken(token)) = join_token(2, |_| {}) else {
        panic!("expected a CreateJoinToken change")
    };
    CreateJoinToken { role: MemberRole::Arbiter, ..*token }.into()
}

fn apply_as_arbiter(number: u64, replaces: Option<NodeId>) -> Change {
    apply_to_join(2, number, |request| {
        request.enrolment.clear();
        request.api_address.clear();
        request.zone = Some("c".into());
        request.name = format!("n{}", replaces.map_or(number, |node| node.0));
        request.replaces = replaces;
    })
}

fn prefer(zone: Option<&str>) -> Change {
    let (settings, kek, safeguards, audit, keys, protocols) = Default::default();
    let others =
        PatchAuditSettings { others: PatchSafeguards { settings, kek, safeguards }, audit };
    let others = PatchKeySettings { others, keys };
    let others = PatchServeOn { others, minting: None, serve_on: ServeOn::Leader };
    let others = PatchProtocolSettings { others, protocols };
    PatchPreferredZone { others, zone: zone.map(str::to_owned) }.into()
}

fn demote(node: NodeId) -> Change {
    SetRole { node, role: MemberRole::Learner }.into()
}

fn assert_rejected(replica: &mut Replica, change: impl Into<Change>, reason: &str) {
    let rejection = replica.expect_rejection(change).to_string();
    assert!(rejection.contains(reason), "{rejection}");
}

/// Ends with the voters 1 and 2, the standby 3 and the arbiter 4.
pub(super) fn history() -> (Replica, Vec<Command>) {
    let mut replica = audited();
    let changes = [
        SwitchFormat { to: 6 }.into(),
        BeginAccess { minting: Minting::Open }.into(),
        arbiter_token(),
        apply_as_arbiter(4, None),
        approve(&MemberStatement { enrolment: Vec::new(), ..statement(4) }),
        demote(N3),
        RecordStandbyProgress([(N3, START_TIME)].into()).into(),
        prefer(Some("a")),
    ];
    let commands = changes.map(|change| {
        let command = replica.command(change);
        replica.run(&command).unwrap();
        command
    });
    (replica, commands.into())
}

#[test]
fn arbiters_roles_and_the_preferred_zone_need_format_6() {
    let mut replica = audited();
    for change in [arbiter_token(), demote(N3), prefer(Some("a"))] {
        assert_rejected(&mut replica, change, "format 6");
    }
}

#[test]
fn arbiter_token_admits_one_arbiter_and_nothing_else() {
    let replica = &mut history().0;
    assert_eq!(replica.expect_rejection(apply_to_join(2, 9, |_| {})), Reject::JoinRefused);
    assert_rejected(replica, apply_as_arbiter(9, None), "at most one arbiter");
    replica.expect_ok(apply_as_arbiter(9, Some(ARBITER)));
    replica.expect_ok(SetStanding { node: ARBITER, standing: MembershipState::Removed });
    assert_rejected(replica, apply_as_arbiter(8, Some(N2)), "only replace another arbiter");
}

#[test]
fn only_one_of_two_waiting_arbiters_can_be_approved() {
    let replica = &mut history().0;
    replica.expect_ok(SetStanding { node: ARBITER, standing: MembershipState::Removed });
    replica.expect_ok(apply_as_arbiter(5, None));
    replica.expect_ok(apply_as_arbiter(6, None));
    let approval =
        |number| approve(&MemberStatement { enrolment: Vec::new(), ..statement(number) });
    replica.expect_ok(approval(5));
    assert_rejected(replica, approval(6), "at most one arbiter");
}

#[test]
fn arbiter_keeps_its_role_and_is_never_the_last_voter() {
    let replica = &mut history().0;
    assert_rejected(replica, SetRole { node: ARBITER, role: MemberRole::Voter }, "arbiter");
    assert_rejected(replica, SetRole { node: N2, role: MemberRole::Arbiter }, "arbiter");
    let api_address = "kms.example:443".into();
    replica.expect_ok(MoveMember {
        node: ARBITER,
        api_address,
        peer_address: "c:1".into(),
        zone: None,
    });
    assert_eq!(view::member(&replica.records, ARBITER).unwrap().unwrap().api_address, "");
    replica.expect_ok(demote(N2));
    assert_rejected(replica, demote(N1), "last voter");
    assert_rejected(
        replica,
        SetStanding { node: N1, standing: MembershipState::Removed },
        "last voter",
    );
}

#[test]
fn kek_needs_a_majority_of_all_voters_and_the_arbiter_is_no_holder() {
    let replica = &mut history().0;
    replica.expect_ok(SetRole { node: N3, role: MemberRole::Voter });
    replica.expect_ok(propose(2, &[N1, N2, N3, ARBITER]));
    replica.expect_ok(acknowledge(2, N1));
    replica.expect_ok(acknowledge(2, N2));
    assert_rejected(replica, acknowledge(2, ARBITER), "no share");
    assert_eq!(replica.epoch_state(2), EpochState::Distributing);
    replica.expect_ok(acknowledge(2, N3));
    assert_eq!(replica.epoch_state(2), EpochState::Active);
}

#[test]
fn clock_counts_the_arbiter_but_no_standby() {
    let later = START_TIME.plus(Span::from_hours(1));
    let cases: [(&[NodeId], bool); 4] =
        [(&[N1, ARBITER], true), (&[N1, N2], true), (&[N1, N3], false), (&[ARBITER], false)];
    for (nodes, advances) in cases {
        let mut replica = history().0;
        let _ =
            replica.submit(Tick { readings: nodes.iter().map(|node| (*node, later)).collect() });
        assert_eq!(view::now(&replica.records).unwrap() == later, advances, "{nodes:?}");
    }
}

#[test]
fn checkpoint_needs_a_majority_of_the_voters_only() {
    for (signers, is_enough) in [([N1, ARBITER], true), ([N1, N3], false)] {
        let mut replica = history().0;
        replica.expect_ok(SealHead { signed: None, offer: false });
        let size = view::audit_log(&replica.records).unwrap().unwrap().marked.unwrap().0;
        replica.expect_ok(SealHead { signed: Some((size, "line".into())), offer: true });
        replica.expect_ok(Cosign { size, members: signers.map(|node| (node, vec![1])).into() });
        assert_eq!(view::cosigned(&replica.records).unwrap().is_some(), is_enough, "{signers:?}");
    }
}

#[test]
fn preferred_zone_must_have_a_voter_that_can_lead() {
    let replica = &mut history().0;
    assert_rejected(replica, prefer(Some("c")), "a voter with an HSM: a");
    assert_eq!(view::preferred_zone(&replica.records).unwrap().as_deref(), Some("a"));
    replica.expect_ok(prefer(None));
    assert_eq!(view::preferred_zone(&replica.records).unwrap(), None);
}

#[test]
fn restore_forgets_the_layout() {
    let mut replica = history().0;
    replica.create_successor(&plan(&replica)).unwrap();
    assert_eq!(view::preferred_zone(&replica.records).unwrap(), None);
    assert!(view::standby_progress(&replica.records).unwrap().is_empty());
}
