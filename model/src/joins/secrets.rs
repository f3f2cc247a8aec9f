//! Keeps a revoked or stolen bootstrap secret from admitting a node again.
//!
//! The state knows a secret by the public key in its admission grant, which is derived from it.

use std::collections::BTreeSet;

use model_types::TokenId;
use serde::{Deserialize, Serialize};
use trust::{AdmissionGrant, GrantStatement, Voucher, auto_join_token_id, decode};

use super::record_keys as at;
use crate::machine::records::parse;
use crate::machine::tables::{self, record_key};
use crate::machine::{ApplyContext, ApplyError, Principal, Records, StateReadError};
use crate::view;

/// What happened to a bootstrap secret whose grant has ended.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub(crate) enum SecretStatus {
    /// The cluster stopped admitting nodes with this secret, for example because a member was
    /// removed. Operators may allow the secret again.
    Paused,
    Revoked,
}

/// Returns the keys of the secrets that were revoked, or that admitted a member whose HSM was lost.
pub fn revoked_bootstrap_keys(records: &dyn Records) -> Result<BTreeSet<[u8; 32]>, StateReadError> {
    let stored = stored_secrets(records)?.into_iter();
    let mut keys: BTreeSet<_> =
        stored.filter(|(_, status)| *status == SecretStatus::Revoked).map(|(key, _)| key).collect();
    // A member that was evicted before format 8 left no such record, but its admission names the key.
    for exposure in view::exposures(records)? {
        let member = view::member(records, exposure.node)?;
        let signatures = member.iter().flat_map(|member| &member.signatures);
        let vouchers = signatures.filter(|signature| decode::<Voucher>(&signature.bytes).is_ok());
        keys.extend(vouchers.map(|signature| signature.by));
    }
    Ok(keys)
}

fn stored_secrets(records: &dyn Records) -> Result<Vec<([u8; 32], SecretStatus)>, StateReadError> {
    let mut secrets = Vec::new();
    for (record, value) in records.scan(&[tables::BOOTSTRAP_SECRET], None, usize::MAX)? {
        let key = record[1..].try_into().map_err(|_| tables::malformed(&record))?;
        secrets.push((key, parse(&record, &value)?));
    }
    Ok(secrets)
}

fn grant_key(grant: &AdmissionGrant) -> Option<[u8; 32]> {
    decode::<GrantStatement>(&grant.statement).ok().map(|statement| statement.key)
}

impl ApplyContext<'_> {
    pub(crate) fn is_grant_revoked(&self, grant: &AdmissionGrant) -> Result<bool, ApplyError> {
        let revoked = revoked_bootstrap_keys(&self.draft)?;
        Ok(grant_key(grant).is_some_and(|key| revoked.contains(&key)))
    }

    /// Remembers the secret of the bootstrap join token, before that token is deleted.
    pub(super) fn record_ended_grant(&mut self, token: TokenId) -> Result<(), ApplyError> {
        if self.has_format_8()?
            && token == auto_join_token_id(self.cluster()?.lineage)
            && let Some(key) = view::grant(&self.draft, token)?.as_ref().and_then(grant_key)
        {
            let is_automatic = self.by == Principal::Cluster;
            let status = if is_automatic { SecretStatus::Paused } else { SecretStatus::Revoked };
            self.put_secret_status(&key, status);
        }
        Ok(())
    }

    /// Revokes the current and all earlier bootstrap secrets, because the lost host may have had
    /// them. Also deletes the pre-approved join token with which that host joined.
    pub(crate) fn revoke_secrets_of_lost_host(&mut self) -> Result<(), ApplyError> {
        if !self.has_format_8()? {
            return Ok(());
        }
        let bootstrap_token = auto_join_token_id(self.cluster()?.lineage);
        let mut keys: BTreeSet<_> =
            stored_secrets(&self.draft)?.into_iter().map(|(key, _)| key).collect();
        keys.extend(view::grant(&self.draft, bootstrap_token)?.as_ref().and_then(grant_key));
        self.revoke_secrets(&keys);
        for token in view::join_tokens(&self.draft)? {
            if let Some(grant) = view::grant(&self.draft, token.id)?
                && self.is_grant_revoked(&grant)?
            {
                self.draft.remove(at::join_token(token.id));
                self.draft.remove(at::grant(token.id));
                self.append(
                    self.event("revoke_join_token", [("join_token", token.id.to_string())]),
                );
            }
        }
        Ok(())
    }

    pub(crate) fn revoke_secrets(&mut self, keys: &BTreeSet<[u8; 32]>) {
        for key in keys {
            self.put_secret_status(key, SecretStatus::Revoked);
        }
    }

    fn put_secret_status(&mut self, key: &[u8; 32], status: SecretStatus) {
        self.draft.put(record_key(tables::BOOTSTRAP_SECRET, &[key]), &status);
    }
}
