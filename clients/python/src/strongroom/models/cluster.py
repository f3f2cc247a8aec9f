"""The status of the cluster and its nodes."""

from dataclasses import dataclass, field
from datetime import datetime, timedelta

from .keys import Remains
from .words import (
    FormatWaitReason,
    HsmKind,
    HsmState,
    KekState,
    Phase,
    RecoveryPath,
    Role,
    StorageState,
    SuccessionCause,
)


@dataclass(frozen=True, slots=True)
class HsmSlot:
    """The HSM slot of a node."""

    kind: HsmKind
    state: HsmState
    reason: str | None = None
    """Why it is unhealthy."""
    profile: str | None = None
    """How strictly the device enforces the attributes of its keys."""


@dataclass(frozen=True, slots=True)
class Storage:
    """The disk under a node's data directory."""

    state: StorageState
    free_bytes: int


@dataclass(frozen=True, slots=True)
class StateDigest:
    """The digest of a node's state. Nodes at the same index must have the same digest."""

    index: int
    value: str


@dataclass(frozen=True, slots=True)
class NodeRecovery:
    """How a node found its state at its last start."""

    path: RecoveryPath
    reason: str | None = None
    """Why the former state was put into the quarantine."""
    quarantine: list[str] = field(default_factory=list)
    """The present content of the quarantine."""


@dataclass(frozen=True, slots=True)
class NodeLeaving:
    """A node that is about to stop. It serves until the cluster can spare it."""

    waits_for: list[int] = field(default_factory=list)
    """The nodes that must serve first. Empty when the node may stop."""
    reason: str | None = None


@dataclass(frozen=True, slots=True)
class AuditRange:
    """The leaves from `from_` up to, and without, `to`."""

    from_: int
    to: int


@dataclass(frozen=True, slots=True)
class NodeAudit:
    """The copy of the audit log on a node."""

    complete: bool
    from_: int
    """The oldest leaf that it should have."""
    missing: list[AuditRange] = field(default_factory=list)


@dataclass(frozen=True, slots=True)
class Node:
    """A member, as the leader reports it. What is `None` was not reported."""

    id: int
    name: str
    address: str
    zone: str | None = None
    role: Role | None = None
    phase: Phase | None = None
    cordoned: bool = False
    """It serves but does not lead."""
    hsm: HsmSlot | None = None
    applied_index: int | None = None
    lag: int | None = None
    last_contact: datetime | None = None
    no_answer: str | None = None
    """Why it does not answer."""
    warnings: list[str] = field(default_factory=list)
    """Settings of the node that do not work, and stop nothing."""
    state_digest: StateDigest | None = None
    storage: Storage | None = None
    format_max: int | None = None
    """The newest format of the state that it reads."""
    recovery: NodeRecovery | None = None
    leaving: NodeLeaving | None = None
    audit: NodeAudit | None = None
    arbiter: bool = False
    """It votes, but holds no keys and serves no clients. Its `address` is empty."""
    standby: bool = False
    """It holds the keys and the log, but does not vote."""
    behind_seconds: int | None = None
    """For a standby, how many seconds of changes a recovery from it could lose."""
    protection: str | None = None
    """How it protects the key-encryption key: `hsm`, `at-rest`, `kms-sealed` or `software`."""


@dataclass(frozen=True, slots=True)
class PendingEpoch:
    """A new key-encryption key that becomes active once `needed` voters hold it."""

    epoch: int
    holders: int
    needed: int
    waits_for: list[int]


@dataclass(frozen=True, slots=True)
class OutgoingEpoch:
    """An earlier epoch of the key-encryption key that something still needs."""

    epoch: int
    state: KekState
    versions: int
    """Wrapped keys that are still under it."""
    damaged: int
    """How many of them do not open."""
    slots: int
    """The number of slots that have received it."""
    held_by: list[int] = field(default_factory=list)
    """Nodes whose slots have not destroyed it yet."""
    kept_by: list[int] = field(default_factory=list)
    """Nodes that have keys under it in their log or snapshots."""
    in_backup: bool = False


@dataclass(frozen=True, slots=True)
class Kek:
    """The key-encryption key, which wraps every key of the cluster."""

    epoch: int
    state: KekState
    copies: int
    """The number of slots that hold it."""
    sites: int
    """The number of zones that these slots are in."""
    rewrapped: int
    """Wrapped keys already under this epoch, of `total`."""
    total: int
    wraps: int | None = None
    """All keys ever wrapped under this epoch."""
    made_at: datetime | None = None
    rotates_at: datetime | None = None
    """When the leader replaces it because of its age."""
    absent: list[int] = field(default_factory=list)
    """Nodes whose slots do not hold it yet."""
    outgoing: list[OutgoingEpoch] = field(default_factory=list)
    pending: PendingEpoch | None = None


@dataclass(frozen=True, slots=True)
class Survives:
    """How many nodes and how many zones the cluster can lose at once, from now, and still serve."""

    nodes: int
    zones: int


@dataclass(frozen=True, slots=True)
class FormatWait:
    """A member that delays the switch to a newer format."""

    node: int
    reason: FormatWaitReason


@dataclass(frozen=True, slots=True)
class FormatSwitch:
    """The switch to a newer format of the stored state."""

    to: int
    waits_for: list[FormatWait]


@dataclass(frozen=True, slots=True)
class RecoveryKitStatus:
    """A key pair outside the cluster that can recover every key."""

    id: str
    name: str
    threshold: int
    """How many of the `shares` restore its private key."""
    shares: int
    escrowed: bool
    """Whether the key-encryption key is wrapped to it."""


