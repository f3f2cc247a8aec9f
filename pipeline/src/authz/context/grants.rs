//! Decides whether a grant permits a request that roles and policies neither permit nor forbid.
//!
//! The grantor's own permission is checked on every use, with the attributes of the grantee's request.
//! A grant therefore never exceeds that permission, whatever its conditions are, and ends with it.

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeMap;
use std::sync::Arc;

use model::{CredentialId, Grant, GrantParty, Key, Principal, view};
use model_types::limits::{GRANT_CHAIN_MAX, KEY_GRANTS_MAX};
use model_types::{Effect, GrantId, GrantOperation, KeyId, Right, RightGroup};
use policy::{AttributeSet, Context, Verdict};
use sha2::{Digest, Sha256};

use super::{AuthorizationContext, check_evaluated};
use crate::{Caller, Error, ProtectedResource};

/// Bounds the work of a batch whose items each search many grants.
#[derive(Default)]
pub(super) struct GrantSearch {
    /// The grants that were loaded last.
    loaded: RefCell<Option<LoadedGrants>>,
    /// The number of grants whose grantors were checked.
    evaluated: Cell<u32>,
}

struct LoadedGrants {
    key: KeyId,
    grantee: Principal,
    grants: Arc<Vec<Grant>>,
}

/// The forms of a request's AAD that grants compare, each computed at most once.
#[derive(Default)]
struct ParsedAad {
    members: OnceCell<Option<BTreeMap<String, String>>>,
    sha256: OnceCell<[u8; 32]>,
}

