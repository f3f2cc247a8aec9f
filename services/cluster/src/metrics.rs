//! Metrics for membership, leadership and the KEK.

use telemetry::{Counter, DynamicVec, Gauge, StaticVec};

use crate::status::condition::WarningKind;

telemetry::label! {
    /// What two tokens disagree about.
    KekMismatch in "subject" { Rewrap = "rewrap", Share = "share" }
}

telemetry::metrics! {
    /// The number of additional node failures that the cluster can tolerate. Reported only by the
    /// leader.
    SURVIVES_NODES: DynamicVec<Gauge> = "strongroom_survives_nodes";
    /// The number of additional zone failures that the cluster can tolerate. Reported only by the
    /// leader.
    SURVIVES_ZONES: DynamicVec<Gauge> = "strongroom_survives_zones";
    /// The number of nodes that vote. Reported only by the leader.
    VOTERS: DynamicVec<Gauge> = "strongroom_voters";
    /// 1 if the node responds to the leader, otherwise 0. Reported only by the leader.
    MEMBER_UP: DynamicVec<Gauge> = "strongroom_member_up" by ["node"];
    /// The number of committed log entries that a node has not stored yet. Reported only by the
    /// leader.
    MEMBER_LAG: DynamicVec<Gauge> = "strongroom_member_lag_entries" by ["node"];
    /// The age of the oldest acknowledged change that a standby may lack, which is the possible
    /// data loss. Reported only by the leader.
    STANDBY_BEHIND: DynamicVec<Gauge> = "strongroom_standby_behind_seconds" by ["node"];
    /// The minimum round-trip time to a node over the last 30 seconds. Reported only by the leader.
    MEMBER_ROUND_TRIP: DynamicVec<Gauge> = "strongroom_member_round_trip_seconds" by ["node"];
    /// 1 while this node has a non-fatal problem with the setting, otherwise 0.
    WARNINGS: StaticVec<WarningKind, Gauge> = "strongroom_warnings";
    /// 1 if this node is the leader and cannot use its HSM slot, otherwise 0.
    CARETAKER: Gauge = "strongroom_caretaker";
    /// 1 if this node is an arbiter, otherwise 0.
    ARBITER: Gauge = "strongroom_arbiter";
    /// How often this arbiter had to lead until another voter had caught up.
    ARBITER_TERMS: Counter = "strongroom_arbiter_terms_total";
    /// 1 if this node's state differs from another member's at the same log index.
    STATE_DIFFERS: Gauge = "strongroom_state_differs";
    /// 1 if this node's state differs from that of a majority of the voters, so it must be repaired.
    STATE_DIVERGED: Gauge = "strongroom_state_diverged";
    /// When this node's state last matched that of a majority of the voters, in Unix time; 0 if it
    /// has not since startup.
    STATE_COMPARED: Gauge = "strongroom_state_compared_timestamp_seconds";

    /// The active epoch of the KEK.
    KEK_EPOCH: Gauge = "strongroom_kek_epoch";
    /// The age of the active KEK, measured by the replicated clock.
    KEK_AGE_SECONDS: Gauge = "strongroom_kek_age_seconds";
    /// The total number of wrap operations performed with the active KEK.
    KEK_WRAPS: Gauge = "strongroom_kek_wraps";
    /// Key versions that this node rewrapped under a newer KEK while it was the leader.
    KEK_REWRAPPED: Counter = "strongroom_kek_rewrapped_total";
    /// How often this node's token disagreed with another: about rewrapped keys (`rewrap`), or about
    /// its copy of a new KEK (`share`).
    KEK_MISMATCHES: StaticVec<KekMismatch, Counter> = "strongroom_kek_mismatches_total";
    /// Key versions that are still wrapped under an older KEK.
    KEK_OUTGOING_VERSIONS: Gauge = "strongroom_kek_outgoing_versions";
    /// Key versions under an older KEK that this node failed to unwrap while it was the leader.
    KEK_DAMAGED_VERSIONS: Gauge = "strongroom_kek_damaged_versions";
    /// Key versions that a lost HSM could decrypt from a copy of the Raft log, summed over all lost
    /// HSMs.
    EXPOSED_VERSIONS: Gauge = "strongroom_exposed_versions";
    /// Keys exposed by a lost HSM whose owners have neither marked them compromised nor accepted
    /// the risk. Capped at 100.
    EXPOSED_KEYS: Gauge = "strongroom_exposed_keys";
    /// The number of keys when the cluster was restored or recovered.
    SUCCESSION_KEYS: Gauge = "strongroom_succession_keys";
    /// How many keys the leader has rotated since the cluster was restored or recovered.
    SUCCESSION_KEYS_ROTATED: Gauge = "strongroom_succession_keys_rotated";
}
