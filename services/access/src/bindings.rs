//! Role bindings, which grant a role to a principal or group in the cluster or in a namespace.

use model::{Binding, CreateBinding, DeleteBinding, Holder, Principal, view};
use model_types::{BindingId, Right, Scope, TokenRole};
use pipeline::{Caller, Changed, Error, Invocation, Page, Sight};

use crate::escalation::Ceiling;
use crate::messages;
use crate::render;
use crate::service::{Access, Listed, paged};
use crate::validate::{self, invalid};

/// The maximum number of bindings to scan for one page when filtering by role.
const LOOKED_AT: usize = 10_000;

impl Access {
    /// Grants a role in the request's scope, subject to the privilege-escalation check.
    pub async fn create_binding(
        &self,
        invocation: &mut Invocation,
        messages::CreateBinding { subject, role }: &messages::CreateBinding,
    ) -> Result<Changed<messages::Binding>, Error> {
        let id = BindingId(self.local.seams().id()?);
        let decide = |sight: &Sight<'_>| {
            let (holder, scope) =
                (validate::holder(sight, "subject", subject)?, sight.request().scope());
            if *role == TokenRole::Operator && scope != Scope::Cluster {
                return Err(invalid(
                    "`operator` is a cluster-wide role: bind it at /v1/cluster/bindings",
                ));
            }
            validate::check_exists(sight, "subject", &holder)?;
            Ceiling::of(sight)?.check_binding(&holder, *role, &scope)?;
            Ok(CreateBinding { id, holder, role: *role, scope })
        };
        Ok(self.change_rules(invocation, decide).await?.map(|made| render::binding(&made)))
    }

    /// Lists role bindings in id order. With a role filter, a page may be short even though more
    /// pages follow.
    pub async fn bindings(
        &self,
        invocation: &mut Invocation,
        (subject, role): (Option<&str>, Option<TokenRole>),
        page: &Page,
    ) -> Result<Listed<messages::Binding>, Error> {
        let look = |sight: &Sight<'_>| {
            let foreign = || {
                Error::invalid_field(
                    "page_token",
                    "`page_token` must be a `next_page_token` returned by this list",
                )
            };
            let after = page.after.as_deref().map(|id| BindingId::parse(id).ok_or_else(foreign));
            let (after, scope) = (after.transpose()?, sight.request().scope());
            let most = if role.is_some() { LOOKED_AT } else { page.size + 1 };
            let mut found = match subject {
                Some(text) => view::bindings_of(sight, &validate::holder(sight, "subject", text)?)?,
                None => view::bindings(sight, &scope, after, most)?,
            };
            let reached = found.get(LOOKED_AT - 1).map(|last| last.id.to_string());
            found.retain(|it| {
                it.scope == scope && Some(it.id) > after && role.is_none_or(|role| role == it.role)
            });
            found.sort_by_key(|binding| binding.id);
            let (found, next) = paged(found, page, |binding| binding.id.to_string());
            Ok((found.iter().map(render::binding).collect(), next.or(reached)))
        };
        self.read(invocation, look).await
    }

    pub async fn delete_binding(
        &self,
        invocation: &mut Invocation,
        id: BindingId,
    ) -> Result<Changed<()>, Error> {
        let decide = |sight: &Sight<'_>| {
            let scope = sight.request().scope();
            let revision = view::binding(sight, &scope, id)?.map(|it| it.revision);
            Ok(DeleteBinding {
                scope,
                id,
                expected: sight.request().precondition.expected(revision),
            })
        };
        self.change_rules(invocation, decide).await
    }
}

/// Returns the role bindings of a caller and of the caller's groups.
pub(crate) fn of_caller(sight: &Sight<'_>, caller: &Caller) -> Result<Vec<Binding>, Error> {
    let groups =
        caller.subject.groups().iter().filter_map(|id| Holder::parse(&format!("group:{id}")));
    let mut all = Vec::new();
    for holder in [Holder::Principal(caller.principal.clone())].into_iter().chain(groups) {
        all.extend(view::bindings_of(sight, &holder)?);
    }
    Ok(all)
}

/// Returns the bindings of a token or machine that the caller wants to revoke or renew. If any is
/// cluster-wide, the caller needs `right` at cluster scope, so that a namespace admin cannot revoke
/// a cluster admin.
pub(crate) fn in_reach(
    sight: &Sight<'_>,
    principal: Principal,
    right: Right,
) -> Result<Vec<Binding>, Error> {
    // Add the principal's account to the read set, because its revision changes whenever its
    // bindings do.
    view::account(sight, &principal)?;
    let bindings = view::bindings_of(sight, &Holder::Principal(principal))?;
    if bindings.iter().any(|binding| binding.scope == Scope::Cluster) {
        sight.permit(right, &Scope::Cluster, sight.context())?;
    }
    Ok(bindings)
}
