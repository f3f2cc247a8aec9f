//! What policies permit: Cedar, its schema, slices and verdicts.
//!
//! A [`Question`] holds all that a decision rests on: there is no I/O here and no clock. Roles are
//! decided without Cedar. Of the policies, Cedar evaluates only the conditions of the statements whose
//! heads match (the slice), and [`Verdicts`] keeps the results. Frozen namespaces are left to the caller.
//!
//! Unlike in Cedar, a `forbid` that errs forbids.
#![forbid(unsafe_code)]

mod caller;
mod check;
mod context;
mod entities;
mod generations;
mod groups;
mod head;
mod lint;
mod mentions;
mod policy;
mod question;
mod resource;
mod rights;
mod rules;
mod slice;
mod statement;
mod syntax;
#[cfg(test)]
mod tests;
mod verdict;
mod verdicts;
mod whole;

pub use caller::{Caller, Kind};
pub use check::{SCHEMA, check};
pub use context::Context;
pub use head::Principals;
pub use lint::{LintReport, Reference, Referent, lint};
pub use mentions::Mentions;
pub use policy::Policy;
pub use question::Question;
pub use resource::{KeyFacts, NamespaceFacts, Resource};
pub use rules::{Match, Rules};
pub use slice::decide;
pub use statement::{Effect, Statement};
pub use syntax::Fault;
pub use verdict::Verdict;
pub use verdicts::Verdicts;
pub use whole::ROLES;