@dataclass(frozen=True, slots=True)
class Succession:
    """The cluster that this one replaced."""

    cause: SuccessionCause
    from_cluster_id: str
    from_index: int
    """The last log entry of the former cluster that this one has."""
    at: datetime
    reason: str
    keys: int
    rotated: int
    """How many of these keys were checked, and rotated where necessary."""
    rotated_at: datetime | None = None


@dataclass(frozen=True, slots=True)
class ContinuousBackup:
    """How far the full backups and their increments are complete."""

    index: int
    """The last log entry that is stored."""
    lag_seconds: int
    """The age of the oldest change to keys or access that is not stored, or 0."""
    recoverable: bool
    """Whether a recovery kit can open the newest stored state."""
    in_bucket: bool
    increments: int
    """The number of increments since the last full backup."""
    complete_at: datetime | None = None
    writer: int | None = None
    """The node that writes the increments."""
    destination: str | None = None
    failure: str | None = None
    """Why the last attempt failed."""


@dataclass(frozen=True, slots=True)
class ForeignBackups:
    """The backups of other clusters in one node's folder."""

    node: int
    count: int


@dataclass(frozen=True, slots=True)
class BackupTarget:
    """Where a node stores its backups, and which keys open them."""

    destination: str
    recipients: list[str]
    """The public keys. A hybrid key is shortened to its start and its end."""
    endpoint: str | None = None
    """The bucket's server, if one is configured."""


@dataclass(frozen=True, slots=True)
class BackupTargetNodes:
    """The nodes that have one backup destination and one set of recipients."""

    target: BackupTarget
    nodes: list[int]


@dataclass(frozen=True, slots=True)
class BackupStatus:
    """The scheduled backups."""

    last_verified_at: datetime | None = None
    """The cluster time of the newest backup that was stored and verified."""
    index: int | None = None
    """The last log entry in it."""
    bytes: int | None = None
    node: int | None = None
    """The node that wrote it."""
    running: int | None = None
    """The node that is making a backup now."""
    failure: str | None = None
    """Why the last attempt failed."""
    continuous: ContinuousBackup | None = None
    foreign: list[ForeignBackups] = field(default_factory=list)
    targets: list[BackupTargetNodes] = field(default_factory=list)
    """Has several entries if the nodes' configurations differ."""
    file: str | None = None
    """The newest backup's name in its folder or bucket."""


@dataclass(frozen=True, slots=True)
class Exposure:
    """A lost HSM, and what it could open when it was lost."""

    node: int
    name: str
    at: datetime
    epochs: list[int]
    versions: int
    """Versions that it still opens, together with a copy of the log."""
    keys: int
    rotated: int
    """How many of these keys were checked, and rotated where necessary."""
    rotated_at: datetime | None = None


@dataclass(frozen=True, slots=True)
class InstallationGrant:
    """The grant that admits expected members without an operator."""

    uses: int
    """How many nodes it has admitted."""
    expires_at: datetime | None = None


@dataclass(frozen=True, slots=True)
class Installation:
    """A cluster that its nodes founded by themselves."""

    operator_key_made: bool
    """The founding node made the operator key. `strongroom init` replaces it."""
    first_token_waits: bool
    """The first token is unused. `strongroom init` prints it."""
    grant: InstallationGrant | None = None


@dataclass(frozen=True, slots=True)
class KeyToRotate:
    """A key that only its owner rotates."""

    namespace: str
    name: str


@dataclass(frozen=True, slots=True)
class LastDestruction:
    """When material was last destroyed. Once that is gone, all earlier material is."""

    at: datetime
    remains: Remains


@dataclass(frozen=True, slots=True)
class SnapshotProgress:
    """How many of the state's records a snapshot build has written."""

    records_written: int
    records: int


@dataclass(frozen=True, slots=True)
class Cluster:
    """The status of the cluster."""

    cluster_id: str
    lineage_id: str
    term: int
    commit_index: int
    format: int
    kek: Kek
    nodes: list[Node]
    survives: Survives
    leader: int | None = None
    """`None` during an election."""
    format_switch: FormatSwitch | None = None
    recovery_kits: list[RecoveryKitStatus] = field(default_factory=list)
    succession: Succession | None = None
    backups: BackupStatus | None = None
    exposures: list[Exposure] = field(default_factory=list)
    installation: Installation | None = None
    age: timedelta | None = None
    """Of a stale read: how long ago the node last heard from a leader."""
    audit_copies: int | None = None
    """The number of nodes that have the whole audit log."""
    keys_to_rotate: list[KeyToRotate] = field(default_factory=list)
    """Up to 100 keys that the rotation after a restore or a lost HSM left to their owners."""
    last_destruction: LastDestruction | None = None
    exposed_keys: list[KeyToRotate] = field(default_factory=list)
    """Keys that a lost HSM exposed, until each is marked compromised or its exposure is accepted."""
    snapshot_index: int | None = None
    """The last Raft log index in the leader's newest snapshot."""
    snapshot_progress: SnapshotProgress | None = None
    """Set while the leader builds a snapshot."""
    critical_zones: list[str] = field(default_factory=list)
    """The zones whose loss would leave the cluster without a quorum."""
    preferred_zone: str | None = None
    protection: str | None = None
    """The `protection` of the weakest node."""


@dataclass(frozen=True, slots=True)
class Health:
    """The status of one node, as it reports it without authentication."""

    phase: Phase
    hsm: HsmSlot
    version: str
    node_id: int | None = None
    role: Role | None = None
    leader: int | None = None
    """The leader, as far as this node knows."""
    storage: StorageState | None = None
    removed: bool = False
    """It was a member of a cluster, and was removed from it."""
    name: str | None = None
    leader_name: str | None = None
    cluster_id: str | None = None
    """The id of the node's cluster, which changes with a restore or recovery."""
