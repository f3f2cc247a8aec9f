//! A proof value that a caller is authorized.
//!
//! Only the pipeline creates permits, from state that was current after the request arrived. A
//! permit to change keys can commit a key change:
//!
//! ```
//! # use pipeline::{ChangeKeys, Error, RequestContext, CallerRequests, Permit};
//! async fn disable(
//!     requests: &CallerRequests,
//!     request: &mut RequestContext,
//!     permit: Permit<ChangeKeys>,
//!     change: model::DisableKey,
//! ) -> Result<(), Error> {
//!     requests.commit(request, permit, change).await.map(drop)
//! }
//! ```
//!
//! A permit to read keys cannot:
//!
//! ```compile_fail,E0277
//! # use pipeline::{Error, RequestContext, CallerRequests, Permit, ReadKeys};
//! async fn disable(
//!     requests: &CallerRequests,
//!     request: &mut RequestContext,
//!     permit: Permit<ReadKeys>,
//!     change: model::DisableKey,
//! ) -> Result<(), Error> {
//!     requests.commit(request, permit, change).await.map(drop)
//! }
//! ```
//!
//! Neither can a permit to manage the cluster:
//!
//! ```compile_fail,E0277
//! # use pipeline::{ChangeCluster, Error, RequestContext, CallerRequests, Permit};
//! async fn disable(
//!     requests: &CallerRequests,
//!     request: &mut RequestContext,
//!     permit: Permit<ChangeCluster>,
//!     change: model::DisableKey,
//! ) -> Result<(), Error> {
//!     requests.commit(request, permit, change).await.map(drop)
//! }
//! ```
//!
//! A permit to use keys exists only inside `CryptoOperations::perform`, which withholds the result
//! until its audit record is committed:
//!
//! ```compile_fail,E0277
//! # use pipeline::{Error, RequestContext, CallerRequests, Permit, UseKeys};
//! async fn unrecorded(
//!     requests: &CallerRequests,
//!     request: &mut RequestContext,
//! ) -> Result<Permit<UseKeys>, Error> {
//!     requests.authorize::<UseKeys>(request).await
//! }
//! ```
//!
//! A permit can be used only once:
//!
//! ```compile_fail,E0382
//! # use pipeline::{ChangeKeys, Error, RequestContext, CallerRequests, Permit};
//! async fn disable_twice(
//!     requests: &CallerRequests,
//!     request: &mut RequestContext,
//!     permit: Permit<ChangeKeys>,
//!     change: model::DisableKey,
//! ) -> Result<(), Error> {
//!     requests.commit(request, permit, change.clone()).await?;
//!     requests.commit(request, permit, change).await.map(drop)
//! }
//! ```

use std::marker::PhantomData;
use std::sync::Arc;

use model::ReadSet;
use model_types::Scope;

use crate::authn::caller::Caller;
use crate::authz::permit_kinds::PermitKind;

/// Proof that a caller may perform actions of kind `V` on a resource. Committing a change or
/// unwrapping keys consumes the permit.
#[derive(Debug)]
#[must_use = "a permit must be passed to the operation that it authorizes"]
pub struct Permit<V> {
    pub(crate) authorization: Authorization,
    kind: PhantomData<V>,
}

/// The content of a [`Permit`] of any kind. The pipeline works on this, so that it is compiled once
/// instead of once for each kind.
#[derive(Debug)]
pub(crate) struct Authorization {
    pub(crate) caller: Arc<Caller>,
    pub(crate) scope: Scope,
    /// If the permit is for a state change, the records that were read to authorize it. The state
    /// machine rejects the change if they have been modified since. Cryptographic operations carry
    /// this list in their audit record instead.
    pub(crate) read_set: Option<Box<ReadSet>>,
    /// If the request was authorized without a Raft read barrier, the term in which its change must
    /// commit. A commit in that term proves that this node was still the leader, and so did not
    /// authorize on stale state.
    pub(crate) term: Option<u64>,
    /// What the authorized request does, for the approval rules.
    pub(crate) subject: model::ApprovalSubject,
    /// Whether a policy or ownership may forbid one of the change's effects.
    pub(crate) has_effect_guards: bool,
}

impl Authorization {
    pub(crate) fn new(caller: Arc<Caller>, scope: Scope, read_set: Option<Box<ReadSet>>) -> Self {
        let subject = model::ApprovalSubject::default();
        Self { caller, scope, read_set, term: None, subject, has_effect_guards: false }
    }
}

impl<V: PermitKind> Permit<V> {
    /// `authorization` must have been decided with `V::RULES`.
    pub(crate) fn new(authorization: Authorization) -> Self {
        Self { authorization, kind: PhantomData }
    }

    pub fn scope(&self) -> &Scope {
        &self.authorization.scope
    }

    /// Consumes this proof of authorization without committing a state change, and returns the
    /// authorized caller.
    pub fn spend(self) -> Arc<Caller> {
        self.authorization.caller
    }
}
