//! Tests of recovery kits (offline keys for disaster recovery) and of the KEK copies wrapped for
//! them.

use model_types::{Epoch, KitId, Lineage, Minting, NodeId};

use super::audit::audited;
use super::changes::*;
use super::replica::*;
use crate::{
    BeginAccess, Change, Command, DropKit, FORMAT_7, FORMAT_8, ProposeTwiceEscrowedEpoch, Receipt,
    Reject, RetireEpoch, SwitchFormat, view,
};

const ALL: [NodeId; 3] = [N1, N2, N3];

fn replica() -> Replica {
    let mut replica = Replica::three_nodes();
    replica.expect_ok(SwitchFormat { to: 2 });
    replica
}

fn unpin(number: u64) -> Change {
    Change::from(DropKit { id: KitId(id(number)) })
}

fn escrowed(replica: &Replica, epoch: u32) -> Vec<KitId> {
    view::escrow(&replica.records, Epoch(epoch)).unwrap().into_keys().collect()
}

#[test]
fn kit_registration_is_validated_and_idempotent() {
    let mut replica = replica();
    replica.assert_results([
        (kit(40, |_| {}), "kit kit-40"),
        (kit(40, |_| {}), "kit kit-40"),
        (
            kit(40, |kit| kit.threshold = 3),
            "the kit a5a5a5a5a5a5a5a50000000000000028 exists already",
        ),
        (
            kit(41, |kit| kit.name = "kit-40".into()),
            "a kit of this name or public key exists already",
        ),
        (
            kit(41, |kit| kit.public = vec![40; 422]),
            "a kit of this name or public key exists already",
        ),
        (
            kit(41, |kit| kit.threshold = 0),
            "a kit's threshold must be from 1 to its number of shares, got 0 of 3",
        ),
        (
            kit(41, |kit| kit.threshold = 4),
            "a kit's threshold must be from 1 to its number of shares, got 4 of 3",
        ),
        (kit(41, |kit| kit.lineage = Lineage(id(9))), "the kit is for another lineage"),
        (
            kit(41, |kit| kit.public = vec![41; 3_800]),
            "the record takes 3953 bytes, but must take at most 3900",
        ),
        (unpin(40), "kit kit-40"),
        (unpin(40), "the kit a5a5a5a5a5a5a5a50000000000000028 does not exist"),
        (kit(40, |kit| kit.threshold = 3), "kit kit-40"),
    ]);
    let Receipt::Kit(pinned) = replica.expect_ok(kit(42, |_| {})) else { panic!("not a kit") };
    assert_eq!(pinned.pinned_at, replica.now, "the time must come from the replicated clock");
    for number in 43..49 {
        replica.expect_ok(kit(number, |_| {}));
    }
    let ninth = replica.expect_rejection(kit(50, |_| {})).to_string();
    assert_eq!(ninth, "the state does not allow that: 8 kits are pinned already");
}

#[test]
fn escrow_is_deleted_when_an_epoch_ends() {
    let mut replica = replica();
    replica.expect_ok(kit(40, |_| {}));
    replica.expect_ok(kit(41, |_| {}));
    replica.assert_results([
        (
            propose_escrowed(2, &ALL, &[49]),
            "the kit a5a5a5a5a5a5a5a50000000000000031 does not exist",
        ),
        (
            propose_escrowed(3, &ALL, &[40]),
            "the state does not allow that: expected epoch 2, got 3",
        ),
        (propose_escrowed(2, &ALL, &[40]), "epoch 2 Distributing"),
        (propose_escrowed(3, &ALL, &[40, 41]), "epoch 3 Distributing"),
        (acknowledge(3, N1), "epoch 3 Distributing"),
        (acknowledge(3, N2), "epoch 3 Active"),
        (unpin(41), "kit kit-41"),
    ]);
    assert!(escrowed(&replica, 2).is_empty(), "it was abandoned");
    let both = [40, 41].map(|number| KitId(id(number)));
    assert_eq!(escrowed(&replica, 3), both, "a dropped kit's escrowed KEK must stay listed");
    replica.assert_results([
        (propose_escrowed(4, &ALL, &[40]), "epoch 4 Distributing"),
        (acknowledge(4, N1), "epoch 4 Distributing"),
        (acknowledge(4, N2), "epoch 4 Active"),
        (Change::from(RetireEpoch { epoch: Epoch(3) }), "epoch 3 Retired"),
    ]);
    assert!(escrowed(&replica, 3).is_empty());
    assert_eq!(escrowed(&replica, 4), [KitId(id(40))]);
}

fn propose_twice_escrowed(epoch: u32, second_bytes: usize) -> Change {
    let escrow = [(KitId(id(40)), (vec![1; 384], vec![2; second_bytes]))].into();
    Change::from(ProposeTwiceEscrowedEpoch { epoch: new_epoch(epoch, &ALL), escrow })
}

fn with_kit_in_format(format: u16) -> Replica {
    let mut replica = audited();
    replica.expect_ok(SwitchFormat { to: format });
    replica.expect_ok(BeginAccess { minting: Minting::Open });
    replica.expect_ok(kit(40, |_| {}));
    replica
}

/// Proposes a KEK with two copies for a kit, for the golden files.
pub(super) fn history() -> (Replica, Vec<Command>) {
    let mut replica = with_kit_in_format(FORMAT_8);
    let command = replica.command(propose_twice_escrowed(2, 384));
    replica.run(&command).unwrap();
    (replica, vec![command])
}

#[test]
fn a_second_copy_needs_format_8_and_is_deleted_with_the_first() {
    let rejection = with_kit_in_format(FORMAT_7).expect_rejection(propose_twice_escrowed(2, 384));
    assert_eq!(rejection, Reject::NeedsFormat { needed: 8, current: 7 });

    let (mut replica, _) = history();
    let copies = |replica: &Replica, epoch| {
        view::escrow_copies(&replica.records, Epoch(epoch), KitId(id(40))).unwrap()
    };
    assert_eq!(copies(&replica, 2), [vec![1; 384], vec![2; 384]]);
    let too_long = replica.expect_rejection(propose_twice_escrowed(3, 10_000)).to_string();
    assert!(too_long.contains("KEK share has 10000 bytes"), "{too_long}");
    replica.expect_ok(propose_twice_escrowed(3, 384));
    assert!(copies(&replica, 2).is_empty(), "the epoch was abandoned");
    assert_eq!(copies(&replica, 3).len(), 2);
}
