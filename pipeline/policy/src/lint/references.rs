//! Collects the principals, issuers, namespaces and keys that a policy names, so that their
//! existence can be checked.

use cedar_policy_core::ast::{EntityUID, Var};
use model_types::{KeyId, KeyName, Namespace, ScopeLevel};

use super::expression::{Term, attribute, compared, entity, string};
use crate::caller::PrincipalKind;
use crate::entities::{EntityKind, parts};
use crate::head::PrincipalMatcher;
use crate::statement::Statement;
use crate::syntax::start;

/// One place where a policy names something that should exist in the cluster.
#[derive(Debug, Eq, PartialEq)]
pub struct Reference {
    /// The byte offset in the policy text.
    pub offset: usize,
    pub referent: Referent,
}

/// The entity or attribute value that a policy refers to.
#[derive(Debug, Eq, PartialEq)]
pub enum Referent {
    /// A principal, by its Cedar id.
    Principal(PrincipalKind, String),
    Group {
        id: String,
        /// The principal type `T`, if the policy says `principal is T in Group::"..."`.
        member_kind: Option<PrincipalKind>,
    },
    /// A string that the policy compares with `principal.issuer`.
    Issuer(String),
    /// A string that the policy compares with `principal.subject`.
    Subject(String),
    Namespace(Namespace),
    Key(KeyId),
    /// A string that the policy compares with `resource.name`.
    ResourceName(KeyName),
    /// The policy reads `context.mfa`, which works only with identity providers that report
    /// multi-factor authentication.
    SecondFactor,
}

pub(super) fn in_head(statement: &Statement) -> Vec<Reference> {
    let kind =
        if let PrincipalMatcher::Group(kind, _) = statement.principals() { *kind } else { None };
    let principal = statement.cedar.principal_constraint();
    let resource = statement.cedar.resource_constraint();
    let uids = [principal.as_inner().get_euid(), resource.as_inner().get_euid()];
    let references = uids.into_iter().flatten().filter_map(|uid| {
        let referent = entity_referent(uid, kind)?;
        Some(Reference { offset: start(uid.loc().or(statement.cedar.loc())), referent })
    });
    references.collect()
}

pub(super) fn in_condition(&Term { expression, offset }: &Term<'_>) -> Vec<Reference> {
    let values = compared(expression).into_iter().filter_map(|(subject, literal)| {
        match (attribute(subject)?, string(literal)?) {
            ((Var::Principal, "issuer"), text) => Some(Referent::Issuer(text.into())),
            ((Var::Principal, "subject"), text) => Some(Referent::Subject(text.into())),
            ((Var::Resource, "name"), text) => KeyName::new(text).ok().map(Referent::ResourceName),
            _ => None,
        }
    });
    let literal = entity(expression).and_then(|uid| entity_referent(uid, None));
    let mfa =
        (attribute(expression) == Some((Var::Context, "mfa"))).then_some(Referent::SecondFactor);
    values.chain(literal).chain(mfa).map(|referent| Reference { offset, referent }).collect()
}

fn entity_referent(uid: &EntityUID, member_kind: Option<PrincipalKind>) -> Option<Referent> {
    let (kind, id) = parts(uid);
    match kind? {
        EntityKind::Principal(kind) => Some(Referent::Principal(kind, id.into())),
        EntityKind::Group => Some(Referent::Group { id: id.into(), member_kind }),
        EntityKind::Resource(ScopeLevel::Namespace) => {
            Namespace::new(id).ok().map(Referent::Namespace)
        }
        EntityKind::Resource(ScopeLevel::Key) => KeyId::parse(id).map(Referent::Key),
        EntityKind::Resource(ScopeLevel::Cluster) | EntityKind::Action => None,
    }
}
