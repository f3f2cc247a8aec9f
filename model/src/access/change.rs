//! Commands that change tokens, role bindings and machine identities.

use std::collections::BTreeSet;

use model_types::{
    BindingId, MachineId, Minting, Name, Namespace, Network, Revision, Scope, Span, Time, TokenId,
    TokenRole,
};
use serde::{Deserialize, Serialize};

use super::state::{Binding, BindingOrigin, Machine, Token, TokenDetails};
use super::{
    CreateAccessKey, CreateSessionAccessKey, CreateXksAccessKey, PutGrant, ResumeCredentials,
    RevokeAccessKey, RevokeGrant, SetOpenidKey,
};
use crate::machine::details::{SensitiveFields, field};
use crate::machine::{Principal, RoleHolder, changes};

changes! {
    // Allow enabling access control and recovering admin access on a nearly full disk. An
    // administrator may have to do these before they can revoke a credential.
    /// A change to tokens, role bindings or machine identities.
    AccessChange(change) {
        CreateToken -> Token, since 1, reserve false, text true,
            sensitive [field("name", &change.name)];
        RevokeToken -> (), since 1, reserve true, text false, sensitive [];
        RecordFounding -> (), since 4, reserve false, text false, sensitive [];
        ReplaceFirstToken -> Token, since 4, reserve false, text false, sensitive [];
        ClaimFirstToken -> (), since 4, reserve false, text false, sensitive [];
        BeginAccess -> (), since 4, reserve true, text false, sensitive [];
        IssueToken -> Token, since 4, reserve false, text true,
            sensitive [change.sensitive_fields()];
        RenewToken -> (), since 4, reserve false, text false, sensitive [];
        RecoverAccess -> Token, since 4, reserve true, text false, sensitive [];
        CreateBinding -> Binding, since 4, reserve false, text true, sensitive [];
        DeleteBinding -> (), since 4, reserve true, text false, sensitive [];
        RevokePrincipal -> (), since 4, reserve true, text false, sensitive [];
        RefuseCredential -> (), since 4, reserve true, text false, sensitive [];
        NoteGroups -> (), since 4, reserve false, text true, sensitive [];
        CreateMachine -> Machine, since 4, reserve false, text true, sensitive [];
        RevokeMachine -> (), since 4, reserve true, text false, sensitive [];
        CreateSecret -> TokenId, since 4, reserve false, text true, sensitive [];
        RevokeSecret -> (), since 4, reserve true, text false, sensitive [];
        RegisterCertificate -> TokenId, since 5, reserve false, text true,
            sensitive [field("name", &change.name)];
        RevokeCertificate -> (), since 5, reserve true, text false, sensitive [];
        RedeemLink -> Token, since 5, reserve false, text true, sensitive [];
        CreateAdministrator -> Token, since 5, reserve true, text false, sensitive [];
        IssueRenewableToken -> Token, since 5, reserve false, text true,
            sensitive [change.0.sensitive_fields()];
        CreateAccessKey -> TokenId, since 5, reserve false, text true,
            sensitive [field("name", &change.name)];
        CreateSessionAccessKey -> TokenId, since 6, reserve false, text true,
            sensitive [field("name", &change.0.name)];
        CreateXksAccessKey -> TokenId, since 6, reserve false, text true,
            sensitive [field("name", &change.key.name)];
        SetTokenLifetime -> (), since 6, reserve false, text false, sensitive [];
        RevokeAccessKey -> (), since 5, reserve true, text false, sensitive [];
        PutGrant -> (), since 5, reserve false, text true, sensitive [];
        RevokeGrant -> (), since 5, reserve true, text false, sensitive [];
        ResumeCredentials -> u64, since change.since_format(), reserve false, text false, sensitive [];
        SetOpenidKey -> (), since 7, reserve !change.is_listed, text false, sensitive [];
        ReplaceToken -> Token, since 8, reserve false, text true,
            sensitive [change.token.sensitive_fields()];
    }
}

/// Creates a bearer token whose roles are stored in the token itself. This is the legacy command
/// from before role bindings existed (state formats 1 to 3).
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct CreateToken {
    pub id: TokenId,
    pub name: String,
    pub digest: [u8; 32],
    pub roles: BTreeSet<TokenRole>,
    pub ttl: Option<Span>,
}

/// Revokes a bearer token and all of its child tokens.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct RevokeToken {
    pub id: TokenId,
}

/// Records that the cluster bootstrapped automatically, so its first admin token has not been shown
/// to anyone.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct RecordFounding {
    pub first_token: TokenId,
}

/// Replaces the first admin token of an auto-bootstrapped cluster. Allowed only while that token is
/// unused.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct ReplaceFirstToken {
    pub id: TokenId,
    pub digest: [u8; 32],
}

/// Marks the cluster's first admin token as used, so that it can no longer be replaced.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct ClaimFirstToken;

/// Creates the `default` namespace and converts the roles of existing tokens to role bindings.
/// Idempotent.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct BeginAccess {
    pub minting: Minting,
}

/// Issues a token, a child token or a login session.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct IssueToken {
    pub id: TokenId,
    pub name: String,
    pub digest: [u8; 32],
    pub details: TokenDetails,
    /// The token's latest possible expiry, regardless of its `ttl`.
    pub until: Option<Time>,
    pub roles: BTreeSet<(Scope, TokenRole)>,
}

impl IssueToken {
    /// The cluster chooses the name of a session.
    fn sensitive_fields(&self) -> SensitiveFields<'_> {
        if self.details.session.is_some() { Vec::new() } else { field("name", &self.name) }
    }
}