impl AuthorizationContext<'_> {
    /// Finds a grant that permits `right` to a caller whose roles and policies do not. Also returns
    /// the request attributes that the result depends on.
    pub fn find_grant(
        &self,
        resource: &ProtectedResource,
        (caller, verdict): (&Caller, &Verdict),
        right: Right,
        context: Context<'_>,
    ) -> Result<(Option<GrantId>, AttributeSet), Error> {
        let mut mentions = AttributeSet::default();
        let is_grantable =
            right.is_in(&[RightGroup::UseKeys, RightGroup::ReadKeys, RightGroup::DelegateKeys]);
        let Some(key) = resource.key.as_ref().filter(|_| is_grantable && !is_forbidden(verdict))
        else {
            return Ok((None, mentions));
        };
        let aad = ParsedAad::default();
        for grant in self.grants_to(&caller.principal, key)?.iter() {
            mentions = mentions | AttributeSet::AAD;
            if self.covers(grant, right, context, &aad)
                && self.grant_permits(resource, grant.id, (right, context, &aad), &mut mentions)?
            {
                return Ok((Some(grant.id), mentions));
            }
        }
        Ok((None, mentions))
    }

    fn grants_to(&self, grantee: &Principal, key: &Key) -> Result<Arc<Vec<Grant>>, Error> {
        let mut loaded = self.grants.loaded.borrow_mut();
        if let Some(same) = loaded.as_ref().filter(|it| it.key == key.id && it.grantee == *grantee)
        {
            return Ok(Arc::clone(&same.grants));
        }
        let place = (&key.namespace, Some(&key.name));
        let party = Some((GrantParty::Grantee, grantee));
        // Scan without tracking. Only the grant that is used belongs in the read set, and
        // `grant_permits` reads it again with tracking.
        let records = self.view.untracked();
        let grants = Arc::new(view::key_grants(&records, place, party, None, KEY_GRANTS_MAX)?);
        let grantee = grantee.clone();
        *loaded = Some(LoadedGrants { key: key.id, grantee, grants: Arc::clone(&grants) });
        Ok(grants)
    }

    /// Whether the caller has `right` by roles and policies alone.
    pub fn is_allowed_without_grants(&self, right: Right, context: Context<'_>) -> bool {
        self.caller
            .with_ancestors()
            .all(|it| self.verdict(&self.resource, it, right, context).is_allowed)
    }

    /// Whether the grantor of `grant` can still use `right`, either directly or through the parent
    /// grant. A policy condition that depends on the request is assumed to hold.
    pub fn is_grant_backed(
        &self,
        resource: &ProtectedResource,
        grant: &Grant,
        right: Right,
    ) -> Result<bool, Error> {
        let Some(grantor) = self.grantor(grant)? else { return Ok(false) };
        Ok(grantor.with_ancestors().all(|it| {
            let verdict = self.verdict(resource, it, right, self.policy_context());
            verdict.is_allowed
                || verdict.mentions != AttributeSet::default()
                || (grant.parent.is_some() && !is_forbidden(&verdict))
        }))
    }

    /// Whether every grant in the chain from `id` covers the request, no grantor is forbidden to
    /// make it, and the original grantor has the permission.
    fn grant_permits(
        &self,
        resource: &ProtectedResource,
        mut id: GrantId,
        (right, context, aad): (Right, Context<'_>, &ParsedAad),
        mentions: &mut AttributeSet,
    ) -> Result<bool, Error> {
        let Some(key) = &resource.key else { return Ok(false) };
        for _ in 0..GRANT_CHAIN_MAX {
            self.grants.evaluated.update(|count| count + 1);
            check_evaluated(self.grants.evaluated.get())?;
            let grant = view::key_grant(self, &key.namespace, &key.name, id)?;
            let Some(grant) = grant.filter(|it| self.covers(it, right, context, aad)) else {
                break;
            };
            let Some(grantor) = self.grantor(&grant)? else { break };
            for caller in grantor.with_ancestors() {
                let verdict = self.verdict(resource, caller, right, context);
                *mentions = *mentions | verdict.mentions;
                if is_forbidden(&verdict) || (grant.parent.is_none() && !verdict.is_allowed) {
                    return Ok(false);
                }
            }
            self.expire_at(grant.expires_at);
            let Some(parent) = grant.parent else { return Ok(true) };
            id = parent;
        }
        Ok(false)
    }

    /// Returns `None` if the grant is suspended, or its grantor could not authenticate now.
    fn grantor(&self, Grant { id, grantor, .. }: &Grant) -> Result<Option<Caller>, Error> {
        if self.is_suspended(&CredentialId::Grant(*id))? {
            return Ok(None);
        }
        self.simulate_caller(&grantor.principal, &grantor.groups, Some(grantor.method), grantor.mfa)
    }

    /// Whether a request is within a grant's operations, times and constraints.
    fn covers(&self, grant: &Grant, right: Right, context: Context<'_>, aad: &ParsedAad) -> bool {
        let omits_secret = self.request.attributes.omits_secret;
        let names = |it: &GrantOperation| {
            it.right() == Some(right) && (omits_secret || it.unrestricted() == *it)
        };
        let limits = &grant.constraints;
        let members = || aad.members.get_or_init(|| policy::aad_members(context.aad)).as_ref();
        let sha256 = || *aad.sha256.get_or_init(|| Sha256::digest(context.aad).into());
        let has_members = || {
            (limits.aad_equal.is_none() && limits.aad_include.is_none())
                || members().is_some_and(|it| limits.allows_members(it))
        };
        let has_aad = || has_members() && limits.aad_sha256.is_none_or(|it| it == sha256());
        grant.operations.iter().any(names)
            && grant.not_before.is_none_or(|at| at <= context.now)
            && !grant.has_expired(context.now)
            && (limits.source.is_empty()
                || context.source.is_some_and(|at| limits.source.iter().any(|it| it.contains(at))))
            && (!right.is_in(&[RightGroup::UseKeys]) || has_aad())
            && (!limits.is_sealed_only || context.is_sealed || !returns_secret(right))
    }
}

fn is_forbidden(verdict: &Verdict) -> bool {
    verdict.is_mismatch || verdict.forbids().next().is_some()
}

fn returns_secret(right: Right) -> bool {
    // Re-encryption counts as decryption, because the caller could re-encrypt to another key or AAD,
    // and decrypt the result.
    right.has_effect(Effect::Decrypt) || right.has_effect(Effect::ReturnSecret)
}
