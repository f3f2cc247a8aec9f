//! The replicated state, which only the real `model::apply` changes.
//!
//! Sets of records with the same [`Summary`] count as one state, and the first one found stands for
//! all of them. Each entry is therefore applied to each such state only once.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use model::{
    AcknowledgeEpoch, ApplyToJoin, ApproveJoin, Change, ClusterCa, Command, CreateJoinToken,
    CreateKey, EpochState, Initialise, JoinApplication, KekEpoch, KeyTraits, Member,
    MembershipState, NewEpoch, Principal, ProposeEpoch, RetireEpoch, Rewrap, RewrappedVersion,
    SetRole, SetStanding, SwitchFormat, Token, WrappedMaterial, view,
};
use model_types::{
    Algorithm, ClusterId, Epoch, KekId, KeyId, KeyName, MemberRole, Namespace, NodeId, OperationId,
    Purpose, Span, Time, TokenId, Version,
};
use trust::{MemberStatement, Operators};

use super::state::BitSet;
use crate::FIRST_NODE;
use crate::kek::observed_state::{ObservedState, RaftProgress, VersionCounts};
use crate::test_members::{LINEAGE, member, statement};

/// The clock stands still, so nothing expires and no KEK is rotated because of its age.
const NOW: Time = Time(1);
/// The cluster's CA key, and the key that a client may create.
const KEYS: [KeyId; 2] = [KeyId([1; 16]), KeyId([2; 16])];

/// A change to the replicated state.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
pub(super) enum Entry {
    Propose(Epoch, BitSet),
    Acknowledge(Epoch, NodeId),
    /// Moves one key from this epoch to the active one.
    Rewrap(Epoch),
    Retire(Epoch),
    CreateKey(Epoch),
    Join(MemberRole),
    Remove(NodeId),
    SetRole(NodeId, MemberRole),
}

/// Every replicated state that the search has found, and the results of the entries applied to them.
#[derive(Default)]
pub(super) struct StateTable {
    states: HashMap<Summary, Arc<Replicated>>,
    results: HashMap<(usize, Entry), Option<Arc<Replicated>>>,
}

impl StateTable {
    /// Creates a cluster whose members have all acknowledged the first KEK.
    pub(super) fn bootstrap(&mut self, roles: &[MemberRole]) -> Arc<Replicated> {
        let with_hsm = (1..).map(NodeId).zip(roles).filter(|(_, role)| role.holds_keks());
        let holders = BitSet::of_nodes(with_hsm.map(|(node, _)| node));
        let mut changes = vec![initialise(holders), SwitchFormat { to: model::FORMAT }.into()];
        changes.extend((2..).zip(&roles[1..]).flat_map(|(node, role)| join(node, *role)));
        changes
            .extend(holders.nodes().map(|node| AcknowledgeEpoch { epoch: Epoch(1), node }.into()));
        self.intern(Log::default().apply(changes).expect("the layout is valid"), false)
    }

    /// Returns the state after `entry`, or `None` if the state machine rejects it.
    pub(super) fn commit(&mut self, before: &Replicated, entry: Entry) -> Option<Arc<Replicated>> {
        if let Some(known) = self.results.get(&(before.id, entry)) {
            return known.clone();
        }
        let is_removed = |node| before.member(node).standing == MembershipState::Removed;
        let is_late = matches!(entry, Entry::Propose(_, nodes) if nodes.nodes().any(is_removed));
        let log = before.log.clone().apply(before.changes(entry));
        let after = log.map(|log| self.intern(log, before.has_late_share() || is_late));
        self.results.insert((before.id, entry), after.clone());
        after
    }

    fn intern(&mut self, log: Log, has_late_share: bool) -> Arc<Replicated> {
        let summary = Summary::new(&log, has_late_share);
        let id = self.states.len();
        let new = |summary: &Summary| {
            Arc::new(Replicated { id, summary: summary.clone(), observed: log.observe(), log })
        };
        Arc::clone(self.states.entry(summary).or_insert_with_key(new))
    }
}

/// What distinguishes replicated states. It omits revisions, counters and stored results, and
/// the reports about KEKs that have ended.
#[derive(Clone, Debug, Eq, Hash, PartialEq)]
struct Summary {
    /// The role of each member that has not been removed.
    members: Vec<Option<MemberRole>>,
    /// The state, recipients and acknowledgements of each epoch that has not ended.
    epochs: Vec<Option<(u8, BitSet, BitSet)>>,
    keys: [Option<Epoch>; KEYS.len()],
    has_late_share: bool,
}

