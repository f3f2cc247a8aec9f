"""What the cluster answers, and the items of batches.

A newer cluster may answer words that the types here do not name yet, and fields that are not here: they are left out.
No `repr` shows a plaintext, a key or a token.
"""

from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Literal

from ._encoding import TakesBytes

Algorithm = Literal[
    "aes-256-gcm",
    "aes-128-gcm",
    "chacha20-poly1305",
    "hmac-sha256",
    "hmac-sha384",
    "hmac-sha512",
    "rsa-2048",
    "rsa-3072",
    "rsa-4096",
    "ecdsa-p256",
    "ecdsa-p384",
    "ecdsa-p521",
    "ecdsa-secp256k1",
    "ed25519",
    "x25519",
    "ml-dsa-44",
    "ml-dsa-65",
    "ml-dsa-87",
    "ml-kem-512",
    "ml-kem-768",
    "ml-kem-1024",
]
Purpose = Literal["encrypt_decrypt", "sign_verify", "mac", "key_agreement", "encapsulate"]
KeyState = Literal["enabled", "disabled", "destruction_scheduled", "destroyed"]
Protection = Literal["software", "hsm"]
TokenRole = Literal["officer", "user", "auditor", "operator"]
Role = Literal["leader", "caretaker", "follower", "learner"]
Phase = Literal["uninitialised", "joining", "awaiting_approval", "recovering", "serving", "draining"]
HsmKind = Literal["embedded", "pkcs11"]
HsmState = Literal["healthy", "unhealthy"]
KekState = Literal["distributing", "active", "draining", "retired", "abandoned"]
StorageState = Literal["ok", "low", "full"]
RecoveryPath = Literal["created", "whole", "from_snapshot", "from_log", "from_peer"]
SuccessionCause = Literal["restored", "recovered"]
FormatWaitReason = Literal["no_answer", "reads_older"]


@dataclass(frozen=True, slots=True)
class Rotation:
    """The automatic rotation of a key."""

    period: timedelta
    next_at: datetime


@dataclass(frozen=True, slots=True)
class Key:
    """A key. Its bytes never leave the cluster."""

    name: str
    id: str
    algorithm: Algorithm
    purpose: Purpose
    state: KeyState
    primary_version: int
    """The version that encrypts."""
    created_at: datetime
    updated_at: datetime
    description: str
    labels: dict[str, str]
    deletion_protection: bool
    exportable: bool
    revision: int
    """Increases with every change. `update` takes it, to change only what you have read."""
    rotation: Rotation | None = None
    destroy_at: datetime | None = None
    """When the scheduled destruction is due."""
    protection: Protection = "software"


@dataclass(frozen=True, slots=True)
class Version:
    """One version of a key."""

    version: int
    state: KeyState
    created_at: datetime
    destroy_at: datetime | None = None
    destroyed_at: datetime | None = None
    exposed_at: datetime | None = None
    """Since when a lost HSM, together with a copy of the log, can open this version. In lists only."""


@dataclass(frozen=True, slots=True)
class Encrypt(TakesBytes):
    """An item of `encrypt_batch`. `aad` is not secret; only who gives the same `aad` can decrypt."""

    plaintext: bytes = field(repr=False)
    aad: bytes = b""


@dataclass(frozen=True, slots=True)
class Decrypt(TakesBytes):
    """An item of `decrypt_batch`."""

    ciphertext: bytes
    aad: bytes = b""


@dataclass(frozen=True, slots=True)
class Reencrypt(TakesBytes):
    """An item of `reencrypt_batch`. Without `to_key` and `to_aad`, key and `aad` stay as they are."""

    ciphertext: bytes
    aad: bytes = b""
    to_key: str | None = None
    to_aad: bytes | None = None


@dataclass(frozen=True, slots=True)
class Ciphertext:
    """The answer to encrypt and reencrypt. The ciphertext names its key and version itself."""

    ciphertext: bytes
    key: str
    version: int
    receipt: int | None = field(default=None, compare=False)
    """The leaf of the audit log that records this use."""


@dataclass(frozen=True, slots=True)
class Plaintext:
    """The answer to decrypt."""

    plaintext: bytes = field(repr=False)
    key: str
    version: int
    receipt: int | None = field(default=None, compare=False)
    """The leaf of the audit log that records this use."""


@dataclass(frozen=True, slots=True)
class DataKey:
    """A new key for data that you encrypt yourself. Keep the ciphertext beside the data; `decrypt` opens it."""

    ciphertext: bytes
    key: str
    version: int
    plaintext: bytes | None = field(default=None, repr=False)
    """`None` after `wrapped_only`."""
    receipt: int | None = field(default=None, compare=False)
    """The leaf of the audit log that records this use."""


@dataclass(frozen=True, slots=True)
class Token:
    """A bearer token, without its secret text."""

    id: str
    name: str
    roles: list[TokenRole]
    created_at: datetime
    expires_at: datetime | None = None


@dataclass(frozen=True, slots=True)
class CreatedToken:
    """A new token. This is the only answer that contains its text."""

    id: str
    token: str = field(repr=False)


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
class BackupStatus:
    """The scheduled backups."""

    last_verified_at: datetime | None = None
    """When the newest backup was written and read back."""
    index: int | None = None
    """The last log entry in it."""
    bytes: int | None = None
    node: int | None = None
    """The node whose folder holds it."""
    running: int | None = None
    """The node that is making a backup now."""
    failure: str | None = None
    """Why the last attempt failed."""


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
