//! Deletes or suspends a backup's credentials during a restore, because any of them may have been
//! revoked after the backup was taken.

use std::collections::BTreeSet;

use model_types::{Minting, Scope, Time};

use super::tombstones::survives_restore;
use super::{ClientCertificate, CredentialId, Grant, MachineSecret, SuspendedCredential, Token};
use crate::machine::records::parse;
use crate::machine::{ApplyContext, ApplyError, Principal, Record, Records, tables};
use crate::{Issuer, view};

/// The tables of the credentials that can be suspended.
pub(super) const CREDENTIAL_TABLES: [u8; 5] =
    [tables::ISSUER, tables::TOKEN, tables::SECRET, tables::CLIENT_CERTIFICATE, tables::KEY_GRANT];

impl ApplyContext<'_> {
    /// Deletes all tokens, machine secrets, client certificates, grants and issuers. Policies and
    /// other principals' role bindings stay: they grant no access without a credential.
    pub(crate) fn drop_credentials(&mut self) -> Result<(), ApplyError> {
        self.visit(&CREDENTIAL_TABLES, &mut |context, record| context.delete(record))
    }

    /// Suspends the credentials that can safely be resumed, and deletes the others.
    pub(crate) fn suspend_credentials(&mut self) -> Result<(), ApplyError> {
        self.begin_access(Minting::Open)?;
        self.visit(&CREDENTIAL_TABLES, &mut |context, record| match context.describe(record)? {
            Some(credential) if context.is_valid(&credential)? => {
                if record.0[0] != tables::CLIENT_CERTIFICATE {
                    context.schedule_expiry(credential.expires_at, record.0.clone());
                }
                context.draft.put(credential.id.record(), &credential);
                Ok(())
            }
            Some(_) | None => context.delete(record),
        })
    }

    /// Calls `visitor` with each record of `tables`, unless an earlier call has deleted it.
    pub(super) fn visit(
        &mut self,
        tables: &[u8],
        visitor: &mut dyn FnMut(&mut Self, &Record) -> Result<(), ApplyError>,
    ) -> Result<(), ApplyError> {
        for &table in tables {
            for record in self.draft.scan(&[table], None, usize::MAX)? {
                if self.draft.get(&record.0)?.is_some() {
                    visitor(self, &record)?;
                }
            }
        }
        Ok(())
    }

    pub(super) fn delete(&mut self, (key, value): &Record) -> Result<(), ApplyError> {
        match key[0] {
            tables::TOKEN => {
                let token: Token = parse(key, value)?;
                self.draft.remove(crate::at::token_use(token.id));
                self.remove_token(&token)
            }
            tables::SECRET => self.remove_secret(&parse(key, value)?),
            tables::CLIENT_CERTIFICATE => self.remove_certificate(&parse(key, value)?),
            tables::KEY_GRANT => self.remove_grant(&parse(key, value)?),
            tables::ISSUER => self.remove_issuer(&parse::<Issuer>(key, value)?.name),
            _ => Err(tables::malformed(key).into()),
        }
    }

    /// Returns `None` for the kinds of credential that a restore never keeps.
    fn describe(&self, (key, value): &Record) -> Result<Option<SuspendedCredential>, ApplyError> {
        Ok(match key[0] {
            tables::TOKEN => self.describe_token(parse(key, value)?)?,
            tables::SECRET => self.describe_secret(&parse(key, value)?)?,
            tables::CLIENT_CERTIFICATE => Some(describe_certificate(parse(key, value)?)),
            tables::KEY_GRANT => Some(describe_grant(parse(key, value)?)),
            tables::ISSUER => Some(describe_issuer(parse(key, value)?)),
            _ => return Err(tables::malformed(key).into()),
        })
    }

    fn describe_token(&self, token: Token) -> Result<Option<SuspendedCredential>, ApplyError> {
        let details = view::token_details(&self.draft, token.id)?.unwrap_or_default();
        // A child token works only while all its ancestors do.
        for &id in details.parents.iter().chain([&token.id]) {
            let Some(token) = view::token(&self.draft, id)? else { return Ok(None) };
            if !survives_restore(&self.draft, &token, self.now)?
                || self.is_revoked(&Principal::Token(id), token.created_at)?
            {
                return Ok(None);
            }
        }
        Ok(Some(SuspendedCredential {
            id: CredentialId::Token(token.id),
            scope: Scope::Namespace(details.namespace),
            name: token.name,
            principal: Some(Principal::Token(token.id)),
            operations: BTreeSet::new(),
            depends_on: details.parents.into_iter().map(CredentialId::Token).collect(),
            created_at: Some(token.created_at),
            expires_at: token.expires_at,
        }))
    }

    fn describe_secret(
        &self,
        secret: &MachineSecret,
    ) -> Result<Option<SuspendedCredential>, ApplyError> {
        // The uses that were left in the backup may have been spent since.
        if secret.uses_left.is_some() {
            return Ok(None);
        }
        Ok(view::machine(&self.draft, secret.machine)?.map(|machine| SuspendedCredential {
            id: CredentialId::Secret(secret.id),
            scope: Scope::Namespace(machine.namespace),
            name: machine.name.to_string(),
            principal: Some(Principal::Machine(machine.id)),
            operations: BTreeSet::new(),
            depends_on: Vec::new(),
            created_at: Some(secret.created_at),
            expires_at: Some(secret.expires_at),
        }))
    }

    fn is_valid(&self, credential: &SuspendedCredential) -> Result<bool, ApplyError> {
        let is_revoked = match (&credential.id, &credential.principal, credential.created_at) {
            // Revoking a principal's credentials does not end the grants that it has received.
            (CredentialId::Grant(_), ..) | (_, None, _) | (.., None) => false,
            (_, Some(principal), Some(created_at)) => self.is_revoked(principal, created_at)?,
        };
        Ok(!is_revoked && credential.expires_at.is_none_or(|end| end > self.now))
    }

    pub(crate) fn is_revoked(
        &self,
        principal: &Principal,
        issued_at: Time,
    ) -> Result<bool, ApplyError> {
        Ok(issued_at < view::account(&self.draft, principal)?.not_before)
    }
}