impl Summary {
    fn new(log: &Log, has_late_share: bool) -> Self {
        let role =
            |member: Member| (member.standing != MembershipState::Removed).then_some(member.role);
        let progress = |epoch: KekEpoch| {
            let recipients = BitSet::of_nodes(epoch.shares.into_keys());
            let acknowledged = BitSet::of_nodes(epoch.acknowledged.into_iter());
            let has_ended = matches!(epoch.state, EpochState::Retired | EpochState::Abandoned);
            (!has_ended).then_some((epoch.state as u8, recipients, acknowledged))
        };
        let epoch_of =
            |key| Some(view::version(&log.records, key, Version(1)).unwrap()?.wrapped?.epoch);
        Self {
            members: view::members(&log.records).unwrap().into_iter().map(role).collect(),
            epochs: view::epochs(&log.records).unwrap().into_iter().map(progress).collect(),
            keys: KEYS.map(epoch_of),
            has_late_share,
        }
    }
}

/// One replicated state. Its id is its whole fingerprint.
#[derive(Debug)]
pub(super) struct Replicated {
    pub(super) id: usize,
    summary: Summary,
    observed: ObservedState,
    log: Log,
}

impl PartialEq for Replicated {
    fn eq(&self, other: &Self) -> bool {
        self.id == other.id
    }
}

impl Hash for Replicated {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.id.hash(hasher);
    }
}

impl Replicated {
    /// Returns the part of the reconciler's input that is the same on every node.
    pub(super) fn observed(&self) -> &ObservedState {
        &self.observed
    }

    pub(super) fn members(&self) -> &[Member] {
        &self.observed.members
    }

    pub(super) fn member(&self, node: NodeId) -> &Member {
        &self.members()[usize::try_from(node.0 - 1).expect("node ids are small")]
    }

    pub(super) fn epochs(&self) -> &[KekEpoch] {
        &self.observed.epochs
    }

    pub(super) fn latest(&self) -> &KekEpoch {
        self.epochs().last().expect("a cluster has a KEK")
    }

    /// Returns the epoch that wraps each key.
    pub(super) fn key_epochs(&self) -> impl Iterator<Item = Epoch> {
        self.summary.keys.iter().flatten().copied()
    }

    /// Whether a KEK was ever committed with a share for a member that had been removed before.
    pub(super) fn has_late_share(&self) -> bool {
        self.summary.has_late_share
    }

    fn changes(&self, entry: Entry) -> Vec<Change> {
        let cluster = &self.observed.cluster;
        vec![match entry {
            Entry::Propose(epoch, recipients) => ProposeEpoch(new_epoch(epoch, recipients)).into(),
            Entry::Acknowledge(epoch, node) => AcknowledgeEpoch { epoch, node }.into(),
            Entry::Rewrap(from) => {
                let listed = view::versions_under_epoch(&self.log.records, from, None, 1).unwrap();
                let wrapped = || wrapped(cluster.active_epoch);
                let item = |(key, version)| RewrappedVersion { key, version, wrapped: wrapped() };
                Rewrap { from, items: listed.into_iter().map(item).collect() }.into()
            }
            Entry::Retire(epoch) => RetireEpoch { epoch }.into(),
            Entry::CreateKey(epoch) => new_key(KEYS[1], "key", epoch).into(),
            Entry::Join(role) => return join(cluster.next_node.0, role).into(),
            Entry::Remove(node) => SetStanding { node, standing: MembershipState::Removed }.into(),
            Entry::SetRole(node, role) => SetRole { node, role }.into(),
        }]
    }
}

/// The records, and the index of the last command that was applied to them.
#[derive(Clone, Debug, Default)]
struct Log {
    records: BTreeMap<Vec<u8>, Vec<u8>>,
    index: u64,
}

impl Log {
    fn apply(mut self, changes: Vec<Change>) -> Option<Self> {
        for change in changes {
            self.index += 1;
            let command = Command {
                at: NOW,
                operation: OperationId(u128::from(self.index).to_be_bytes()),
                by: Principal::Cluster,
                idempotency: None,
                attribution: None,
                change,
            };
            let (effects, outcome) =
                model::apply(&self.records, (1, self.index), &command).unwrap();
            outcome.ok()?;
            for (key, value) in effects.changes {
                match value {
                    Some(value) => self.records.insert(key, value),
                    None => self.records.remove(&key),
                };
            }
        }
        Some(self)
    }

