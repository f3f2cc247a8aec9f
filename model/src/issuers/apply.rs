//! Creates, updates and deletes credential issuers and their verification keys.

use model_types::Name;
use model_types::limits::{CHAIN_PART_BYTES, ISSUER_BYTES_MAX, ISSUERS_MAX};
use trust::encode;

use super::change::{IssuerChange, JwksFetchAttempt, NoteKeys, PutIssuer};
use super::state::{Issuer, IssuerBody, JwksFetchStatus};
use super::{record_keys as at, view};
use crate::access::{CredentialId, PutOutcome};
use crate::machine::{ApplyContext, ApplyError, Noun, Receipt, Records, Reject};

impl ApplyContext<'_> {
    pub(crate) fn change_issuers(&mut self, change: &IssuerChange) -> Result<Receipt, ApplyError> {
        self.access()?;
        let before = view::issuer(&self.draft, change.name())?;
        let missing = || Reject::not_found(Noun::ISSUER, change.name());
        match change {
            IssuerChange::PutIssuer(it) => return self.put_issuer(it, before),
            IssuerChange::DeleteIssuer(it) => {
                Reject::check_revision(it.expected, Some(before.ok_or_else(missing)?.revision))?;
                self.remove_issuer(&it.name)?;
            }
            IssuerChange::NoteKeys(it) => self.record_keys(it, before.ok_or_else(missing)?)?,
        }
        Ok(Receipt::Done)
    }

    /// Creates or replaces a trusted credential issuer. Changing its configuration ends its login
    /// sessions, so an identical configuration is a no-op that declarative tools can safely
    /// reapply.
    fn put_issuer(
        &mut self,
        put: &PutIssuer,
        before: Option<Issuer>,
    ) -> Result<Receipt, ApplyError> {
        let PutIssuer { name, config, keys, fetch, expected } = put.clone();
        Reject::check_revision(expected, before.as_ref().map(|it| it.revision))?;
        // The caller supplies the whole configuration, so it needs no further review.
        self.clear_suspension(&CredentialId::Issuer(name.clone()))?;
        let is_new = before.is_none();
        if is_new && view::issuers(&self.draft)?.len() >= ISSUERS_MAX {
            return Err(Reject::quota("issuers", ISSUERS_MAX).into());
        }
        let body = before.as_ref().map(|it| view::issuer_body(&self.draft, it)).transpose()?;
        let revision = match before.zip(body).filter(|(_, body)| body.config == config) {
            Some((issuer, body)) if keys.as_ref().is_none_or(|keys| *keys == body.keys) => {
                issuer.revision
            }
            Some((issuer, _)) => {
                self.write_issuer(issuer, &IssuerBody { config, keys: keys.unwrap_or_default() })?
            }
            None => {
                self.draft.remove(at::fetched(&name));
                let revision = self.revision;
                let name = name.clone();
                let kind = config.kind;
                let issuer = Issuer { revision, name, kind, configured: revision };
                self.write_issuer(issuer, &IssuerBody { config, keys: keys.unwrap_or_default() })?
            }
        };
        fetch.map_or(Ok(()), |fetch| self.record_fetch(&name, fetch))?;
        Ok(Receipt::Put(PutOutcome { revision, is_new }))
    }

    fn record_keys(&mut self, note: &NoteKeys, issuer: Issuer) -> Result<(), ApplyError> {
        if issuer.configured != note.configured {
            return Err(Reject::WrongState(
                "the issuer changed at the same time, try again".into(),
            )
            .into());
        }
        if let Some(keys) = note.keys.clone() {
            let body = IssuerBody { keys, ..view::issuer_body(&self.draft, &issuer)? };
            self.write_issuer(issuer, &body)?;
        }
        self.record_fetch(&note.name, note.fetch.clone())
    }

    fn record_fetch(
        &mut self,
        name: &Name,
        JwksFetchAttempt { by, error }: JwksFetchAttempt,
    ) -> Result<(), ApplyError> {
        let before = view::jwks_fetch_status(&self.draft, name)?.succeeded_at;
        let succeeded_at = if error.is_none() { Some(self.now) } else { before };
        self.draft.put(
            at::fetched(name),
            &JwksFetchStatus { succeeded_at, tried_at: self.now, by, error },
        );
        Ok(())
    }

    fn write_issuer(
        &mut self,
        issuer: Issuer,
        body: &IssuerBody,
    ) -> Result<model_types::Revision, ApplyError> {
        let bytes = encode(body);
        if bytes.len() > ISSUER_BYTES_MAX {
            let message = format!(
                "the issuer takes {} bytes, but must take at most {ISSUER_BYTES_MAX}",
                bytes.len()
            );
            return Err(Reject::Invalid(message).into());
        }
        self.remove_parts(&issuer.name)?;
        for (number, part) in (0..=u8::MAX).zip(bytes.chunks(CHAIN_PART_BYTES)) {
            self.draft.put([at::parts(&issuer.name), vec![number]].concat(), &part);
        }
        self.draft.put(at::issuer(&issuer.name), &Issuer { revision: self.revision, ..issuer });
        Ok(self.revision)
    }

    pub(crate) fn remove_issuer(&mut self, name: &Name) -> Result<(), ApplyError> {
        self.clear_suspension(&CredentialId::Issuer(name.clone()))?;
        self.draft.remove(at::issuer(name));
        self.draft.remove(at::fetched(name));
        self.remove_parts(name)
    }

    fn remove_parts(&mut self, name: &Name) -> Result<(), ApplyError> {
        for (record, _) in self.draft.scan(&at::parts(name), None, u8::MAX.into())? {
            self.draft.remove(record);
        }
        Ok(())
    }
}
