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
    pub(crate) caller: Arc<Caller>,
    pub(crate) scope: Scope,
    /// For a change, the read set that the state machine validates. A cryptographic operation puts
    /// its read set in its audit record instead.
    pub(crate) read_set: Option<Box<ReadSet>>,
    /// If the decision skipped the read barrier, the Raft term in which the change must commit.
    /// Only a commit in that term proves that this node was the leader and its state was current.
    pub(crate) term: Option<u64>,
    kind: PhantomData<V>,
}

impl<V: PermitKind> Permit<V> {
    pub(crate) fn new(caller: Arc<Caller>, scope: Scope, read_set: Option<Box<ReadSet>>) -> Self {
        Self { caller, scope, read_set, term: None, kind: PhantomData }
    }

    pub(crate) fn restrict_to_term(self, term: u64) -> Self {
        Self { term: Some(term), ..self }
    }

    pub fn scope(&self) -> &Scope {
        &self.scope
    }

    /// Consumes the permit for an action that commits no change, and returns the caller.
    pub fn spend(self) -> Arc<Caller> {
        self.caller
    }
}