fn describe_certificate(certificate: ClientCertificate) -> SuspendedCredential {
    SuspendedCredential {
        id: CredentialId::Certificate(certificate.id),
        scope: Scope::Namespace(certificate.namespace),
        name: certificate.name,
        depends_on: token_of(&certificate.principal).into_iter().collect(),
        principal: Some(certificate.principal),
        operations: BTreeSet::new(),
        created_at: Some(certificate.created_at),
        expires_at: certificate.expires_at,
    }
}

fn describe_grant(grant: Grant) -> SuspendedCredential {
    // Every use of a grant checks its grantor's own permission.
    let grantor = &grant.grantor.principal;
    let issuer = grantor.issuer().cloned().map(CredentialId::Issuer);
    let parent = grant.parent.map(CredentialId::Grant);
    SuspendedCredential {
        id: CredentialId::Grant(grant.id),
        depends_on: [token_of(grantor), issuer, parent].into_iter().flatten().collect(),
        scope: Scope::Key(grant.namespace, grant.key),
        name: grant.name.unwrap_or_default(),
        principal: Some(grant.grantee),
        operations: grant.operations,
        created_at: Some(grant.created_at),
        expires_at: grant.expires_at,
    }
}

fn describe_issuer(issuer: Issuer) -> SuspendedCredential {
    SuspendedCredential {
        name: issuer.name.to_string(),
        id: CredentialId::Issuer(issuer.name),
        scope: Scope::Cluster,
        principal: None,
        operations: BTreeSet::new(),
        depends_on: Vec::new(),
        created_at: None,
        expires_at: None,
    }
}

fn token_of(principal: &Principal) -> Option<CredentialId> {
    if let Principal::Token(id) = principal { Some(CredentialId::Token(*id)) } else { None }
}
