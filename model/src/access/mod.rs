//! Access control state: credentials, machine identities, role bindings and grants.

mod access_keys;
mod apply;
mod audit_details;
mod bindings;
mod certificates;
mod change;
pub(crate) mod creators;
mod expiry;
mod first_token;
mod grants;
mod init;
mod issue;
mod later_revocations;
mod machines;
mod names;
mod openid_keys;
mod origins;
mod principals;
pub(crate) mod record_keys;
mod repeat_revocations;
mod restore;
mod restrictions;
mod revoked_machines;
mod rule_fingerprints;
pub(crate) mod sources;
mod state;
mod suspended;
mod tokens;
mod tombstones;
pub(crate) mod view;

pub(crate) use access_keys::SECRET_KEY_PREFIX;
pub use access_keys::{
    AWS_FORMAT, AccessKey, AccessKeyHandle, CreateAccessKey, CreateSessionAccessKey,
    CreateXksAccessKey, RevokeAccessKey, XksScope,
};
pub use change::*;
pub use grants::{Grant, GrantConstraints, GrantParty, Grantor, PutGrant, RevokeGrant};
pub use later_revocations::{LaterRevocation, later_revocations};
pub use names::{NamedCredential, NamedCredentials};
pub use openid_keys::{OPENID_KEYS_MAX, OpenidKey, SetOpenidKey};
pub use origins::{AccessObject, AccessOrigin, HeldCredential};
pub use restrictions::{ForbidPolicy, Forbids, KeyRestrictions, ListedRestrictions, ParseForbids};
pub use revoked_machines::{
    MachineRestrictions, RevokedMachine, revoked_machine, revoked_machines,
};
pub use state::*;
pub use suspended::{CredentialId, ResumeCredentials, SuspendedCredential, count_suspensions};
pub use tombstones::AccessTombstones;
