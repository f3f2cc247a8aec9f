//! Credentials that a restore kept, which work only after an administrator has resumed them.
//!
//! A suspended credential keeps its usual records, so it expires and can be revoked like any other.
//! One more record marks it as suspended. Only a restore adds such records, so a request that found
//! none need not be checked again at commit.

use std::collections::BTreeSet;
use std::fmt;

use model_types::{
    GrantId, GrantOperation, MachineId, Name, Namespace, Scope, Time, TokenId, TokenRole,
};
use serde::{Deserialize, Serialize};

use crate::machine::details::{Details, list, text};
use crate::machine::records::{range, read};
use crate::machine::tables::{self, record_key};
use crate::machine::{
    ApplyContext, ApplyError, Changes, Principal, Receipt, Records, Reject, StateReadError,
};
use crate::{RoleHolder, view};

/// Marks a credential as suspended, and describes it for the administrator who reviews it.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct SuspendedCredential {
    pub id: CredentialId,
    /// The key of a grant, the cluster for an issuer, and otherwise the credential's namespace.
    pub scope: Scope,
    pub name: String,
    /// The principal that gets access. An issuer has none.
    pub principal: Option<Principal>,
    /// The operations of a grant.
    pub operations: BTreeSet<GrantOperation>,
    /// The credentials that must be resumed too before this one works.
    pub depends_on: Vec<CredentialId>,
    pub created_at: Option<Time>,
    pub expires_at: Option<Time>,
}

/// Identifies a credential of any kind that can be suspended. Its text form is `<kind>:<id>`.
#[derive(Clone, Debug, Deserialize, Eq, Ord, PartialEq, PartialOrd, Serialize)]
pub enum CredentialId {
    Token(TokenId),
    Secret(TokenId),
    Certificate(TokenId),
    Grant(GrantId),
    Issuer(Name),
    /// The account that an ACME binding has admitted. This needs state format 7.
    AcmeAccount(MachineId),
}

/// Makes suspended credentials work again. From format 8, those with the role `admin` or `operator`
/// are resumed only if the request names their ids.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub enum ResumeCredentials {
    All,
    InNamespace(Namespace),
    /// The change is rejected unless each of these is suspended.
    Listed(BTreeSet<CredentialId>),
}

impl SuspendedCredential {
    /// Whether it authenticates a principal that has the role `admin` or `operator` in any scope.
    fn is_privileged(&self, records: &dyn Records) -> Result<bool, StateReadError> {
        let principal = match self.id {
            CredentialId::Token(_) | CredentialId::Secret(_) | CredentialId::Certificate(_) => {
                self.principal.clone()
            }
            CredentialId::Grant(_) | CredentialId::Issuer(_) | CredentialId::AcmeAccount(_) => None,
        };
        let Some(principal) = principal else { return Ok(false) };
        let bindings = view::bindings_of(records, &RoleHolder::Principal(principal))?;
        Ok(bindings
            .iter()
            .any(|bound| matches!(bound.role, TokenRole::Admin | TokenRole::Operator)))
    }
}

impl CredentialId {
    /// Parses the text form.
    pub fn parse(text: &str) -> Option<Self> {
        match text.split_once(':')? {
            ("token", id) => TokenId::parse(id).map(Self::Token),
            ("secret", id) => TokenId::parse(id).map(Self::Secret),
            ("certificate", id) => TokenId::parse(id).map(Self::Certificate),
            ("grant", id) => GrantId::parse(id).map(Self::Grant),
            ("issuer", name) => Name::new(name).ok().map(Self::Issuer),
            ("acme", id) => MachineId::parse(id).map(Self::AcmeAccount),
            _ => None,
        }
    }

    pub(crate) fn record(&self) -> Vec<u8> {
        record_key(tables::SUSPENDED_CREDENTIAL, &[self.to_string().as_bytes()])
    }
}

impl fmt::Display for CredentialId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Token(id) => write!(f, "token:{id}"),
            Self::Secret(id) => write!(f, "secret:{id}"),
            Self::Certificate(id) => write!(f, "certificate:{id}"),
            Self::Grant(id) => write!(f, "grant:{id}"),
            Self::Issuer(name) => write!(f, "issuer:{name}"),
            Self::AcmeAccount(id) => write!(f, "acme:{id}"),
        }
    }
}

impl ResumeCredentials {
    /// The suspended credentials that this change resumes.
    pub fn selected(
        &self,
        records: &dyn Records,
    ) -> Result<Vec<SuspendedCredential>, StateReadError> {
        match self {
            Self::All => {
                let skips_privileged = view::has_format_8(records)?;
                let mut selected = Vec::new();
                for credential in suspended_credentials(records, None, usize::MAX)? {
                    if !(skips_privileged && credential.is_privileged(records)?) {
                        selected.push(credential);
                    }
                }
                Ok(selected)
            }
            Self::InNamespace(namespace) => {
                let mut all = Self::All.selected(records)?;
                all.retain(|credential| credential.scope.namespace() == Some(namespace));
                Ok(all)
            }
            Self::Listed(ids) => {
                ids.iter().filter_map(|id| read(records, &id.record()).transpose()).collect()
            }
        }
    }

    pub(super) fn since_format(&self) -> u16 {
        let is_account = |id: &CredentialId| matches!(id, CredentialId::AcmeAccount(_));
        match self {
            Self::Listed(ids) if ids.iter().any(is_account) => crate::FORMAT_7,
            Self::All | Self::InNamespace(_) | Self::Listed(_) => crate::FORMAT_6,
        }
    }

    pub(super) fn audit_details(&self) -> Details {
        match self {
            Self::All => vec![("all", text(true))],
            Self::InNamespace(namespace) => vec![("namespace", text(namespace))],
            Self::Listed(ids) => vec![("credentials", list(ids))],
        }
    }
}

/// Whether a restore suspended this credential, and it has not been resumed or deleted since.
pub fn is_suspended(records: &dyn Records, id: &CredentialId) -> Result<bool, StateReadError> {
    Ok(records.get(&id.record())?.is_some())
}

/// Returns a page of the suspended credentials, ordered by the text form of their ids.
pub fn suspended_credentials(
    records: &dyn Records,
    after: Option<&str>,
    limit: usize,
) -> Result<Vec<SuspendedCredential>, StateReadError> {
    range(records, &[tables::SUSPENDED_CREDENTIAL], after.map(str::as_bytes), limit)
}

/// The number of credentials that the writes of a restore suspend.
pub fn count_suspensions(changes: &Changes) -> usize {
    changes
        .iter()
        .filter(|(key, value)| key[0] == tables::SUSPENDED_CREDENTIAL && value.is_some())
        .count()
}

impl ApplyContext<'_> {
    pub(super) fn resume_credentials(
        &mut self,
        change: &ResumeCredentials,
    ) -> Result<Receipt, ApplyError> {
        if let ResumeCredentials::Listed(ids) = change {
            for id in ids {
                if !is_suspended(&self.draft, id)? {
                    return Err(Reject::NotFound(format!("the suspended credential {id}")).into());
                }
            }
        }
        let selected = change.selected(&self.draft)?;
        for credential in &selected {
            self.draft.remove(credential.id.record());
        }
        Ok(Receipt::Resumed(selected.len() as u64))
    }

    /// Removes a credential from the suspended ones, because it was deleted or replaced.
    pub(crate) fn clear_suspension(&mut self, id: &CredentialId) -> Result<(), ApplyError> {
        if is_suspended(&self.draft, id)? {
            self.draft.remove(id.record());
        }
        Ok(())
    }
}
