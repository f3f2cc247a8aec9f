//! Credentials after a restore: those that are suspended, and those that must stay revoked.

use serde::{Deserialize, Serialize};

use super::{RefuseCredential, RevokePrincipal};
use crate::Time;

/// A credential from a backup, which works only after an administrator has resumed it.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SuspendedCredential {
    /// `token:ID`, `secret:ID`, `certificate:ID`, `grant:ID`, `acme:ID` or `issuer:NAME`.
    pub id: String,
    /// For a secret, this is the name of its machine.
    pub name: String,
    /// Absent for an issuer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
    /// The principal that gets access. Absent for an issuer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub principal: Option<String>,
    /// The principal's roles or the grant's operations, each as `NAME@SCOPE`. Policies may permit more.
    pub access: Vec<String>,
    /// The suspended credentials that must be resumed too before this one works.
    pub depends_on: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub created_at: Option<Time>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<Time>,
    /// The last recorded use of a token, machine secret or client certificate before the backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_used_at: Option<Time>,
}

/// A page of the suspended credentials. Some may have been revoked after the backup was taken.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SuspendedCredentials {
    pub credentials: Vec<SuspendedCredential>,
    /// Pass this as `page_token` to get the next page. Absent on the last page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_page_token: Option<String>,
}

/// Selects the suspended credentials to resume. Give exactly one of the fields. Only `ids` resumes a
/// token, secret or certificate whose principal has the role `admin` or `operator`.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct ResumeCredentials {
    /// The ids of the credentials to resume. If one of them is not suspended, none is resumed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ids: Vec<String>,
    /// Resume every suspended credential in this namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
    /// Resume every suspended credential, including the issuers.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub all: bool,
}

/// The result of resuming credentials.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ResumedCredentials {
    /// How many credentials were resumed.
    pub resumed: u64,
}

/// The revocations of access that a restore must repeat before it suspends a backup's credentials.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AccessTombstones {
    /// The cluster's time when it made this page.
    pub at: Time,
    /// The fingerprints of the credentials and role bindings that are not revoked. Those of an
    /// older backup count as revoked unless one of the pages lists them.
    pub valid: Vec<String>,
    pub revoked_principals: Vec<RevokePrincipal>,
    pub refused_credentials: Vec<RefuseCredential>,
    /// The certificates that CAs have revoked. A restore applies these revocations again, even if it
    /// is told to drop all credentials.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub revoked_certificates: Vec<crate::certificates::RevokedCertificate>,
    /// The fingerprints of the policies, certificate profiles, machines and other rules that are in
    /// force, each as `KIND:HASH`. Absent if a node of a release before 0.5 answered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rules: Option<Vec<String>>,
    /// The hashes of the public keys of all private keys that the cluster has or once had, each as 64
    /// hexadecimal digits. After a restore, linking one of them needs the operators' signatures.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub public_key_hashes: Vec<String>,
    /// Absent if a node of a release before 0.6 answered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restrictions: Option<ListedRestrictions>,
    /// Pass this as `page_token` to get the next page. Absent on the last page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_page_token: Option<String>,
}

/// The restrictions that a restore adds to those of its backup.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ListedRestrictions {
    pub keys: Vec<KeyRestrictions>,
    pub policies: Vec<ForbidPolicy>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub machines: Vec<MachineRestrictions>,
    /// For each revoked bootstrap secret, the public key that is derived from it, in hexadecimal.
    pub revoked_bootstrap_keys: Vec<String>,
}

/// The protective settings of a key.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct KeyRestrictions {
    pub key_id: String,
    pub policy_only: bool,
    pub deletion_protection: bool,
}

/// What restricts the machines that have or had one name, so that a new machine with that name cannot
/// escape it.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct MachineRestrictions {
    pub namespace: String,
    pub name: String,
    /// The ids that policies mention.
    pub ids: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub banned_until: Option<Time>,
}

/// The `forbid` statements of a policy.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ForbidPolicy {
    /// Absent for a policy of the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
    /// Present for a policy of a key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_id: Option<String>,
    pub id: String,
    pub text: String,
}
