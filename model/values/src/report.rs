//! The evidence report: the content of `report.json`, which docs/operating/report.md describes.

use std::collections::{BTreeMap, BTreeSet};

use model_types::{
    Algorithm, ApprovalState, Export, KeyFinding, Minting, Protection, State, TokenRole, words,
};
use serde::{Deserialize, Serialize};

use crate::{AuditEntry, Span, Time};

/// The period whose audit records a report quotes. Keys and access are always reported as they are now.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ReportPeriod {
    /// Defaults to the start of the audit log.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<Time>,
    /// Defaults to now.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<Time>,
}

/// How far one stage of a report has come.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct ReportProgress {
    /// What is being counted, such as `keys`.
    pub stage: String,
    pub done: u64,
    /// 0 if it is not known.
    pub total: u64,
}

/// The member `report` of `report.json`, whose hash the audit log records.
#[derive(Debug, Serialize)]
pub struct Report {
    /// The version of this layout.
    pub version: u32,
    pub created_at: Time,
    pub created_by: String,
    /// The node that wrote the report.
    pub node: u64,
    pub period: ReportPeriod,
    pub counts: ReportCounts,
    /// The shortest wait between scheduling a destruction and carrying it out.
    pub min_destruction_after: Span,
    pub cluster: ReportCluster,
    pub log: ReportLog,
    pub access: ReportAccess,
    /// `None` until the cluster keeps an access history.
    pub past_access: Option<ReportPastAccess>,
    pub records: QuotedRecords,
    /// What became of the approval requests in `records`, by id, if the cluster still stores them.
    pub request_outcomes: BTreeMap<String, RequestOutcome>,
    /// The role bindings and grants that `records` removed, by the index of the audit record.
    pub removed_access: BTreeMap<u64, RemovedAccess>,
    /// When each lost HSM was reported, by node id.
    pub hsms_lost_at: BTreeMap<u64, Time>,
    /// The names of the tokens and machines in this report.
    pub names: BTreeMap<String, String>,
    pub scheduled_for_destruction: Vec<KeyDestruction>,
    pub destroyed: Vec<KeyDestruction>,
    pub keys: Vec<ReportKey>,
    /// The linked versions that are not destroyed. No backup contains their private keys.
    pub links: Vec<ReportLink>,
}

/// A key version whose private key is in a signing token.
#[derive(Debug, Serialize)]
pub struct ReportLink {
    pub namespace: String,
    pub key: String,
    pub key_id: String,
    pub version: u32,
    pub token: String,
    pub object: String,
    pub object_id: String,
    pub public_key_hash: String,
    pub device_serial: String,
    pub device_model: String,
    /// What the device reported about the key when it was linked. The cluster cannot verify it.
    pub device_claims: BTreeMap<&'static str, bool>,
}

/// Who could use or export keys during the report's period.
#[derive(Debug, Serialize)]
pub struct ReportPastAccess {
    /// Access before this time may be missing from `periods`.
    pub complete_from: Time,
    pub periods: Vec<ReportAccessPeriod>,
}

/// A period in which a principal or group could perform some actions.
#[derive(Debug, Serialize)]
pub struct ReportAccessPeriod {
    pub namespace: String,
    /// `None` for a role, or for a policy of the namespace or the cluster.
    pub key: Option<String>,
    pub actions: Vec<&'static str>,
    /// The actions that a single principal is known to have performed.
    pub used_actions: Vec<&'static str>,
    #[serde(flatten)]
    pub period: crate::access::AccessPeriod,
}

/// The report's figures. The maps leave out what does not occur.
#[derive(Debug, Default, Serialize)]
pub struct ReportCounts {
    pub keys: u64,
    pub states: BTreeMap<State, u64>,
    pub algorithms: BTreeMap<Algorithm, u64>,
    pub findings: BTreeMap<KeyFinding, u64>,
    pub rotation: BTreeMap<RotationStatus, u64>,
    /// The number of quoted records, by section and action.
    pub records: BTreeMap<&'static str, BTreeMap<String, u64>>,
    /// The number of access changes in the period by action, including those that are not quoted.
    pub access_changes: BTreeMap<&'static str, usize>,
    /// The number of certificates that CAs issued and revoked in the period by action, including
    /// those that are not quoted.
    pub certificates: BTreeMap<&'static str, usize>,
}

