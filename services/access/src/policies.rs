//! Manages the Cedar policies attached to the cluster, a namespace or a key.

mod references;

use model::{Broken, DeletePolicy, PutPolicy, view};
use model_types::limits::POLICY_DESCRIPTION_MAX;
use model_types::text::is_plain;
use model_types::{Name, Scope};
use pipeline::{ChangeAccess, Changed, EntityKind, Error, Invocation, Page, Seen, Sight};
use policy::{Effect, Fault, LintReport, Policy, Reference};

use self::references::ReferenceChecker;
use crate::escalation::Ceiling;
use crate::messages;
use crate::service::{Access, Listed, paged};
use crate::validate::invalid;

const WARNINGS_MAX: usize = 32;

impl Access {
    /// Creates or replaces a policy, and returns whether it is new.
    pub async fn put_policy(
        &self,
        invocation: &mut Invocation,
        id: &Name,
        messages::PutPolicy { text, description }: &messages::PutPolicy,
    ) -> Result<Changed<(messages::Policy, bool)>, Error> {
        // Validation takes milliseconds, so authorize the caller first, and validate before taking
        // any lock.
        self.requests.decide::<ChangeAccess, _>(invocation, check_key).await?.0.spend();
        if *id == "schema" {
            return Err(invalid(
                "a policy's id must not be `schema`, because that path serves the policy schema",
            ));
        }
        if description.len() > POLICY_DESCRIPTION_MAX || !is_plain(description) {
            return Err(Error::invalid_field(
                "description",
                format!(
                    "`description` must be at most {POLICY_DESCRIPTION_MAX} bytes of visible text"
                ),
            ));
        }
        let policy = validated(invocation.scope(), id.clone(), text.clone()).await?;
        let warnings = self.policy_warnings(policy.scope(), id, text).await?;
        let decide = |sight: &Sight<'_>| {
            check_format(sight, &policy)?;
            Ceiling::of(sight)?.check_policy(&policy)?;
            let revision = view::policy(sight, policy.scope(), id)?.map(|it| it.revision);
            Ok(PutPolicy {
                scope: policy.scope().clone(),
                id: id.clone(),
                text: text.clone(),
                description: description.clone(),
                only_forbids: policy.statements().iter().all(|it| it.effect() == Effect::Forbid),
                singles_out: policy.statements().iter().any(policy::Statement::singles_out),
                expected: sight.request().precondition.expected(revision),
            })
        };
        Ok(self.change_rules(invocation, decide).await?.map(|put| {
            let (text, description) = (text.clone(), description.clone());
            let stored = model::Policy { revision: put.revision, text, description };
            (messages::Policy { warnings, ..show(policy.scope(), id, stored) }, put.is_new)
        }))
    }

    pub async fn policy(
        &self,
        invocation: &mut Invocation,
        id: &Name,
    ) -> Result<Seen<messages::Policy>, Error> {
        let look = |sight: &Sight<'_>| {
            check_key(sight)?;
            let stored = view::policy(sight, &sight.site().scope, id)?;
            Ok(show_in(
                sight,
                id,
                stored.ok_or_else(|| {
                    Error::not_found(EntityKind::Policy, format!("the policy {id}"))
                })?,
            ))
        };
        let mut seen = self.read(invocation, look).await?;
        seen.value.warnings =
            self.policy_warnings(&invocation.scope(), id, &seen.value.text).await?;
        Ok(seen)
    }

    /// Lints a policy and checks the names that it refers to. These reads are not validated at
    /// commit, because warnings do not affect any decision.
    async fn policy_warnings(
        &self,
        scope: &Scope,
        id: &Name,
        text: &str,
    ) -> Result<Vec<messages::PolicyError>, Error> {
        let linting = tokio::task::spawn_blocking({
            let (scope, id, text) = (scope.clone(), id.clone(), text.to_owned());
            move || policy::lint(&Policy::parse(scope, id, &text))
        });
        let LintReport { mut warnings, mut references } =
            linting.await.map_err(|error| Error::Internal(error.to_string()))?;
        // A malformed name already has a more precise warning.
        references
            .retain(|it| !warnings.iter().any(|warning| warning.offset as usize == it.offset));
        self.local.read(|view| {
            let checker = ReferenceChecker::new(view, scope)?;
            for Reference { offset, referent } in &references {
                warnings.extend(checker.warning(referent)?.map(|it| Fault::new(*offset, it)));
            }
            Ok::<_, Broken>(())
        })?;
        warnings.sort();
        warnings.dedup();
        let warnings = warnings.into_iter().take(WARNINGS_MAX);
        Ok(warnings
            .map(|Fault { offset, message }| messages::PolicyError { offset, message })
            .collect())
    }

    pub async fn policies(
        &self,
        invocation: &mut Invocation,
        page: &Page,
    ) -> Result<Listed<messages::Policy>, Error> {
        let look = |sight: &Sight<'_>| {
            check_key(sight)?;
            let found =
                view::policies(sight, &sight.site().scope, page.after.as_deref(), page.size + 1)?;
            let found = found.into_iter().map(|(id, stored)| show_in(sight, &id, stored)).collect();
            Ok(paged(found, page, |it: &messages::Policy| it.id.clone()))
        };
        self.read(invocation, look).await
    }

    pub async fn delete_policy(
        &self,
        invocation: &mut Invocation,
        id: &Name,
    ) -> Result<Changed<()>, Error> {
        let decide = |sight: &Sight<'_>| {
            check_key(sight)?;
            let scope = sight.request().scope();
            let revision = view::policy(sight, &scope, id)?.map(|it| it.revision);
            Ok(DeletePolicy {
                scope,
                id: id.clone(),
                expected: sight.request().precondition.expected(revision),
            })
        };
        self.change_rules(invocation, decide).await
    }

    pub async fn policy_schema(
        &self,
        invocation: &mut Invocation,
    ) -> Result<messages::PolicySchema, Error> {
        self.authenticate(invocation).await?;
        Ok(messages::PolicySchema { schema: policy::SCHEMA.into(), roles: policy::ROLES.into() })
    }
}

