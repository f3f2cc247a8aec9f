//! Authorization with roles and Cedar policies.
//!
//! An [`AccessQuery`] contains every input of a decision: this crate has no I/O and no clock. Roles are
//! checked without Cedar. Cedar evaluates only the conditions of statements whose principal, action
//! and resource constraints match (the *slice*), and [`VerdictCache`] caches the results. The caller
//! must enforce frozen namespaces.
//!
//! Unlike in standard Cedar, a `forbid` whose evaluation fails denies the request. So does one that
//! depends on a group membership that the caller's credential does not state.
#![forbid(unsafe_code)]

mod attributes;
mod cache;
mod caller;
mod check;
mod context;
mod effects;
mod entities;
mod generations;
mod groups;
mod head;
mod key_policy;
mod lint;
mod partial;
mod policy;
mod query;
mod reference;
mod resource;
mod rights;
mod rules;
mod slice;
mod statement;
mod syntax;
#[cfg(test)]
mod tests;
mod unknown_groups;
mod verdict;

pub use attributes::AttributeSet;
pub use cache::VerdictCache;
pub use caller::{Caller, PrincipalKind, UnknownGroups};
pub use check::{SCHEMA, check};
pub use context::{Context, aad_members};
pub use effects::{EffectDenial, check_effect};
pub use head::PrincipalMatcher;
pub use key_policy::{
    Document, InvalidKeyPolicy, KeyPolicy, KeyPolicyDecision, KeyPolicyRuling, Translation,
    stored_document_problem,
};
pub use lint::{LintReport, Reference, Referent, lint};
pub use partial::{Certainty, PartialCaller, PartialQuery};
pub use policy::Policy;
pub use query::{AccessQuery, Ownership};
pub use reference::ROLES;
pub use resource::{KeyFacts, NamespaceFacts, Resource};
pub use rules::{PolicyMatch, Rules};
pub use slice::decide;
pub use statement::{Effect, Statement};
pub use syntax::PolicyDiagnostic;
pub use verdict::Verdict;
