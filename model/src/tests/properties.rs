//! Property tests over random sequences of valid and invalid commands.
//!
//! [`Replica::run`] checks the record invariants after each command. The tests here also check that
//! two replicas agree, and that repeating a command has no further effect.

use model_types::{Epoch, KitId, NodeId, Span, Time, TokenId, Version};

use proptest::prelude::*;

use super::changes::*;
use super::replica::*;
use super::samples;
use crate::{
    CancelKeyDestruction, CancelVersionDestruction, Change, ClusterCaChange, ClusterChange,
    Command, DisableKey, DisableVersion, DropKit, Effects, EnableKey, EnableVersion, EpochState,
    EvictLost, ExposureChange, ForgetEpoch, JoinChange, KekChange, KekPolicyPatch, KeyChange,
    KeyPatch, KitChange, MemberChange, MembershipState, MoveMember, NextVersion, PatchKekPolicy,
    PatchSettings, Principal, ProposeEscrowedEpoch, Receipt, Reject, RetireEpoch, RevokeToken,
    Rewrap, RewrappedVersion, RotateExposed, RotateKey, ScheduleKeyDestruction,
    ScheduleVersionDestruction, SetStanding, SettingsPatch, SuccessionChange, SwitchFormat, Tick,
    UpdateKey, WrappedMaterial, apply, view,
};

/// Random bytes from which a test command is derived. They select from small pools of names and
/// ids, so that commands interact.
pub(super) type CommandSeed = [u8; 6];

pub(super) const NAMES: [&str; 3] = ["a", "b", "c"];