pub(crate) async fn validated(scope: Scope, id: Name, text: String) -> Result<Policy, Error> {
    let validating = tokio::task::spawn_blocking(move || {
        policy::check(&scope, &text).map(|()| Policy::parse(scope, id, &text)).map_err(|faults| {
            Error::InvalidPolicy(faults.into_iter().map(|it| (it.offset, it.message)).collect())
        })
    });
    validating.await.map_err(|error| Error::Internal(error.to_string()))?
}

fn check_format(sight: &Sight<'_>, policy: &Policy) -> Result<(), Error> {
    let Some(needed) = policy.required_format() else { return Ok(()) };
    let current = pipeline::state_format(sight)?;
    if current >= needed {
        return Ok(());
    }
    Err(Error::WrongState(
        format!(
            "the action groups `any_*` need state format {needed}, and the cluster is at format \
         {current}: finish the upgrade of all nodes, or list the actions one by one"
        )
        .into(),
    ))
}

/// Fails with "not found" if the request targets a key that does not exist.
pub(crate) fn check_key(sight: &Sight<'_>) -> Result<(), Error> {
    match (&sight.site().scope, &sight.site().key) {
        (Scope::Key(_, name), None) => {
            Err(Error::not_found(EntityKind::Key, format!("the key {name}")))
        }
        _ => Ok(()),
    }
}

fn show_in(sight: &Sight<'_>, id: &Name, stored: model::Policy) -> messages::Policy {
    let scope = &sight.site().scope;
    let is_unreadable =
        sight.site().policies().any(|it| (it.scope(), it.id()) == (scope, id) && !it.is_readable());
    messages::Policy { is_unreadable, ..show(scope, id, stored) }
}

fn show(scope: &Scope, id: &Name, stored: model::Policy) -> messages::Policy {
    let model::Policy { revision, text, description } = stored;
    let (id, scope) = (id.to_string(), scope.to_string());
    messages::Policy {
        id,
        scope,
        text,
        description,
        is_unreadable: false,
        revision: revision.0,
        warnings: Vec::new(),
    }
}