    fn observe(&self) -> ObservedState {
        let records = &self.records;
        let cluster = view::cluster(records).unwrap().expect("the cluster is initialized");
        let members = view::members(records).unwrap();
        let epochs = view::epochs(records).unwrap();
        let counts = |epoch: &KekEpoch| {
            let all = view::count_under_epoch(records, epoch.epoch).unwrap();
            (epoch.epoch, VersionCounts { all, damaged: 0 })
        };
        let draining = epochs.iter().filter(|epoch| epoch.state == EpochState::Draining);
        let signed = |member: &Member| (member.node, trust::decode(&member.statement).unwrap());
        ObservedState {
            is_latest_rejected: false,
            me: FIRST_NODE,
            is_leader: false,
            slot_healthy: true,
            version_counts: draining.map(counts).collect(),
            statements: members.iter().map(signed).collect(),
            keks_in_slot: BTreeSet::new(),
            moved: false,
            raft: RaftProgress::default(),
            kits: BTreeSet::new(),
            verified_kits: BTreeMap::new(),
            escrowed: BTreeSet::new(),
            succession: None,
            policy: view::kek_policy(records).unwrap(),
            wraps: view::wraps(records, cluster.active_epoch).unwrap(),
            now: NOW,
            exposures: Vec::new(),
            cluster,
            epochs,
            members,
        }
    }
}

pub(super) fn kek(epoch: Epoch) -> KekId {
    KekId(u128::from(epoch.0).to_be_bytes())
}

fn new_epoch(epoch: Epoch, recipients: BitSet) -> NewEpoch {
    let shares = recipients.nodes().map(|node| (node, Vec::new())).collect();
    NewEpoch { epoch, kek: kek(epoch), shares, canary: Vec::new(), made_by: FIRST_NODE }
}

fn wrapped(epoch: Epoch) -> WrappedMaterial {
    WrappedMaterial { epoch, blob: vec![1] }
}

fn new_key(id: KeyId, name: &str, epoch: Epoch) -> CreateKey {
    CreateKey {
        namespace: Namespace::default(),
        name: KeyName::new(name).unwrap(),
        id,
        algorithm: Algorithm::EcdsaP256,
        purpose: Purpose::SignVerify,
        description: String::new(),
        labels: BTreeMap::new(),
        rotation_period: None,
        traits: KeyTraits::default(),
        deletion_protection: false,
        wrapped: wrapped(epoch),
    }
}

fn initialise(holders: BitSet) -> Change {
    let key = CreateKey { namespace: Namespace::system(), ..new_key(KEYS[0], "ca", Epoch(1)) };
    let token = Token {
        id: TokenId([0; 16]),
        name: "bootstrap".into(),
        digest: [0; 32],
        roles: BTreeSet::new(),
        created_at: NOW,
        expires_at: None,
    };
    Change::from(Initialise {
        cluster: ClusterId([1; 16]),
        lineage: LINEAGE,
        operators: Operators { keys: Vec::new(), threshold: 1 },
        member: member(&statement(FIRST_NODE.0), &[]),
        epoch: new_epoch(Epoch(1), holders),
        token,
        authority: ClusterCa { certificate_pem: String::new(), key: key.name.clone() },
        authority_key: key,
    })
}

/// Returns the changes that admit the next node.
fn join(node: u64, role: MemberRole) -> [Change; 3] {
    let mut statement = statement(node);
    if role == MemberRole::Arbiter {
        statement.enrolment.clear();
    }
    let approval = ApproveJoin {
        node: statement.node,
        statement: statement.to_bytes(),
        signatures: Vec::new(),
    };
    let token = CreateJoinToken {
        id: TokenId(u128::from(node).to_be_bytes()),
        digest: [0; 32],
        name: None,
        name_pattern: None,
        zone: None,
        role,
        uses: 1,
        ttl: Span(1),
    };
    let MemberStatement { name, enrolment, identity, .. } = statement;
    let request = ApplyToJoin(JoinApplication {
        token: token.id,
        digest: token.digest,
        name,
        enrolment,
        identity,
        api_address: String::new(),
        peer_address: String::new(),
        zone: None,
        replaces: None,
        proved_to: FIRST_NODE,
    });
    [token.into(), request.into(), approval.into()]
}
