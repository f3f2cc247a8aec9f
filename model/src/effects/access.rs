//! The effects of changes to credentials and namespaces.

use std::collections::BTreeSet;

use model_types::{Effect, Scope};

use crate::{
    AccessChange, Attribute, CredentialHolder, IssueToken, NamespaceChange, Principal, Records,
    RoleHolder, StateReadError, view,
};

type ScopedEffects = BTreeSet<(Scope, Effect)>;

pub(super) fn effects(
    records: &dyn Records,
    change: &AccessChange,
) -> Result<ScopedEffects, StateReadError> {
    Ok(match change {
        AccessChange::IssueToken(token) => new_token(token),
        AccessChange::IssueRenewableToken(token) => new_token(&token.0),
        AccessChange::RenewToken(renewal) => renewed(records, renewal)?,
        AccessChange::SetTokenLifetime(lifetime) => renewed(records, &lifetime.0)?,
        AccessChange::CreateSecret(secret) => {
            new_credential(records, &Principal::Machine(secret.machine))?
        }
        AccessChange::CreateAccessKey(key) => new_credential(records, &key.holder.principal())?,
        AccessChange::RegisterCertificate(certificate) => {
            let mut effects = new_credential(records, &certificate.holder.principal())?;
            // The holder of the certificate can fetch the objects that its principal owns.
            if let CredentialHolder::Existing(principal) = &certificate.holder {
                let owned = (&certificate.namespace, &Attribute::owner(principal));
                if !view::keys_with(records, owned, None, 1)?.is_empty() {
                    let scope = Scope::Namespace(certificate.namespace.clone());
                    effects.insert((scope, Effect::ReleaseMaterial));
                }
            }
            effects
        }
        AccessChange::RevokePrincipal(revocation) => {
            widens(revocation.may_shorten.then_some(Scope::Cluster))
        }
        // These changes have no effects besides those of their permissions.
        AccessChange::CreateToken(_)
        | AccessChange::CreateBinding(_)
        | AccessChange::CreateMachine(_)
        | AccessChange::PutGrant(_)
        // These only take access away.
        | AccessChange::RevokeToken(_)
        | AccessChange::DeleteBinding(_)
        | AccessChange::RefuseCredential(_)
        | AccessChange::RevokeMachine(_)
        | AccessChange::RevokeSecret(_)
        | AccessChange::RevokeCertificate(_)
        | AccessChange::RevokeAccessKey(_)
        | AccessChange::RevokeGrant(_)
        // These come from the cluster or its operators, or give their caller no new access.
        | AccessChange::CreateSessionAccessKey(_)
        | AccessChange::RecordFounding(_)
        | AccessChange::ReplaceFirstToken(_)
        | AccessChange::ClaimFirstToken(_)
        | AccessChange::BeginAccess(_)
        | AccessChange::RecoverAccess(_)
        | AccessChange::CreateAdministrator(_)
        | AccessChange::NoteGroups(_)
        | AccessChange::RedeemLink(_) => BTreeSet::new(),
    })
}

pub(super) fn namespace_effects(change: &NamespaceChange) -> ScopedEffects {
    match change {
        NamespaceChange::FreezeNamespace(freeze) => {
            widens((!freeze.is_frozen).then_some(Scope::Cluster))
        }
        NamespaceChange::CreateNamespace(_)
        | NamespaceChange::UpdateNamespace(_)
        | NamespaceChange::DeleteNamespace(_)
        | NamespaceChange::CountKeys(_) => BTreeSet::new(),
    }
}

fn new_token(token: &IssueToken) -> ScopedEffects {
    let scopes = token.roles.iter().map(|(scope, _)| scope.clone());
    widens(scopes.chain([Scope::Namespace(token.details.namespace.clone())]))
}

/// A credential widens access wherever its principal has a role, or a policy names that principal.
fn new_credential(
    records: &dyn Records,
    principal: &Principal,
) -> Result<ScopedEffects, StateReadError> {
    let bindings = view::bindings_of(records, &RoleHolder::Principal(principal.clone()))?;
    let mut scopes: Vec<_> = bindings.into_iter().map(|binding| binding.scope).collect();
    if let Principal::Machine(id) = principal {
        let naming = view::policies_naming(records, *id)?.into_iter();
        scopes.extend(
            naming.map(|(scope, _)| {
                scope.namespace().cloned().map_or(Scope::Cluster, Scope::Namespace)
            }),
        );
    }
    Ok(widens(scopes))
}

fn widens(scopes: impl IntoIterator<Item = Scope>) -> ScopedEffects {
    scopes.into_iter().map(|scope| (scope, Effect::WidenAccess)).collect()
}

fn renewed(
    records: &dyn Records,
    renewal: &crate::RenewToken,
) -> Result<ScopedEffects, StateReadError> {
    let session = view::token_details(records, renewal.id)?.and_then(|token| token.session);
    let principal = session.map_or(Principal::Token(renewal.id), |session| session.principal);
    new_credential(records, &principal)
}