fn change(replica: &Replica, seed: CommandSeed) -> Change {
    let [kind, a, b, c, d, _] = seed.map(u64::from);
    let to_u32 = |number: u64| u32::try_from(number).expect("seed values are single bytes");
    let name = NAMES[usize::from(seed[1]) % 3];
    let key = view::key(&replica.records, &model_types::Namespace::default(), name).unwrap();
    let primary = key.as_ref().map_or(1, |key| key.primary.0);
    let cluster = view::cluster(&replica.records).unwrap().expect("it was initialised");
    let active = cluster.active_epoch.0;
    let latest = cluster.latest_epoch.0;
    // Choose mostly valid arguments, and occasionally invalid ones.
    let version = Version(if b % 4 == 0 { to_u32(c % 5) } else { 1 + to_u32(b) % primary });
    let epoch = if c % 4 == 0 { to_u32(d % 6) } else { active };
    let revision = (d % 5 == 0).then(|| key.as_ref().map(|key| key.revision)).flatten();
    let mut target = target(name);
    target.revision =
        revision.map(|revision| model_types::Revision(revision.0 + u64::from(d % 2 == 0)));
    let after = match b % 3 {
        0 => None,
        1 => Some(DAY),
        _ => Some(Span(b * HOUR.0)),
    };
    let node = NodeId(1 + a % 6);
    match kind % 37 {
        0 | 1 => {
            create(&if b % 4 == 0 { name.into() } else { format!("k{}", replica.index) }, |new| {
                new.wrapped = wrapped(epoch);
                new.rotation_period = (b % 2 == 0).then_some(Span((1 + b) * HOUR.0));
                new.deletion_protection = c % 7 == 0;
                new.description = "d".repeat(usize::from(seed[4]) * 4);
            })
        }
        2 => Change::from(UpdateKey {
            target,
            patch: KeyPatch {
                description: (b % 2 == 0).then(|| "x".repeat(usize::from(seed[3]) * 20)),
                labels: (0..c % 9)
                    .map(|n| {
                        (
                            label(&format!("l{}", n + d)),
                            (b % 3 != 0).then(|| label(&"v".repeat(63))),
                        )
                    })
                    .collect(),
                clear_labels: b % 5 == 0,
                rotation_period: match c % 3 {
                    0 => None,
                    1 => Some(None),
                    _ => Some(Some(Span(1 + c * HOUR.0))),
                },
                deletion_protection: (d % 3 == 0).then_some(b % 2 == 0),
            },
        }),
        3 | 4 => {
            let from = Version(if b % 5 == 0 { to_u32(c % 5) } else { primary });
            Change::from(RotateKey { target, from, wrapped: wrapped(epoch) })
        }
        5 => Change::from(EnableKey { target }),
        6 => Change::from(DisableKey { target }),
        7 => Change::from(ScheduleKeyDestruction { target, after }),
        8 => Change::from(CancelKeyDestruction { target }),
        9 => Change::from(EnableVersion { target, version }),
        10 => Change::from(DisableVersion { target, version }),
        11 | 12 => Change::from(ScheduleVersionDestruction { target, version, after }),
        13 => Change::from(CancelVersionDestruction { target, version }),
        14 | 15 => {
            let ahead = |n: u64| (NodeId(n), replica.now.plus(Span(a * b * c * 1_000)));
            Change::from(Tick { readings: (1..=d % 6).map(ahead).collect() })
        }
        16 => token(20 + a % 5),
        17 => Change::from(RevokeToken { id: TokenId(id(20 + a % 5)) }),
        18 => join_token(30 + a % 3, |token| {
            token.uses = to_u32(b % 3);
            token.ttl = Span(c * MINUTE.0);
        }),
        19 => request_join([1, 30, 31][usize::from(seed[2]) % 3], 2 + a % 5, |_| {}),
        20 => match view::joins(&replica.records).unwrap().get(usize::from(seed[2]) % 4) {
            Some(join) => approve(&join.statement),
            None => approve(&statement(9)),
        },
        21 => {
            let standings =
                [MembershipState::Admitted, MembershipState::Cordoned, MembershipState::Removed];
            Change::from(SetStanding { node, standing: standings[usize::from(seed[2]) % 3] })
        }
        22 => Change::from(MoveMember {
            node,
            api_address: "a".repeat(usize::from(seed[2]) * 20),
            peer_address: "p".into(),
            zone: None,
        }),
        23 => {
            let nodes: Vec<_> = (1..=b % 6).map(NodeId).collect();
            propose(latest + u32::from(c % 5 != 0), &nodes)
        }
        24..=27 => acknowledge(if c % 5 == 0 { to_u32(d % 6) } else { latest }, NodeId(1 + a % 4)),
        28 => {
            let outgoing = view::epochs(&replica.records).unwrap().into_iter().find(|epoch| {
                epoch.epoch.0 != active
                    && view::count_under_epoch(&replica.records, epoch.epoch).unwrap() > 0
            });
            let from = outgoing.map_or(Epoch(to_u32(b % 6)), |epoch| epoch.epoch);
            let actual =
                view::versions_under_epoch(&replica.records, from, None, 2 + usize::from(seed[2]))
                    .unwrap();
            let item = |(key, version)| RewrappedVersion { key, version, wrapped: wrapped(epoch) };
            Change::from(Rewrap { from, items: actual.into_iter().map(item).collect() })
        }
        30 => Change::from(SwitchFormat {
            to: to_u32(d % 4).try_into().expect("the value is below 4"),
        }),
        31 => kit(40 + a % 3, |kit| {
            kit.threshold = to_u32(b % 4).try_into().expect("the value is below 4");
            kit.name = if c % 5 == 0 { "same".into() } else { format!("kit-{a}") };
        }),
        32 => Change::from(DropKit { id: KitId(id(40 + a % 3)) }),
        33 => {
            let nodes: Vec<_> = (1..=b % 6).map(NodeId).collect();
            let pinned = view::kits(&replica.records).unwrap();
            let escrow = pinned.iter().map(|kit| (kit_statement(kit).id, vec![9; 384]));
            let unknown_kit = (d % 5 == 0).then(|| (KitId(id(49)), vec![9; 384]));
            Change::from(ProposeEscrowedEpoch {
                epoch: new_epoch(latest + u32::from(c % 5 != 0), &nodes),
                escrow: escrow.chain(unknown_kit).collect(),
            })
        }
        34 => Change::from(PatchKekPolicy {
            settings: SettingsPatch::default(),
            kek: KekPolicyPatch {
                rotation_period: Some(Span(b * HOUR.0)),
                wraps_max: (c % 2 == 0).then_some(40 + d),
                rewrap_rate: Some(to_u32(c)),
            },
        }),
        35 => Change::from(EvictLost { node, keys: b }),
        36 => Change::from(RotateExposed {
            node,
            upto: key.as_ref().filter(|_| d % 4 > 0).map(|key| key.id),
            passed: b,
            items: key
                .iter()
                .map(|key| NextVersion {
                    key: key.id,
                    from: Version(primary),
                    wrapped: wrapped(epoch),
                })
                .collect(),
        }),
        _ => match b % 4 {
            0 | 1 => {
                let epochs = view::epochs(&replica.records).unwrap();
                let oldest = epochs.iter().find(|epoch| epoch.state == EpochState::Draining);
                let any = Epoch(1 + to_u32(a) % latest);
                Change::from(RetireEpoch { epoch: oldest.map_or(any, |epoch| epoch.epoch) })
            }
            2 => Change::from(ForgetEpoch { epoch: Epoch(1 + to_u32(a) % latest), node }),
            _ => Change::from(PatchSettings(SettingsPatch {
                min_destruction_after: Some(Span(c * HOUR.0)),
                idempotency_window: Some(Span(d * HOUR.0)),
            })),
        },
    }
}

