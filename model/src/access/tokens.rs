//! Stores, indexes and revokes bearer tokens.

use std::collections::{BTreeMap, BTreeSet};

use model_types::limits::PRINCIPAL_SESSIONS_MAX;
use model_types::{BindingId, Scope, Span, TokenId, TokenRole};

use super::record_keys as at;
use super::state::{BindingOrigin, Token, TokenDetails};
use super::view;
use crate::cluster::Cluster;
use crate::machine::records::{range, read};
use crate::machine::{
    ApplyContext, ApplyError, Noun, Principal, Receipt, Records, Reject, RoleHolder,
};
use crate::namespaces::QuotaResource;

/// Starting with this version of the state format, the state machine rejects commands whose caller
/// is not a recognized kind of principal.
const KNOWN_CALLERS_FORMAT: u16 = 4;

impl ApplyContext<'_> {
    /// Rejects the command if its caller's token was revoked or expired between authorization and
    /// commit.
    pub(crate) fn check_caller(&self, by: &Principal) -> Result<(), ApplyError> {
        match by {
            Principal::Cluster => Ok(()),
            Principal::Token(id) => match read::<Token>(&self.draft, &at::token(*id))? {
                Some(token) if token.expires_at.is_none_or(|expires| expires > self.now) => Ok(()),
                Some(_) | None => Err(Reject::Revoked.into()),
            },
            // Callers other than tokens need no revocation check here. Their commands list the
            // records that authentication read, and are rejected elsewhere if any of those records
            // has changed.
            Principal::User(..) | Principal::Service(..) | Principal::Machine(_)
                if view::access(&self.draft)?.is_some() =>
            {
                Ok(())
            }
            // Reject unrecognized callers only in newer state formats. Older formats accepted their
            // commands, and replaying an old Raft log must give the original results.
            Principal::User(..)
            | Principal::Service(..)
            | Principal::Machine(_)
            | Principal::Unrecognized(_) => {
                match read::<Cluster>(&self.draft, &crate::at::cluster())? {
                    Some(cluster) if cluster.format >= KNOWN_CALLERS_FORMAT => {
                        Err(Reject::Revoked.into())
                    }
                    Some(_) | None => Ok(()),
                }
            }
        }
    }

    pub(crate) fn create_token(
        &mut self,
        id: TokenId,
        name: &str,
        digest: &[u8; 32],
        roles: &BTreeSet<TokenRole>,
        ttl: Option<Span>,
    ) -> Result<Receipt, ApplyError> {
        let token = Token {
            id,
            name: name.into(),
            digest: *digest,
            roles: roles.clone(),
            created_at: self.now,
            expires_at: ttl.map(|ttl| self.now.plus(ttl)),
        };
        self.add_token(&token)?;
        self.migrate_legacy_token(&token)?;
        Ok(Receipt::Token(Box::new(token)))
    }

    pub(super) fn add_token(&mut self, token: &Token) -> Result<(), ApplyError> {
        self.cluster()?;
        if self.draft.get(&at::token(token.id))?.is_some()
            || self.draft.get(&at::token_digest(&token.digest))?.is_some()
        {
            return Err(Reject::already_exists(Noun::TOKEN, token.id).into());
        }
        self.put_token(token);
        Ok(())
    }

    pub(crate) fn put_token(&mut self, token: &Token) {
        self.draft.put(at::token(token.id), token);
        self.draft.put(at::token_digest(&token.digest), &token.id);
    }

    /// Creates the `TokenDetails` record and role bindings for a token of the legacy kind, which
    /// stores its roles itself. Does nothing until the cluster has enabled role bindings.
    pub(crate) fn migrate_legacy_token(&mut self, token: &Token) -> Result<(), ApplyError> {
        if view::access(&self.draft)?.is_none() {
            return Ok(());
        }
        let ttl = token.expires_at.map(|end| Span(end.0.saturating_sub(token.created_at.0)));
        let details = TokenDetails { ttl, ..TokenDetails::default() };
        self.add_details_and_bindings(token, &details, token.legacy_bindings())
    }

    pub(super) fn add_details_and_bindings(
        &mut self,
        token: &Token,
        details: &TokenDetails,
        roles: Vec<(Scope, TokenRole, BindingOrigin)>,
    ) -> Result<(), ApplyError> {
        let (scope, resource) = quota_counter(details);
        self.count(&scope, resource, 1)?;
        self.draft.put(at::token_details(token.id), details);
        for record in indexes(token, details) {
            self.draft.put(record, &token.id);
        }
        let mut scopes = BTreeMap::<_, BTreeSet<_>>::new();
        for (scope, role, origin) in roles {
            // Derive a unique binding id from the token id, the role, and the number of scopes in which
            // this role is already bound. Only a replacement can have one role in several scopes.
            let role_scopes = scopes.entry(role).or_default();
            role_scopes.insert(scope.clone());
            let mut id = token.id.0;
            id[14] ^= (role_scopes.len() - 1).to_le_bytes()[0];
            id[15] ^= 1 + role as u8;
            let holder = RoleHolder::Principal(Principal::Token(token.id));
            self.bind(BindingId(id), (holder, role, scope), origin)?;
        }
        Ok(())
    }

    pub(crate) fn revoke_token(&mut self, id: TokenId) -> Result<Receipt, ApplyError> {
        let token = read::<Token>(&self.draft, &at::token(id))?
            .ok_or_else(|| Reject::not_found(Noun::TOKEN, id))?;
        if let Some(details) = view::token_details(&self.draft, id)? {
            let first = Principal::Token(details.parents.first().copied().unwrap_or(id));
            for (child, _) in
                self.descendants(&first)?.iter().filter(|it| it.1.parents.contains(&id))
            {
                self.remove_token(child)?;
            }
        }
        self.remove_token(&token)?;
        Ok(Receipt::Done)
    }

    pub(super) fn remove_token(&mut self, token: &Token) -> Result<(), ApplyError> {
        self.draft.remove(at::token(token.id));
        if self.head.is_some() {
            self.draft.remove(crate::at::token_use(token.id));
        }
        self.draft.remove(at::token_digest(&token.digest));
        let Some(details) = view::token_details(&self.draft, token.id)? else { return Ok(()) };
        self.draft.remove(at::token_details(token.id));
        self.clear_suspension(&super::CredentialId::Token(token.id))?;
        if view::is_renewable(&self.draft, token.id)? {
            self.draft.remove(at::renewable_token(token.id));
        }
        self.remove_if_stored(at::original_token(token.id))?;
        for record in indexes(token, &details) {
            self.draft.remove(record);
        }
        let (scope, resource) = quota_counter(&details);
        self.count(&scope, resource, -1)?;
        self.remove_principal(Principal::Token(token.id))
    }

    pub(super) fn descendant_ids(&self, principal: &Principal) -> Result<Vec<TokenId>, ApplyError> {
        Ok(range(&self.draft, &at::descendants(principal), None, PRINCIPAL_SESSIONS_MAX as usize)?)
    }

    pub(super) fn descendants(
        &self,
        principal: &Principal,
    ) -> Result<Vec<(Token, TokenDetails)>, ApplyError> {
        let mut all = Vec::new();
        for id in self.descendant_ids(principal)? {
            all.extend(view::token(&self.draft, id)?.zip(view::token_details(&self.draft, id)?));
        }
        Ok(all)
    }
}