/// The state of an approval request when the report was made.
#[derive(Debug, Serialize)]
pub struct RequestOutcome {
    /// An open request is `pending`, even if it has enough approvals.
    pub state: ApprovalState,
    /// When the request was closed, or else its time of expiry.
    pub at: Time,
    pub by: Option<String>,
    pub comment: String,
}

/// A deleted role binding or grant, which its audit record identifies only by id.
#[derive(Debug, Serialize)]
pub struct RemovedAccess {
    pub holder: String,
    /// The binding's role, or the grant's operations.
    pub allowed: Vec<&'static str>,
}

words! {
    /// Whether a key is rotated as its rotation period requires.
    RotationStatus {
        OnSchedule = "on_schedule",
        Overdue = "overdue",
        NoPeriod = "no_period",
        /// The key is not enabled, is linked, is a public key alone, or is a KMIP object, which its
        /// client replaces.
        NotApplicable = "not_applicable",
    }
}

/// A key as it was when the report was made.
#[derive(Debug, Serialize)]
pub struct ReportKey {
    pub namespace: String,
    pub name: String,
    pub id: String,
    pub owner: Option<String>,
    pub state: State,
    pub algorithm: Algorithm,
    pub protection: Protection,
    pub export: Export,
    pub created_at: Time,
    pub last_rotated_at: Option<Time>,
    pub rotation_period: Option<Span>,
    pub rotation: RotationStatus,
    pub last_used_at: Option<Time>,
    pub findings: Vec<KeyFinding>,
}

/// When a key, or one of its versions, was or will be destroyed.
#[derive(Debug, Serialize)]
pub struct KeyDestruction {
    pub namespace: String,
    pub name: String,
    pub id: String,
    pub version: Option<u32>,
    pub at: Time,
    /// Whether this follows from an expiry date that has not been reached yet.
    pub by_expiry: bool,
    /// Whether the key is linked, so that its private key remains in the signing token.
    pub unlinked_only: bool,
}

/// The HSMs and backups, as the leader reports them.
#[derive(Debug, Serialize)]
pub struct ReportCluster {
    pub id: String,
    pub lineage_id: String,
    pub hsms: Vec<ReportHsm>,
    /// That of the weakest node, if it is known.
    pub protection: Option<crate::KekProtection>,
    pub kek_epoch: u32,
    pub kek_made_at: Option<Time>,
    /// The nodes whose HSMs were reported as lost.
    pub lost_hsms: Vec<String>,
    pub recovery_kits: Vec<String>,
    /// When the newest scheduled backup was written and read back.
    pub last_backup_at: Option<Time>,
    pub backup_failure: Option<String>,
    /// `None` if no node writes increments.
    pub continuous_backup: Option<ReportContinuousBackup>,
    /// The last recorded restore drill, also if it is outside the period.
    pub last_drill: Option<crate::Drill>,
    /// Why the cluster needs a new drill, or `None` if a drill vouches for its present backups.
    pub drill_needed: Option<String>,
}

/// How far the full backups and their increments are complete.
#[derive(Debug, Serialize)]
pub struct ReportContinuousBackup {
    pub complete_at: Option<Time>,
    /// The age of the oldest change to keys or access that is not stored.
    pub lag_seconds: u64,
    /// Whether a recovery kit can open the newest stored state.
    pub recoverable: bool,
    pub destination: Option<String>,
    pub failure: Option<String>,
}

/// The HSM slot of one node. Its properties are `None` if the node did not respond.
#[derive(Debug, Serialize)]
pub struct ReportHsm {
    pub node: String,
    pub zone: Option<String>,
    pub kind: Option<String>,
    pub state: Option<String>,
    pub profile: Option<String>,
    pub protection: Option<crate::KekProtection>,
}

/// The part of the audit log that the report searched.
#[derive(Debug, Serialize)]
pub struct ReportLog {
    /// The index of the oldest record that was not pruned.
    pub minimum: u64,
    pub oldest_record_at: Option<Time>,
    /// Whether no record of the period has been pruned.
    pub covers_period: bool,
    /// The number of records that `checkpoint` covers.
    pub size: u64,
    pub checkpoint: String,
}