pub(super) fn command(replica: &mut Replica, seed: CommandSeed) -> Command {
    let change = change(replica, seed);
    let log = view::now(&replica.records).unwrap();
    replica.now = Time(log.0 + u64::from(seed[5]) * 300 - 15_000);
    let mut command = replica.command(change);
    match seed[5] % 4 {
        0 => command.by = Principal::Cluster,
        1 => command.by = Principal::Unrecognized("token:bob".into()),
        _ => {}
    }
    if seed[5].is_multiple_of(3) {
        command.idempotency = Some(idempotency_key(NAMES[usize::from(seed[4]) % 3], seed[3] % 2));
    }
    command
}

/// Returns the records that must stay the same when one of the cluster's background commands is
/// applied a second time. This excludes the deduplication records, which may expire, and the
/// `Cluster` record, whose revision changes.
fn stable_records(records: &Map) -> Map {
    let is_volatile = |record: &[u8]| (10..=13).contains(&record[0]) || record[0] == 17;
    records
        .iter()
        .filter(|(record, _)| !is_volatile(record))
        .map(|(record, bytes)| (record.clone(), bytes.clone()))
        .collect()
}

/// Whether the cluster issues this change itself. Such changes are not deduplicated, so they must
/// be idempotent.
fn must_be_idempotent(change: &Change) -> bool {
    let own = [
        "Tick",
        "RotateKey",
        "RequestJoin",
        "ProposeEpoch",
        "AcknowledgeEpoch",
        "Rewrap",
        "RetireEpoch",
        "ForgetEpoch",
        "SwitchFormat",
        "PinKit",
        "DropKit",
        "ProposeEscrowedEpoch",
        "EvictLost",
        "PatchKekPolicy",
    ];
    own.contains(&change.name())
}

