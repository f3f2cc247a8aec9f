//! What can happen to those who may call.

use std::collections::BTreeSet;

use model_types::{
    BindingId, MachineId, Minting, Name, Namespace, Network, Revision, Scope, Span, Time, TokenId,
    TokenRole,
};
use serde::{Deserialize, Serialize};

use super::state::{ACCESS_FORMAT, Binding, Machine, Token, TokenDetails};
use crate::machine::{Holder, Principal, changes};

changes! {
    /// What can happen to those who may call.
    AccessChange {
        CreateToken -> Token,
        RevokeToken -> (),
        RecordFounding -> (),
        ReplaceFirstToken -> Token,
        ClaimFirstToken -> (),
        BeginAccess -> (),
        IssueToken -> Token,
        RenewToken -> (),
        RecoverAccess -> Token,
        CreateBinding -> Binding,
        DeleteBinding -> (),
        RevokePrincipal -> (),
        RefuseCredential -> (),
        NoteGroups -> (),
        CreateMachine -> Machine,
        RevokeMachine -> (),
        CreateSecret -> TokenId,
        RevokeSecret -> (),
    }
}

impl AccessChange {
    /// The oldest format of the state in which it may be applied.
    pub(crate) fn format(&self) -> u16 {
        if matches!(self, Self::CreateToken(_) | Self::RevokeToken(_)) { 1 } else { ACCESS_FORMAT }
    }

    /// Whether it is taken in while the disk is nearly full: see [`crate::Change::may_use_reserve`].
    pub(crate) fn may_use_reserve(&self) -> bool {
        match self {
            Self::RevokeToken(_)
            | Self::DeleteBinding(_)
            | Self::RevokePrincipal(_)
            | Self::RefuseCredential(_)
            | Self::RevokeMachine(_)
            | Self::RevokeSecret(_)
            // Nothing of the above can be asked without them.
            | Self::BeginAccess(_)
            | Self::RecoverAccess(_) => true,
            Self::CreateToken(_)
            | Self::RecordFounding(_)
            | Self::ReplaceFirstToken(_)
            | Self::ClaimFirstToken(_)
            | Self::IssueToken(_)
            | Self::RenewToken(_)
            | Self::CreateBinding(_)
            | Self::NoteGroups(_)
            | Self::CreateMachine(_)
            | Self::CreateSecret(_) => false,
        }
    }

    /// Whether it brings text of its proposer.
    pub(crate) fn brings_text(&self) -> bool {
        match self {
            Self::CreateToken(_)
            | Self::IssueToken(_)
            | Self::CreateBinding(_)
            | Self::NoteGroups(_)
            | Self::CreateMachine(_)
            | Self::CreateSecret(_) => true,
            Self::RevokeToken(_)
            | Self::RecordFounding(_)
            | Self::ReplaceFirstToken(_)
            | Self::ClaimFirstToken(_)
            | Self::BeginAccess(_)
            | Self::RenewToken(_)
            | Self::RecoverAccess(_)
            | Self::DeleteBinding(_)
            | Self::RevokePrincipal(_)
            | Self::RefuseCredential(_)
            | Self::RevokeMachine(_)
            | Self::RevokeSecret(_) => false,
        }
    }
}

/// A token as formats 1 to 3 know it.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct CreateToken {
    pub id: TokenId,
    pub name: String,
    pub digest: [u8; 32],
    pub roles: BTreeSet<TokenRole>,
    pub ttl: Option<Span>,
}

#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct RevokeToken {
    pub id: TokenId,
}

/// No person was shown the first token.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct RecordFounding {
    pub first_token: TokenId,
}

/// Makes the first token anew, while nobody used it.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct ReplaceFirstToken {
    pub id: TokenId,
    pub digest: [u8; 32],
}

/// The first token was used, and is not made anew any more.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct ClaimFirstToken;

/// Makes the namespace `default`, and bindings of the roles of all tokens, unless that was done.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct BeginAccess {
    pub minting: Minting,
}

/// A token, a child or a session.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct IssueToken {
    pub id: TokenId,
    pub name: String,
    pub digest: [u8; 32],
    pub details: TokenDetails,
    /// It ends then at the latest, whatever its `ttl` is.
    pub until: Option<Time>,
    pub roles: BTreeSet<(Scope, TokenRole)>,
}

/// It lasts at least so long from now on.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct RenewToken {
    pub id: TokenId,
    pub ttl: Span,
}

/// A token with every role. Who proposes it has verified the operators' signatures.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct RecoverAccess {
    pub number: u32,
    pub id: TokenId,
    pub digest: [u8; 32],
    pub ttl: Span,
}

#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct CreateBinding {
    pub id: BindingId,
    pub holder: Holder,
    pub role: TokenRole,
    pub scope: Scope,
}

#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct DeleteBinding {
    pub scope: Scope,
    pub id: BindingId,
    /// The revision that it must have, 0 for none; in other changes too.
    pub expected: Option<Revision>,
}

#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct RevokePrincipal {
    pub principal: Principal,
    /// `None`: all that was issued up to this entry.
    pub not_before: Option<Time>,
    /// It may take the place of a later time that has not come yet.
    pub may_shorten: bool,
}

#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct RefuseCredential {
    pub digest: [u8; 32],
    pub until: Time,
}

/// The groups that credentials had.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct NoteGroups(pub Vec<(Principal, Vec<String>)>);

#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct CreateMachine {
    pub id: MachineId,
    pub namespace: Namespace,
    pub name: Name,
    pub session_ttl: Span,
    pub source: Vec<Network>,
    pub persons: BTreeSet<Principal>,
}

/// With its secrets, sessions and bindings.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct RevokeMachine {
    pub namespace: Namespace,
    pub name: Name,
    pub expected: Option<Revision>,
}

#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct CreateSecret {
    pub id: TokenId,
    pub machine: MachineId,
    pub digest: [u8; 32],
    pub ttl: Span,
    pub uses: Option<u32>,
    pub source: Vec<Network>,
    /// They are those of the machine too, while it lasts.
    pub persons: BTreeSet<Principal>,
    pub expected: Option<Revision>,
}

/// With the sessions that came of it.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct RevokeSecret {
    pub machine: MachineId,
    pub id: TokenId,
}
