//! Builders for changes with valid defaults, which tests can override.

use model_types::{
    Algorithm, ClusterId, Epoch, KekId, KeyId, KeyName, KitId, Label, Lineage, MemberRole,
    Namespace, NodeId, Purpose, Revision, Span, Time, TokenId, TokenRole, Version,
};
use trust::{
    AdmissionGrant, GrantStatement, KitStatement, MemberStatement, Operators, Signature, decode,
    encode,
};

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    AcknowledgeEpoch, AdmitGranted, ApplyToJoin, ApproveJoin, CancelKeyDestruction, Change,
    ClusterCa, Command, CreateJoinToken, CreateKey, CreateToken, DisableKey, EnableKey, GrantJoins,
    Idempotency, Initialise, JoinApplication, KeyChangeTarget, KeyTraits, Kit, Member,
    MembershipState, NewEpoch, PinKit, Principal, ProposeEpoch, ProposeEscrowedEpoch, RequestJoin,
    RotateKey, ScheduleKeyDestruction, Token, WrappedMaterial,
};

/// The time at which every test starts.
pub(super) const START_TIME: Time = Time(1_700_000_000_000);
pub(super) const MINUTE: Span = Span(60_000);
pub(super) const HOUR: Span = Span::from_hours(1);
pub(super) const DAY: Span = Span::from_hours(24);
pub(super) const N1: NodeId = NodeId(1);
pub(super) const N2: NodeId = NodeId(2);
pub(super) const N3: NodeId = NodeId(3);
pub(super) const V1: Version = Version(1);
pub(super) const V2: Version = Version(2);

/// The prefix of all wrapped test keys, so that tests can detect key material in records where it
/// does not belong.
pub(super) const WRAPPED_PREFIX: &[u8] = b"WRAPPED!";

pub(super) fn id(number: u64) -> [u8; 16] {
    let mut id = [0xa5; 16];
    id[8..].copy_from_slice(&number.to_be_bytes());
    id
}

pub(super) fn key_name(text: &str) -> KeyName {
    KeyName::new(text).expect("test key names are valid")
}

pub(super) fn label(text: &str) -> Label {
    Label::value(text).expect("test labels are valid")
}

/// Returns a test caller identified by arbitrary text, which only state formats 1 to 3 accept.
pub(super) fn alice() -> Principal {
    Principal::Unrecognized("token:alice".into())
}

pub(super) fn wrapped(epoch: u32) -> WrappedMaterial {
    WrappedMaterial { epoch: Epoch(epoch), blob: [WRAPPED_PREFIX, &[7; 92]].concat() }
}

pub(super) fn target(name: &str) -> KeyChangeTarget {
    KeyChangeTarget { namespace: Namespace::default(), name: key_name(name), revision: None }
}

pub(super) fn at_revision(name: &str, revision: Revision) -> KeyChangeTarget {
    KeyChangeTarget { revision: Some(revision), ..target(name) }
}

/// Builds a default AES key whose id is derived from its name.
pub(super) fn new_key(name: &str) -> CreateKey {
    let number = name.bytes().fold(0, |sum, byte| sum * 256 + u64::from(byte));
    CreateKey {
        namespace: Namespace::default(),
        name: key_name(name),
        id: KeyId(id(number)),
        algorithm: Algorithm::Aes256Gcm,
        purpose: Purpose::EncryptDecrypt,
        description: String::new(),
        labels: BTreeMap::new(),
        rotation_period: None,
        traits: KeyTraits::default(),
        deletion_protection: false,
        wrapped: wrapped(1),
    }
}

pub(super) fn create(name: &str, with: impl FnOnce(&mut CreateKey)) -> Change {
    let mut new = new_key(name);
    with(&mut new);
    Change::from(new)
}

pub(super) fn rotate(name: &str, from: u32) -> Change {
    Change::from(RotateKey { target: target(name), from: Version(from), wrapped: wrapped(1) })
}

pub(super) fn enable(name: &str) -> Change {
    Change::from(EnableKey { target: target(name) })
}

pub(super) fn disable(name: &str) -> Change {
    Change::from(DisableKey { target: target(name) })
}

pub(super) fn schedule_destruction(name: &str, after: Option<Span>) -> Change {
    Change::from(ScheduleKeyDestruction { target: target(name), after })
}