impl TokenDetails {
    /// Returns the principal that this token derives from: the logged-in principal for a session
    /// token, or the top-most parent for a child token.
    pub(crate) fn root_principal(&self) -> Option<Principal> {
        let session_principal = self.session.as_ref().map(|session| session.principal.clone());
        session_principal.or(self.parents.first().copied().map(Principal::Token))
    }
}

/// Returns which quota a token counts against: the cluster or a namespace, and the counter within
/// it. The choice ensures that one tenant cannot exhaust another's quota.
fn quota_counter(details: &TokenDetails) -> (Scope, QuotaResource) {
    let namespace_scope = Scope::Namespace(details.namespace.clone());
    match details.session {
        _ if details.is_of_cluster => (Scope::Cluster, QuotaResource::Sessions),
        Some(_) => (namespace_scope, QuotaResource::Sessions),
        None => (namespace_scope, QuotaResource::Tokens),
    }
}

/// Returns the storage keys of the index records that point to a token.
fn indexes(token: &Token, details: &TokenDetails) -> impl Iterator<Item = Vec<u8>> + use<> {
    let names = at::token_names(&details.namespace, details.session.is_some());
    let descendant_key = details
        .root_principal()
        .map(|principal| [&at::descendants(&principal)[..], &token.id.0].concat());
    [[names, token.sort_key().into_bytes()].concat()].into_iter().chain(descendant_key)
}