/// Returns all wrapped key material in a change. The match is exhaustive so that new changes must
/// be added here.
fn blobs(change: &mut Change) -> Vec<&mut WrappedMaterial> {
    match change {
        Change::Ca(crate::CaChange::CreateCa(new)) => vec![&mut new.key.wrapped],
        Change::Ca(crate::CaChange::RollOverCa(rollover)) => vec![&mut rollover.wrapped],
        Change::Ca(crate::CaChange::CreateLinkedCa(linked)) => vec![&mut linked.new.key.wrapped],
        Change::Ca(crate::CaChange::RollOverLinkedCa(linked)) => vec![&mut linked.rollover.wrapped],
        Change::Audit(crate::AuditChange::AddAuditKey(it)) => vec![&mut it.key.wrapped],
        Change::Cluster(change) => match change {
            ClusterChange::Initialise(first) => vec![&mut first.authority_key.wrapped],
            ClusterChange::Tick(_)
            | ClusterChange::PatchSettings(_)
            | ClusterChange::SwitchFormat(_)
            | ClusterChange::BeginCertificateNames(_)
            | ClusterChange::PatchSafeguards(_)
            | ClusterChange::PatchAuditSettings(_)
            | ClusterChange::PatchKeySettings(_)
            | ClusterChange::PatchMinting(_)
            | ClusterChange::PatchServeOn(_)
            | ClusterChange::PatchProtocolSettings(_)
            | ClusterChange::PatchPreferredZone(_)
            | ClusterChange::PatchBackupBeforeUse(_)
            | ClusterChange::PatchKeyProtection(_)
            | ClusterChange::PatchKekPolicy(_) => Vec::new(),
        },
        Change::Key(change) => match change {
            KeyChange::CreateKey(new) => vec![&mut new.wrapped],
            KeyChange::RotateKey(it) => vec![&mut it.wrapped],
            KeyChange::StageVersion(it) => vec![&mut it.0.wrapped],
            KeyChange::CreateKeyWith(it) => vec![&mut it.key.wrapped],
            KeyChange::BeginImport(it) => vec![&mut it.import_key.wrapped],
            KeyChange::ImportMaterial(it) => vec![&mut it.wrapped],
            KeyChange::RestoreKey(it) => {
                it.versions.iter_mut().flat_map(|(stored, _)| &mut stored.wrapped).collect()
            }
            KeyChange::RestoreKeyWith(it) => {
                it.restore.versions.iter_mut().flat_map(|(stored, _)| &mut stored.wrapped).collect()
            }
            KeyChange::PutTransitKey(it) => {
                it.versions.iter_mut().flat_map(|stored| &mut stored.wrapped).collect()
            }
            KeyChange::CreateObject(it) => [&mut it.object]
                .into_iter()
                .chain(&mut it.public)
                .map(|it| &mut it.key.wrapped)
                .collect(),
            KeyChange::CreateTaggedKey(it) => vec![&mut it.key.wrapped],
            KeyChange::RotateOnDemand(it) => vec![&mut it.0.wrapped],
            KeyChange::LinkKey(new) => vec![&mut new.key.wrapped],
            KeyChange::RecoverKey(recovery) => {
                recovery.material.iter_mut().map(|material| &mut material.wrapped).collect()
            }
            KeyChange::LinkVersion(new) => vec![&mut new.rotation.wrapped],
            KeyChange::UpdateKey(_)
            | KeyChange::ReleaseName(_)
            | KeyChange::RestoreName(_)
            | KeyChange::DeleteKey(_)
            | KeyChange::RestoreDeletedKey(_)
            | KeyChange::PutAlias(_)
            | KeyChange::DeleteAlias(_)
            | KeyChange::SetTags(_)
            | KeyChange::DeleteMaterial(_)
            | KeyChange::SetAttributes(_)
            | KeyChange::RevokeObject(_)
            | KeyChange::AmendKey(_)
            | KeyChange::TakeStep(_)
            | KeyChange::SetPrimary(_)
            | KeyChange::AcceptExposure(_)
            | KeyChange::StoreChain(_)
            | KeyChange::EnableKey(_)
            | KeyChange::DisableKey(_)
            | KeyChange::ScheduleKeyDestruction(_)
            | KeyChange::CancelKeyDestruction(_)
            | KeyChange::EnableVersion(_)
            | KeyChange::DisableVersion(_)
            | KeyChange::ScheduleVersionDestruction(_)
            | KeyChange::CancelVersionDestruction(_) => Vec::new(),
        },
        Change::Join(change) => match change {
            JoinChange::CreateJoinToken(_)
            | JoinChange::RequestJoin(_)
            | JoinChange::ApproveJoin(_)
            | JoinChange::ApplyToJoin(_)
            | JoinChange::GrantJoins(_)
            | JoinChange::AdmitGranted(_)
            | JoinChange::RevokeJoinToken(_) => Vec::new(),
        },
        Change::Member(change) => match change {
            MemberChange::SetStanding(_)
            | MemberChange::MoveMember(_)
            | MemberChange::SetRole(_)
            | MemberChange::RecordStandbyProgress(_)
            | MemberChange::PurgeCopies(_)
            | MemberChange::RecordPurge(_)
            | MemberChange::NameOperators(_)
            | MemberChange::RotateOperators(_) => Vec::new(),
        },
        Change::Kek(change) => match change {
            KekChange::Rewrap(it) => it.items.iter_mut().map(|item| &mut item.wrapped).collect(),
            KekChange::ProposeEpoch(_)
            | KekChange::AcknowledgeEpoch(_)
            | KekChange::RetireEpoch(_)
            | KekChange::ForgetEpoch(_)
            | KekChange::ProposeTwiceEscrowedEpoch(_)
            | KekChange::ProposeEscrowedEpoch(_) => Vec::new(),
        },
        Change::Sink(crate::SinkChange::PutSink(it)) => {
            it.key.iter_mut().map(|key| &mut key.wrapped).collect()
        }
        Change::Audit(_)
        | Change::Access(_)
        | Change::Namespace(_)
        | Change::Policy(_)
        | Change::Issuer(_)
        | Change::Approval(_)
        | Change::Use(_)
        | Change::Sink(_)
        | Change::Backup(_)
        | Change::Ca(_)
        | Change::CaAccess(_)
        | Change::Acme(_)
        | Change::Witness(_) => Vec::new(),
        Change::Kit(change) => match change {
            KitChange::PinKit(_) | KitChange::DropKit(_) => Vec::new(),
        },
        Change::Succession(change) => match change {
            SuccessionChange::RotateSucceeded(it) => {
                it.items.iter_mut().map(|item| &mut item.wrapped).collect()
            }
        },
        Change::Exposure(change) => match change {
            ExposureChange::RotateExposed(it) => {
                it.items.iter_mut().map(|item| &mut item.wrapped).collect()
            }
            ExposureChange::EvictLost(_) => Vec::new(),
        },
        Change::ClusterCa(change) => match change {
            ClusterCaChange::RotateAuthority(it) => vec![&mut it.key.wrapped],
            ClusterCaChange::AdvanceAuthority(_) | ClusterCaChange::DropFormerAuthority(_) => {
                Vec::new()
            }
        },
    }
}