pub(super) fn cancel_destruction(name: &str) -> Change {
    Change::from(CancelKeyDestruction { target: target(name) })
}

pub(super) fn new_epoch(epoch: u32, nodes: &[NodeId]) -> NewEpoch {
    NewEpoch {
        epoch: Epoch(epoch),
        kek: KekId(id(u64::from(epoch))),
        shares: nodes.iter().map(|node| (*node, vec![0xee; 384])).collect(),
        canary: vec![0xcc; 64],
        made_by: N1,
    }
}

pub(super) fn propose(epoch: u32, nodes: &[NodeId]) -> Change {
    Change::from(ProposeEpoch(new_epoch(epoch, nodes)))
}

pub(super) fn acknowledge(epoch: u32, node: NodeId) -> Change {
    Change::from(AcknowledgeEpoch { epoch: Epoch(epoch), node })
}

pub(super) fn initialise() -> Initialise {
    Initialise {
        cluster: ClusterId(id(1)),
        lineage: Lineage(id(2)),
        operators: Operators { keys: vec![[9; 32]], threshold: 1 },
        member: Member {
            node: N1,
            name: "n1".into(),
            statement: statement(1).to_bytes(),
            signatures: vec![signature()],
            api_address: "127.0.0.1:8443".into(),
            peer_address: "127.0.0.1:8444".into(),
            zone: Some("a".into()),
            role: MemberRole::Voter,
            standing: MembershipState::Admitted,
            joined_at: Time::default(),
        },
        epoch: new_epoch(1, &[N1]),
        token: Token {
            id: TokenId(id(1)),
            name: "bootstrap".into(),
            digest: [1; 32],
            roles: BTreeSet::from([
                TokenRole::Officer,
                TokenRole::User,
                TokenRole::Auditor,
                TokenRole::Operator,
            ]),
            created_at: START_TIME,
            expires_at: None,
        },
        authority: ClusterCa { certificate_pem: "PEM".into(), key: key_name("ca") },
        authority_key: CreateKey {
            namespace: Namespace::system(),
            algorithm: Algorithm::EcdsaP256,
            purpose: Purpose::SignVerify,
            ..new_key("ca")
        },
    }
}

pub(super) fn signature() -> Signature {
    Signature { by: [9; 32], bytes: vec![8; 64] }
}

/// Returns two dummy public keys of realistic size for a test node: one for wrapping KEKs
/// (enrolment) and one for TLS (identity).
pub(super) fn public_keys(number: u64) -> (Vec<u8>, Vec<u8>) {
    let byte = u8::try_from(number).unwrap();
    (vec![byte; 422], vec![byte; 91])
}

pub(super) fn statement(number: u64) -> MemberStatement {
    let (enrolment, identity) = public_keys(number);
    let lineage = Lineage(id(2));
    let node = NodeId(number);
    let name = format!("n{number}");
    MemberStatement { lineage, node, name, enrolment, identity }
}

/// The fields of a `RequestJoin` change that tests can override.
pub(super) struct JoinOptions {
    pub(super) digest: [u8; 32],
    pub(super) name: String,
    pub(super) enrolment: Vec<u8>,
    pub(super) identity: Vec<u8>,
    pub(super) zone: Option<String>,
}

pub(super) fn request_join(token: u64, number: u64, with: impl FnOnce(&mut JoinOptions)) -> Change {
    let (enrolment, identity) = public_keys(number);
    let digest = [u8::try_from(token).unwrap(); 32];
    let mut options = JoinOptions {
        digest,
        name: format!("n{number}"),
        enrolment,
        identity,
        zone: Some("a".into()),
    };
    with(&mut options);
    let JoinOptions { digest, name, enrolment, identity, zone } = options;
    Change::from(RequestJoin {
        token: TokenId(id(token)),
        digest,
        name,
        enrolment,
        identity,
        api_address: "127.0.0.1:8453".into(),
        peer_address: "127.0.0.1:8454".into(),
        zone,
    })
}

pub(super) fn approve(statement: &MemberStatement) -> Change {
    let node = statement.node;
    let signatures = vec![signature()];
    Change::from(ApproveJoin { node, statement: statement.to_bytes(), signatures })
}

