//! Counts each namespace's resources and enforces its quotas and the built-in limits.

use model_types::limits::{BINDINGS_MAX, GROUP_BINDINGS_MAX, NAMESPACES_MAX, SESSIONS_MAX};
use model_types::{Namespace, Scope};

use super::state::{KeyCountCursor, QuotaResource, Quotas};
use super::{record_keys as at, view};
use crate::keys::{self, Key};
use crate::machine::records::read;
use crate::machine::{
    ApplyContext, ApplyError, GROUP_BINDINGS_QUOTA, Principal, Reject, VERSIONS_QUOTA,
};

const COUNT_BATCH_SIZE: usize = 2_000;

impl ApplyContext<'_> {
    /// Adds `delta` to the number of keys, tokens or other resources in a namespace or the cluster,
    /// and rejects the command if that exceeds a quota. A policy attached to a key counts towards
    /// the key's namespace. The cluster's own background commands are exempt from quotas.
    pub(crate) fn count(
        &mut self,
        scope: &Scope,
        resource: QuotaResource,
        delta: i32,
    ) -> Result<(), ApplyError> {
        let scope = scope.namespace().cloned().map_or(Scope::Cluster, Scope::Namespace);
        let mut counts = view::counts(&self.draft, &scope)?;
        let quotas = self.quotas(&scope)?;
        let (name, count, quota, limit) = match resource {
            QuotaResource::Keys => ("keys", &mut counts.keys, quotas.keys, None),
            QuotaResource::Tokens => ("tokens", &mut counts.tokens, quotas.tokens, None),
            QuotaResource::Machines => ("machines", &mut counts.machines, quotas.machines, None),
            QuotaResource::Policies => ("policies", &mut counts.policies, quotas.policies, None),
            QuotaResource::Bindings => {
                ("bindings", &mut counts.bindings, quotas.bindings, Some(BINDINGS_MAX))
            }
            QuotaResource::GroupBindings => {
                (GROUP_BINDINGS_QUOTA, &mut counts.group_bindings, None, Some(GROUP_BINDINGS_MAX))
            }
            QuotaResource::Namespaces => {
                ("namespaces", &mut counts.namespaces, None, Some(NAMESPACES_MAX))
            }
            QuotaResource::Sessions => ("sessions", &mut counts.sessions, None, Some(SESSIONS_MAX)),
        };
        *count = count.saturating_add_signed(delta);
        let max = quota.into_iter().chain(limit).min();
        if let Some(max) = max.filter(|max| *count > *max && delta > 0)
            && self.by != Principal::Cluster
        {
            return Err(Reject::quota_of(name, scope, max).into());
        }
        self.draft.put(at::counts(&scope), &counts);
        Ok(())
    }

    /// When `key` is written, updates its namespace's number of keys and enforces the quota on
    /// versions per key. `before` is the key's previous value.
    pub(crate) fn count_key(&mut self, before: Option<&Key>, key: &Key) -> Result<(), ApplyError> {
        let is_live = |key: &Key| key.state.destroyed_at().is_none();
        let delta = i32::from(is_live(key)) - i32::from(before.is_some_and(is_live));
        let grows = before.map_or(1, |before| before.latest().0) < key.latest().0;
        if (delta == 0 && !grows) || view::namespace(&self.draft, &key.namespace)?.is_none() {
            return Ok(());
        }
        let scope = Scope::Namespace(key.namespace.clone());
        if let Some(max) = self.quotas(&scope)?.versions_per_key
            && grows
            && key.latest().0 > max
            && self.by != Principal::Cluster
        {
            return Err(Reject::quota_of(VERSIONS_QUOTA, scope, max).into());
        }
        let is_after_cursor = key.namespace == Namespace::DEFAULT
            && read::<KeyCountCursor>(&self.draft, &at::key_count())?
                .is_some_and(|KeyCountCursor(last)| last.is_none_or(|last| last < key.name));
        if is_after_cursor { Ok(()) } else { self.count(&scope, QuotaResource::Keys, delta) }
    }

    pub(super) fn count_keys(&mut self) -> Result<(), ApplyError> {
        let Some(KeyCountCursor(last)) = read(&self.draft, &at::key_count())? else {
            return Ok(());
        };
        let namespace = Namespace::default();
        let page = keys::view::keys(&self.draft, &namespace, last.as_deref(), COUNT_BATCH_SIZE)?;
        let live_keys = page.iter().map(|key| i32::from(key.state.destroyed_at().is_none())).sum();
        match page.get(COUNT_BATCH_SIZE - 1) {
            Some(last) => self.draft.put(at::key_count(), &KeyCountCursor(Some(last.name.clone()))),
            None => self.draft.remove(at::key_count()),
        }
        self.count(&Scope::Namespace(namespace), QuotaResource::Keys, live_keys)
    }

    fn quotas(&self, scope: &Scope) -> Result<Quotas, ApplyError> {
        let record =
            scope.namespace().map(|name| view::namespace(&self.draft, name)).transpose()?;
        Ok(record.flatten().map_or_default(|record| record.quotas))
    }
}
