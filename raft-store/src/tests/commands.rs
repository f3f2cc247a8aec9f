//! Builds the state machine commands that the tests propose.

use std::collections::{BTreeMap, BTreeSet};

use model::{
    Change, ClusterCa, Command, CreateKey, DisableKey, Initialise, KeyChangeTarget, KeyTraits,
    Member, MembershipState, NewEpoch, Principal, SwitchFormat, Token, WrappedMaterial,
};
use model_types::{
    Algorithm, ClusterId, Epoch, KekId, KeyId, KeyName, Lineage, MemberRole, Namespace, NodeId,
    OperationId, Purpose, Time, TokenId,
};
use trust::Operators;

pub(super) const CLUSTER: ClusterId = ClusterId([7; 16]);
pub(super) const LINEAGE: Lineage = Lineage([8; 16]);

fn id(number: u64) -> [u8; 16] {
    let mut id = [1; 16];
    id[..8].copy_from_slice(&number.to_be_bytes());
    id
}

fn command(number: u64, change: Change) -> Command {
    Command {
        at: Time::default(),
        operation: OperationId(id(number)),
        by: Principal::Cluster,
        idempotency: None,
        attribution: None,
        change,
    }
}

pub(crate) fn initialise() -> Command {
    let node = NodeId(1);
    let ca = KeyName::new("ca").unwrap();
    let first = Initialise {
        cluster: CLUSTER,
        lineage: LINEAGE,
        operators: Operators { keys: vec![[0; 32]], threshold: 1 },
        member: Member {
            node,
            name: "n1".into(),
            statement: Vec::new(),
            signatures: Vec::new(),
            api_address: "127.0.0.1:1".into(),
            peer_address: "127.0.0.1:2".into(),
            zone: None,
            role: MemberRole::Voter,
            standing: MembershipState::Admitted,
            joined_at: Time::default(),
        },
        epoch: NewEpoch {
            epoch: Epoch(1),
            kek: KekId(id(1)),
            shares: BTreeMap::from([(node, vec![1; 384])]),
            canary: vec![2; 64],
            made_by: node,
        },
        token: Token {
            id: TokenId(id(1)),
            name: "bootstrap".into(),
            digest: [3; 32],
            roles: BTreeSet::new(),
            created_at: Time::default(),
            expires_at: None,
        },
        authority: ClusterCa { certificate_pem: String::new(), key: ca.clone() },
        authority_key: new_key(0, Namespace::system(), ca),
    };
    command(0, Change::from(first))
}

pub(super) fn switch_format(to: u16) -> Command {
    command(u64::from(to) << 32, Change::from(SwitchFormat { to }))
}

pub(super) fn begin_audit(segment_level: u32) -> Command {
    command(1 << 41, Change::from(model::BeginAudit { name: "test".into(), segment_level }))
}

pub(super) fn create_key(number: u64) -> Command {
    let key = new_key(number, Namespace::default(), key_name(number));
    command(number, Change::from(key))
}

/// Builds a command that disables the key created by [`create_key`] with the same number.
pub(super) fn disable_key(number: u64) -> Command {
    let target =
        KeyChangeTarget { namespace: Namespace::default(), name: key_name(number), revision: None };
    command(number | 1 << 40, Change::from(DisableKey { target }))
}

fn key_name(number: u64) -> KeyName {
    KeyName::new(format!("key-{number}")).unwrap()
}

fn new_key(number: u64, namespace: Namespace, name: KeyName) -> CreateKey {
    CreateKey {
        namespace,
        name,
        id: KeyId(id(number)),
        algorithm: Algorithm::Aes256Gcm,
        purpose: Purpose::EncryptDecrypt,
        description: "d".repeat(200),
        labels: BTreeMap::new(),
        rotation_period: None,
        traits: KeyTraits::default(),
        deletion_protection: false,
        wrapped: WrappedMaterial { epoch: Epoch(1), blob: vec![5; 100] },
    }
}

/// Whether the key created by [`create_key`] with this number exists.
pub(super) fn has_key(records: &impl model::Records, number: u64) -> bool {
    let name = format!("key-{number}");
    model::view::key(records, &Namespace::default(), &name).expect("read succeeds").is_some()
}