/// The audit records that the report quotes, oldest first.
#[derive(Debug, Default, Serialize)]
pub struct QuotedRecords {
    pub approvals: Vec<AuditEntry>,
    pub operator_actions: Vec<AuditEntry>,
    /// Destructions that were scheduled or cancelled.
    pub scheduling: Vec<AuditEntry>,
    pub destructions: Vec<AuditEntry>,
    pub backups: Vec<AuditEntry>,
    /// Each pruning, restore and recovery, also outside the period.
    pub gaps: Vec<AuditEntry>,
    /// The newest changes of each kind to roles, policies, grants, identity providers and credentials.
    pub access_changes: Vec<AuditEntry>,
    /// Actions that usually respond to an incident, such as marking a key as compromised.
    pub incidents: Vec<AuditEntry>,
    /// The newest certificates that CAs have issued or revoked, those of CAs included.
    pub certificates: Vec<AuditEntry>,
}

impl QuotedRecords {
    /// Each list with its name in JSON.
    pub fn sections(&self) -> [(&'static str, &[AuditEntry]); 9] {
        [
            ("approvals", &self.approvals),
            ("operator_actions", &self.operator_actions),
            ("scheduling", &self.scheduling),
            ("destructions", &self.destructions),
            ("backups", &self.backups),
            ("gaps", &self.gaps),
            ("access_changes", &self.access_changes),
            ("incidents", &self.incidents),
            ("certificates", &self.certificates),
        ]
    }
}

/// Who can do what, and what needs approval.
#[derive(Debug, Serialize)]
pub struct ReportAccess {
    pub minting: Minting,
    /// Whether there is an approval rule, and one person cannot act as two.
    pub enforces_dual_control: bool,
    /// The time since which the audit log shows no change to an approval rule or to minting.
    pub dual_control_unchanged_since: Time,
    pub rules: Vec<ReportRule>,
    /// The operators' names, if they have one, by their public key in hexadecimal.
    pub operators: BTreeMap<String, Option<String>>,
    pub operator_threshold: u16,
    /// The permissions that each role includes.
    pub roles: BTreeMap<TokenRole, Vec<&'static str>>,
    pub bindings: Vec<ReportBinding>,
    /// The principals and groups that have all five roles, each in some scope.
    pub holders_of_all_roles: Vec<String>,
    /// The tokens and machines that can approve, but whose holder the cluster does not know.
    pub unattributed_approvers: BTreeSet<String>,
    pub policies: Vec<ReportPolicy>,
    pub grants: Vec<ReportGrant>,
    pub profiles: Vec<ReportProfile>,
    pub acme_bindings: Vec<ReportAcmeBinding>,
}

/// A certificate profile.
#[derive(Debug, Serialize)]
pub struct ReportProfile {
    pub namespace: String,
    pub ca: String,
    pub name: String,
    pub requesters: Vec<String>,
    /// The patterns of the names that it allows, and the groups that it gives.
    pub names: Vec<String>,
    pub max_ttl: Span,
}

/// An ACME binding whose account has not been deactivated.
#[derive(Debug, Serialize)]
pub struct ReportAcmeBinding {
    pub namespace: String,
    pub ca: String,
    pub profile: String,
    pub name: String,
    pub principal: String,
    pub dns_names: Vec<String>,
    pub created_at: Time,
}

/// An approval rule.
#[derive(Debug, Serialize)]
pub struct ReportRule {
    pub scope: String,
    pub id: String,
    pub operations: Vec<String>,
    pub approvals: u8,
    pub from: crate::Approvers,
    pub exempt: Vec<crate::Exemption>,
}

/// A role that a principal or a group has in a scope.
#[derive(Debug, Serialize)]
pub struct ReportBinding {
    pub holder: String,
    pub role: TokenRole,
    pub scope: String,
    pub id: String,
    pub created_at: Time,
    /// When the holder expires, if it is a token that cannot renew itself.
    pub expires_at: Option<Time>,
}

/// A grant on a key. It works only while its grantor has the same permissions.
#[derive(Debug, Serialize)]
pub struct ReportGrant {
    pub id: String,
    pub namespace: String,
    pub key: String,
    pub grantee: String,
    pub grantor: String,
    pub operations: Vec<&'static str>,
    pub has_constraints: bool,
    pub created_at: Time,
    pub not_before: Option<Time>,
    pub expires_at: Option<Time>,
}

/// A Cedar policy.
#[derive(Debug, Serialize)]
pub struct ReportPolicy {
    pub scope: String,
    pub id: String,
    pub statements: Vec<ReportStatement>,
    pub text: String,
}

/// The principals that a policy statement applies to. The policy's text has its resources and
/// conditions.
#[derive(Debug, Serialize)]
pub struct ReportStatement {
    /// `permit` or `forbid`.
    pub effect: &'static str,
    pub principals: String,
    pub permissions: Vec<&'static str>,
    pub has_conditions: bool,
}
