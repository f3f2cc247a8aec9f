//! The proof that a caller may do something.
//!
//! It is made on the view that was current after the request arrived, and nowhere else. A permit of
//! one right does not pass for another:
//!
//! ```
//! # use pipeline::{ChangeKeys, Error, Invocation, Lane, Permit};
//! async fn disable(
//!     lane: &Lane,
//!     invocation: &Invocation,
//!     permit: Permit<ChangeKeys>,
//!     change: model::DisableKey,
//! ) -> Result<(), Error> {
//!     lane.commit(invocation, permit, change).await.map(drop)
//! }
//! ```
//!
//! ```compile_fail,E0277
//! # use pipeline::{Error, Invocation, Lane, Permit, ReadKeys};
//! async fn disable(
//!     lane: &Lane,
//!     invocation: &Invocation,
//!     permit: Permit<ReadKeys>,
//!     change: model::DisableKey,
//! ) -> Result<(), Error> {
//!     lane.commit(invocation, permit, change).await.map(drop)
//! }
//! ```
//!
//! The right to run the cluster is none to change its keys:
//!
//! ```compile_fail,E0277
//! # use pipeline::{ChangeCluster, Error, Invocation, Lane, Permit};
//! async fn disable(
//!     lane: &Lane,
//!     invocation: &Invocation,
//!     permit: Permit<ChangeCluster>,
//!     change: model::DisableKey,
//! ) -> Result<(), Error> {
//!     lane.commit(invocation, permit, change).await.map(drop)
//! }
//! ```
//!
//! Keys are used only inside of `Lane::release`, which holds the result until its record is committed:
//!
//! ```compile_fail,E0277
//! # use pipeline::{Error, Invocation, Lane, Permit, UseKeys};
//! async fn unrecorded(lane: &Lane, invocation: &Invocation) -> Result<Permit<UseKeys>, Error> {
//!     lane.admit::<UseKeys>(invocation).await
//! }
//! ```
//!
//! And a permit is spent once:
//!
//! ```compile_fail,E0382
//! # use pipeline::{ChangeKeys, Error, Invocation, Lane, Permit};
//! async fn disable_twice(
//!     lane: &Lane,
//!     invocation: &Invocation,
//!     permit: Permit<ChangeKeys>,
//!     change: model::DisableKey,
//! ) -> Result<(), Error> {
//!     lane.commit(invocation, permit, change.clone()).await?;
//!     lane.commit(invocation, permit, change).await.map(drop)
//! }
//! ```

use std::marker::PhantomData;
use std::sync::Arc;

use model::Basis;
use model_types::Scope;

use crate::caller::Caller;
use crate::rights::Verb;

/// Proof that this caller may do `V` to this resource. It is spent by what it permits: a change that is
/// committed, or the unwrapping of keys.
#[derive(Debug)]
#[must_use = "a permit is there to be spent"]
pub struct Permit<V> {
    pub(crate) caller: Arc<Caller>,
    pub(crate) scope: Scope,
    /// Of a change: `apply` compares it. That of a use goes into its batch.
    pub(crate) basis: Option<Box<Basis>>,
    /// The view was current if this node leads in this term, which nothing but a commit in this
    /// very term proves. `None` after a barrier.
    pub(crate) term: Option<u64>,
    verb: PhantomData<V>,
}

impl<V: Verb> Permit<V> {
    pub(crate) fn new(caller: Arc<Caller>, scope: Scope, basis: Option<Box<Basis>>) -> Self {
        Self { caller, scope, basis, term: None, verb: PhantomData }
    }

    pub(crate) fn only_in(self, term: u64) -> Self {
        Self { term: Some(term), ..self }
    }

    pub fn scope(&self) -> &Scope {
        &self.scope
    }

    /// For what is done without a change.
    pub fn spend(self) -> Arc<Caller> {
        self.caller
    }
}
