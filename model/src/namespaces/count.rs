//! Counts each namespace's resources and enforces its quotas and the built-in limits.

use model_types::limits::{BINDINGS_MAX, GROUP_BINDINGS_MAX, NAMESPACES_MAX, SESSIONS_MAX};
use model_types::{Namespace, Scope};

use super::state::{Countable, KeyCount, Quotas};
use super::{record_keys as at, view};
use crate::keys::{self, Key};
use crate::machine::records::read;
use crate::machine::{Applying, Principal, Records, Reject, Stop};

const COUNTED_AT_ONCE: usize = 2_000;

impl<R: Records> Applying<'_, R> {
    /// Adjusts a resource count and enforces its quota. A key's resources count towards its
    /// namespace. The cluster's own changes are never rejected.
    pub(crate) fn count(&mut self, scope: &Scope, what: Countable, more: i32) -> Result<(), Stop> {
        let scope = scope.namespace().cloned().map_or(Scope::Cluster, Scope::Namespace);
        let (mut counts, quotas) = (view::counts(&self.draft, &scope)?, self.quotas(&scope)?);
        let (name, count, quota, limit) = match what {
            Countable::Keys => ("keys", &mut counts.keys, quotas.keys, None),
            Countable::Tokens => ("tokens", &mut counts.tokens, quotas.tokens, None),
            Countable::Machines => ("machines", &mut counts.machines, quotas.machines, None),
            Countable::Policies => ("policies", &mut counts.policies, quotas.policies, None),
            Countable::Bindings => {
                ("bindings", &mut counts.bindings, quotas.bindings, Some(BINDINGS_MAX))
            }
            Countable::GroupBindings => {
                ("bindings of groups", &mut counts.group_bindings, None, Some(GROUP_BINDINGS_MAX))
            }
            Countable::Namespaces => {
                ("namespaces", &mut counts.namespaces, None, Some(NAMESPACES_MAX))
            }
            Countable::Sessions => ("sessions", &mut counts.sessions, None, Some(SESSIONS_MAX)),
        };
        *count = count.saturating_add_signed(more);
        let most = quota.into_iter().chain(limit).min();
        if let Some(most) = most.filter(|most| *count > *most && more > 0)
            && self.by != Principal::Cluster
        {
            return Err(Reject::QuotaExceeded(format!("{name} of {scope}: at most {most}")).into());
        }
        self.draft.put(at::counts(&scope), &counts);
        Ok(())
    }

    /// Updates the key count and enforces the version quota when `key` is written. `before` is its
    /// previous value.
    pub(crate) fn count_key(&mut self, before: Option<&Key>, key: &Key) -> Result<(), Stop> {
        let lives = |key: &Key| key.state.destroyed_at().is_none();
        let more = i32::from(lives(key)) - i32::from(before.is_some_and(lives));
        let grows = before.map_or(1, |before| before.latest().0) < key.latest().0;
        if (more == 0 && !grows) || view::namespace(&self.draft, &key.namespace)?.is_none() {
            return Ok(());
        }
        let scope = Scope::Namespace(key.namespace.clone());
        if let Some(most) = self.quotas(&scope)?.versions_per_key
            && grows
            && key.latest().0 > most
            && self.by != Principal::Cluster
        {
            let why = format!("versions of a key of {scope}: at most {most}");
            return Err(Reject::QuotaExceeded(why).into());
        }
        let is_ahead = key.namespace == Namespace::DEFAULT
            && read::<KeyCount>(&self.draft, &at::key_count())?
                .is_some_and(|KeyCount(last)| last.is_none_or(|last| last < key.name));
        if is_ahead { Ok(()) } else { self.count(&scope, Countable::Keys, more) }
    }

    pub(super) fn count_keys(&mut self) -> Result<(), Stop> {
        let Some(KeyCount(last)) = read(&self.draft, &at::key_count())? else { return Ok(()) };
        let namespace = Namespace::default();
        let page = keys::view::keys(&self.draft, &namespace, last.as_deref(), COUNTED_AT_ONCE)?;
        let living = page.iter().map(|key| i32::from(key.state.destroyed_at().is_none())).sum();
        match page.get(COUNTED_AT_ONCE - 1) {
            Some(last) => self.draft.put(at::key_count(), &KeyCount(Some(last.name.clone()))),
            None => self.draft.remove(at::key_count()),
        }
        self.count(&Scope::Namespace(namespace), Countable::Keys, living)
    }

    fn quotas(&self, scope: &Scope) -> Result<Quotas, Stop> {
        let record =
            scope.namespace().map(|name| view::namespace(&self.draft, name)).transpose()?;
        Ok(record.flatten().map(|record| record.quotas).unwrap_or_default())
    }
}