/// Builds a join request which states that node 1 has verified the joining node's possession of its
/// HSM key.
pub(super) fn apply_to_join(
    token: u64,
    number: u64,
    with: impl FnOnce(&mut JoinApplication),
) -> Change {
    let (enrolment, identity) = public_keys(number);
    let mut request = JoinApplication {
        token: TokenId(id(token)),
        digest: [u8::try_from(token).unwrap(); 32],
        name: format!("n{number}"),
        enrolment,
        identity,
        api_address: "127.0.0.1:8453".into(),
        peer_address: "127.0.0.1:8454".into(),
        zone: Some("a".into()),
        replaces: None,
        proved_to: N1,
    };
    with(&mut request);
    Change::from(ApplyToJoin(request))
}

/// Builds an admission grant (the operators' advance approval for nodes to join) with the same
/// limits as the default [`join_token`].
pub(super) fn grant(token: u64, with: impl FnOnce(&mut GrantStatement)) -> Change {
    let mut statement = GrantStatement {
        lineage: Lineage(id(2)),
        token: TokenId(id(token)),
        key: [7; 32],
        name: None,
        name_pattern: None,
        zone: None,
        role: MemberRole::Voter,
        uses: 9,
        expires_at: START_TIME.plus(Span::from_hours(24 * 7)),
    };
    with(&mut statement);
    let grant = AdmissionGrant { statement: statement.to_bytes(), signatures: vec![signature()] };
    Change::from(GrantJoins { token: TokenId(id(token)), grant })
}

pub(super) fn admit_granted(statement: &MemberStatement) -> Change {
    let node = statement.node;
    let signatures = vec![signature()];
    Change::from(AdmitGranted { node, statement: statement.to_bytes(), signatures })
}

/// The fields of a `CreateJoinToken` change that tests can override.
pub(super) struct JoinTokenOptions {
    pub(super) name: Option<String>,
    pub(super) name_pattern: Option<String>,
    pub(super) zone: Option<String>,
    pub(super) uses: u32,
    pub(super) ttl: Span,
}

pub(super) fn join_token(number: u64, with: impl FnOnce(&mut JoinTokenOptions)) -> Change {
    let mut options =
        JoinTokenOptions { name: None, name_pattern: None, zone: None, uses: 9, ttl: DAY };
    with(&mut options);
    let JoinTokenOptions { name, name_pattern, zone, uses, ttl } = options;
    let digest = [u8::try_from(number).unwrap(); 32];
    let id = TokenId(id(number));
    let role = MemberRole::Voter;
    Change::from(CreateJoinToken { id, digest, name, name_pattern, zone, role, uses, ttl })
}

/// Builds the change that registers a 2-of-3 recovery kit with a public key of realistic size.
pub(super) fn kit(number: u64, with: impl FnOnce(&mut KitStatement)) -> Change {
    let mut statement = KitStatement {
        lineage: Lineage(id(2)),
        id: KitId(id(number)),
        name: format!("kit-{number}"),
        public: vec![u8::try_from(number).unwrap(); 422],
        threshold: 2,
        shares: 3,
    };
    with(&mut statement);
    let statement = statement.to_bytes();
    let signatures = vec![signature()];
    Change::from(PinKit { kit: Kit { statement, signatures, pinned_at: Time::default() } })
}

pub(super) fn kit_statement(kit: &Kit) -> KitStatement {
    decode(&kit.statement).expect("it decodes")
}

pub(super) fn propose_escrowed(epoch: u32, nodes: &[NodeId], kits: &[u64]) -> Change {
    let escrow = kits.iter().map(|kit| (KitId(id(*kit)), vec![0xe5; 384])).collect();
    Change::from(ProposeEscrowedEpoch { epoch: new_epoch(epoch, nodes), escrow })
}

pub(super) fn token(number: u64) -> Change {
    Change::from(CreateToken {
        id: TokenId(id(number)),
        name: format!("t{number}"),
        digest: [u8::try_from(number).unwrap(); 32],
        roles: BTreeSet::from([TokenRole::User]),
        ttl: Some(DAY),
    })
}

pub(super) fn idempotency_key(key: &str, fingerprint: u8) -> Idempotency {
    let namespace = Namespace::default();
    Idempotency { namespace, key: key.into(), fingerprint: [fingerprint; 32] }
}

/// Encodes and decodes a command, as replication through the Raft log does.
pub(super) fn round_trip(command: &Command) -> Command {
    decode(&encode(command)).expect("it decodes")
}
