//! Who may call, and which roles they hold. Only digests of secrets are known here.
//!
//! A record that a decision rests on begins with its revision: see [`crate::Anchor::Revised`].

use std::collections::{BTreeMap, BTreeSet};

use model_types::{
    AuthMethod, BindingId, MachineId, Minting, Name, Namespace, Network, Revision, Scope, Span,
    Time, TokenId, TokenRole,
};
use serde::{Deserialize, Serialize};

use crate::machine::{Holder, Principal};

/// The first format with bindings, policies, namespaces, issuers and machines.
pub const ACCESS_FORMAT: u16 = 4;

#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Token {
    pub id: TokenId,
    pub name: String,
    /// SHA-256 of the whole token text.
    pub digest: [u8; 32],
    /// What it was made with. Once there is an [`Access`], its bindings alone count.
    pub roles: BTreeSet<TokenRole>,
    pub created_at: Time,
    pub expires_at: Option<Time>,
}

/// The first format that knows a [`Founding`].
pub const FOUNDING_FORMAT: u16 = 4;

/// What a cluster remembers that its nodes founded by themselves: no person was shown its first token.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Founding {
    /// It has every duty. Until it was used, it is made anew for each person who asks on a node.
    pub first_token: TokenId,
    pub used: bool,
}

/// The cluster as a scope. Without this record every token holds its roles everywhere.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Access {
    /// Moves with its policies and the bindings of groups.
    pub revision: Revision,
    pub minting: Minting,
    pub recoveries: u32,
}

/// A principal that has bindings or was revoked.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct Account {
    /// Moves with its bindings, and with the policies that name it if it is a machine.
    pub revision: Revision,
    /// What was issued before is refused.
    pub not_before: Time,
}

/// What never changes about a token.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct TokenDetails {
    pub namespace: Namespace,
    pub owner: Option<Principal>,
    /// Those who may have its secret: what it is given, they are given.
    pub persons: BTreeSet<Principal>,
    pub source: Vec<Network>,
    /// Of a child, from the first ancestor on.
    pub parents: Vec<TokenId>,
    pub ttl: Option<Span>,
    /// The operators made it to get back in.
    pub is_recovery: bool,
    pub session: Option<Session>,
    /// The session of an issuer's principal, or a child of it without roles. It is listed with `default`, and no
    /// business of those who run that.
    pub is_of_cluster: bool,
}

/// As whom the holder of a token from a login acts.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Session {
    pub principal: Principal,
    /// Without the name of their issuer.
    pub groups: Vec<String>,
    pub method: AuthMethod,
    pub mfa: bool,
    pub vouched: Option<Vouched>,
    /// Of a machine.
    pub secret: Option<TokenId>,
}

/// What an issuer's word rests on.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Vouched {
    pub issuer: Name,
    /// See [`crate::Issuer::configured`].
    pub configured: Revision,
    /// The fingerprint of the key that signed.
    pub key: Option<[u8; 16]>,
    /// Of the credential, and of its twin where a signature has one.
    pub digests: Vec<[u8; 32]>,
    pub issued_at: Time,
}

#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Binding {
    pub id: BindingId,
    pub holder: Holder,
    pub role: TokenRole,
    pub scope: Scope,
    pub origin: BindingOrigin,
    pub created_at: Time,
    pub revision: Revision,
}

#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub enum BindingOrigin {
    /// Only these count for quotas.
    Made,
    WithToken,
    /// An operator of an earlier format could give every role.
    Inherited,
}

#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Machine {
    pub revision: Revision,
    pub id: MachineId,
    pub namespace: Namespace,
    pub name: Name,
    pub session_ttl: Span,
    pub source: Vec<Network>,
    pub owner: Principal,
    /// Those who made it.
    pub persons: BTreeSet<Principal>,
    /// Those who made a secret of it, and until when that or a session of it can last.
    pub keepers: BTreeMap<Principal, Time>,
    pub created_at: Time,
}

#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct MachineSecret {
    pub id: TokenId,
    pub machine: MachineId,
    pub digest: [u8; 32],
    pub uses_left: Option<u32>,
    pub source: Vec<Network>,
    pub created_at: Time,
    pub expires_at: Time,
}

/// A JWT or a certificate that is not taken any more.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct RefusedCredential {
    pub revision: Revision,
    pub until: Time,
}

impl RefusedCredential {
    /// It ends sessions so long after its time, for they may outlast the credential of their login.
    pub const LINGERS: Span = Span::from_hours(2);
}

/// The groups with which a principal was last seen. No decision rests on it.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Sighting {
    pub principal: Principal,
    pub groups: Vec<String>,
    pub at: Time,
}

impl Sighting {
    pub const KEPT: Span = Span::from_hours(24 * 90);
}

/// What became of something that was put.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Put {
    pub revision: Revision,
    pub is_new: bool,
}

impl Token {
    /// Where it stands in lists. Names have no control characters, so this is their order.
    pub fn place(&self) -> String {
        format!("{}\0{}", self.name, self.id)
    }

    /// The bindings of a token that was made before there were any.
    pub fn first_bindings(&self) -> Vec<(Scope, TokenRole, BindingOrigin)> {
        let at_cluster = |role| (Scope::Cluster, role, BindingOrigin::WithToken);
        if self.name == "bootstrap" && self.roles.iter().eq(TokenRole::FIRST_FOUR) {
            return TokenRole::ALL.iter().copied().map(at_cluster).collect();
        }
        let own =
            self.roles.iter().map(|role| (usual_scope(*role), *role, BindingOrigin::WithToken));
        let inherited = (Scope::Cluster, TokenRole::Admin, BindingOrigin::Inherited);
        own.chain(self.roles.contains(&TokenRole::Operator).then_some(inherited)).collect()
    }
}

/// Where a token holds a role that was asked for without a namespace.
pub fn usual_scope(role: TokenRole) -> Scope {
    match role {
        TokenRole::Officer | TokenRole::User => Scope::Namespace(Namespace::default()),
        TokenRole::Auditor | TokenRole::Operator | TokenRole::Admin => Scope::Cluster,
    }
}