/// Every change must reject key material that is not wrapped under the active KEK epoch, or a KEK
/// rotation could miss that material.
#[test]
fn every_change_rejects_material_under_an_inactive_epoch() {
    let histories = [
        (Replica::empty(), samples::commands()),
        (samples::format_2_history().0, samples::format_3_commands()),
        (samples::format_2_history().0, samples::enrolment_commands()),
        (super::linked::cluster(), super::linked::history().1),
        (
            {
                let mut replica = samples::format_2_history().0;
                replica.create_successor(&plan(&replica)).expect("the recovery plan is valid");
                replica
            },
            samples::successor_commands(),
        ),
    ];
    let mut covered = std::collections::BTreeSet::new();
    for (mut replica, commands) in histories {
        // Use fresh operation ids, so that no command is deduplicated.
        replica.operations = 1_000;
        for command in commands {
            let command =
                Command { operation: replica.command(command.change.clone()).operation, ..command };
            let count = blobs(&mut command.change.clone()).len();
            for (item, other) in (0..count).flat_map(|item| (0..7).map(move |other| (item, other)))
            {
                let mut moved = command.clone();
                let blob = blobs(&mut moved.change).swap_remove(item);
                if blob.epoch == Epoch(other) {
                    continue;
                }
                let active_epoch = blob.epoch;
                blob.epoch = Epoch(other);
                let rejection = replica.clone().run(&moved);
                assert_eq!(
                    rejection,
                    Err(Reject::StaleEpoch { active: active_epoch }),
                    "{moved:?}"
                );
                covered.insert(samples::name(&command.change));
            }
            replica.run(&command).expect("the unmodified command is accepted");
        }
    }
    let expected = [
        "create-key",
        "create-linked-ca",
        "initialise",
        "link-key",
        "link-version",
        "rewrap",
        "roll-over-linked-ca",
        "rotate-authority",
        "rotate-exposed",
        "rotate-key",
        "rotate-succeeded",
    ];
    assert_eq!(covered, expected.map(String::from).into());
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 256, ..ProptestConfig::default() })]

    #[test]
    fn every_invariant_survives_every_sequence(
        story in proptest::collection::vec(any::<CommandSeed>(), 1..80),
    ) {
        let mut replica = Replica::three_nodes();
        let to = u16::try_from(1 + story.len() % 3).expect("the format is at most 3");
        replica.expect_ok(SwitchFormat { to });
        for name in NAMES {
            replica.expect_ok(create(name, |_| {}));
        }
        for dice in story {
            let command = command(&mut replica, dice);
            let mut other = replica.clone();
            let outcome = replica.run(&command);
            prop_assert_eq!(&other.run(&round_trip(&command)), &outcome);
            prop_assert_eq!(&other.records, &replica.records, "replicas agree");

            let Ok(answer) = outcome else { continue };
            let before = replica.records.clone();
            let again = replica.run(&command);
            if command.by != Principal::Cluster {
                prop_assert_eq!(&replica.records, &before, "a repeated command was applied twice");
                match (answer.receipt, again) {
                    (Receipt::Token(token), Err(Reject::AlreadyDone { id })) => {
                        prop_assert_eq!(token.id, id);
                    }
                    (Receipt::JoinToken(token), Err(Reject::AlreadyDone { id })) => {
                        prop_assert_eq!(token.id, id);
                    }
                    (receipt, again) => {
                        // A repeated command must return the same result as the first time. Ignore
                        // the flag that marks a response as replayed, which may differ.
                        prop_assert_eq!(Ok(receipt), again.map(|answer| answer.receipt));
                    }
                }
            } else if must_be_idempotent(&command.change) {
                prop_assert_eq!(stable_records(&replica.records), stable_records(&before), "{:?}", command);
            }
        }
    }

    /// A replica accepts or rejects a corrupted command, but never panics.
    #[test]
    fn a_command_of_damaged_bytes_never_panics(
        dice in any::<CommandSeed>(),
        at in any::<prop::sample::Index>(),
        damage in 1_u8..,
    ) {
        let mut replica = Replica::three_nodes();
        replica.expect_ok(create("a", |_| {}));
        let mut bytes = trust::encode(&command(&mut replica, dice));
        let at = at.index(bytes.len());
        bytes[at] ^= damage;
        if let Ok(command) = trust::decode::<Command>(&bytes) {
            match apply(&replica.records, (1, replica.index + 1), &command) {
                Ok((changes, outcome)) => prop_assert!(outcome.is_ok() || changes == Effects::default()),
                // The only command that may stop a replica is an upgrade to an unsupported state
                // format.
                Err(_) => {
                    let Change::Cluster(ClusterChange::SwitchFormat(switch)) = command.change else {
                        panic!("{command:?} stops a replica")
                    };
                    prop_assert!(switch.to > crate::FORMAT);
                }
            }
        }
    }
}