/// Issues a token that may renew itself.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct IssueRenewableToken(pub IssueToken);

/// Issues the replacement of a token. For approvals, it counts as the same people as the old token, and
/// as the caller. The old token stays valid, so that its holder keeps access if the response is lost.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct ReplaceToken {
    pub old: TokenId,
    pub token: IssueToken,
    pub is_renewable: bool,
    /// The origin of each of the token's role bindings, where it is not [`BindingOrigin::WithToken`].
    pub origins: Vec<(Scope, TokenRole, BindingOrigin)>,
}

impl crate::Change {
    /// The token or login session that this change issues.
    pub(crate) fn issued_token(&self) -> Option<&IssueToken> {
        if let Self::Access(AccessChange::IssueToken(it)) = self {
            Some(it)
        } else if let Self::Access(AccessChange::IssueRenewableToken(it)) = self {
            Some(&it.0)
        } else if let Self::Access(AccessChange::ReplaceToken(replacement)) = self {
            Some(&replacement.token)
        } else {
            None
        }
    }
}

/// Extends a token's expiry to `ttl` from now, but not beyond its parent's. Never shortens it.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct RenewToken {
    pub id: TokenId,
    pub ttl: Span,
}

/// Makes a token expire after exactly this time, as a renewal through Vault's API does.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct SetTokenLifetime(pub RenewToken);

/// Issues an emergency token with every role, to recover lost admin access. The node that proposes
/// this command must have verified that the cluster's operators signed their approval.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct RecoverAccess {
    pub number: u32,
    pub id: TokenId,
    pub digest: [u8; 32],
    pub ttl: Span,
}

/// Grants a role to a principal or group within a scope.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct CreateBinding {
    pub id: BindingId,
    pub holder: RoleHolder,
    pub role: TokenRole,
    pub scope: Scope,
}

/// Deletes a role binding.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct DeleteBinding {
    pub scope: Scope,
    pub id: BindingId,
    /// If set, the role binding is deleted only if it currently has this revision. Revision 0
    /// stands for a binding that does not exist.
    pub expected: Option<Revision>,
}

/// Revokes all credentials that were issued to a principal before a given time.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct RevokePrincipal {
    pub principal: Principal,
    /// Credentials issued before this time are rejected. `None` revokes everything issued so far.
    pub not_before: Option<Time>,
    /// Normally a principal's revocation cutoff (`not_before`) can only move later. If this is
    /// true, a stored cutoff that lies in the future may be moved earlier, though not into the
    /// past.
    pub may_shorten: bool,
}

/// Puts a JWT or client certificate on the deny list, by its digest.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct RefuseCredential {
    pub digest: [u8; 32],
    pub until: Time,
}

/// Stores, for each listed principal, the group memberships that its most recently seen credential
/// claimed.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct NoteGroups(pub Vec<(Principal, Vec<String>)>);

/// Creates a machine identity.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct CreateMachine {
    pub id: MachineId,
    pub namespace: Namespace,
    pub name: Name,
    pub session_ttl: Span,
    pub source: Vec<Network>,
    pub persons: BTreeSet<Principal>,
}

/// Deletes a machine identity with its secrets, sessions and role bindings.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct RevokeMachine {
    pub namespace: Namespace,
    pub name: Name,
    pub expected: Option<Revision>,
}

/// Creates a login secret for a machine identity.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct CreateSecret {
    pub id: TokenId,
    pub machine: MachineId,
    pub digest: [u8; 32],
    pub ttl: Span,
    pub uses: Option<u32>,
    pub source: Vec<Network>,
    /// The people who may know this login secret. While it is valid, the privilege-escalation check
    /// assumes that they can act as the machine.
    pub persons: BTreeSet<Principal>,
    pub expected: Option<Revision>,
}

/// Revokes a machine's login secret and all sessions created with it.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct RevokeSecret {
    pub machine: MachineId,
    pub id: TokenId,
}

/// Lets the holder of a TLS client certificate's private key act as a principal through KMIP.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct RegisterCertificate {
    pub id: TokenId,
    pub namespace: Namespace,
    pub name: String,
    pub fingerprint: [u8; 32],
    pub holder: CredentialHolder,
    pub not_after: Time,
    pub expires_at: Option<Time>,
    /// The people who may have the private key: see [`CreateSecret::persons`].
    pub persons: BTreeSet<Principal>,
}

/// The principal that a client certificate or an access key is for.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub enum CredentialHolder {
    Existing(Principal),
    /// A machine to create, with these roles in its namespace. It outlives a certificate, so that
    /// a later certificate can own the same objects.
    NewMachine(CreateMachine, BTreeSet<TokenRole>),
}

impl CredentialHolder {
    pub fn principal(&self) -> Principal {
        match self {
            Self::Existing(principal) => principal.clone(),
            Self::NewMachine(machine, _) => Principal::Machine(machine.id),
        }
    }
}

/// Deletes a registered client certificate. Its principal stays.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct RevokeCertificate {
    pub namespace: Namespace,
    pub id: TokenId,
}

/// Exchanges a sign-in link for a session. Both happen in one change, so that a link works only once.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct RedeemLink {
    pub link: TokenId,
    pub session: IssueToken,
}

/// Issues a token with every role to a named person, as the operators have signed.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct CreateAdministrator {
    /// As in [`RecoverAccess`], so that a statement works only once.
    pub number: u32,
    pub name: Name,
    pub id: TokenId,
    pub digest: [u8; 32],
}
