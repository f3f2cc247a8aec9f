//! What the edge stands on, and what can be asked of it.

use std::future::Future;
use std::net::IpAddr;
use std::pin::Pin;
use std::time::Duration;

use model_types::{Action, NodeId};
use pipeline::{About, Ending, Error, Invocation, Nature, Seams};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::forwarding::encoding::{Decoder, Encoded};
use crate::metadata::Credential;

/// What may be done with a request whose first attempt failed.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum RequestKind {
    /// Answered by the node that received it, to anyone.
    Public,
    /// Answered by the node that received it, after it has caught up with the leader.
    Local,
    /// A read: repeated freely.
    Read,
    /// A use of a key: repeated freely. The record of a repeat names that of the attempt before.
    Use,
    /// A change told to the log under an operation id: told twice, it happens once.
    Change,
    /// Something that would happen twice: not repeated once it may have begun.
    Once,
}

impl RequestKind {
    pub(crate) fn nature(self, action: Action) -> Nature {
        match self {
            // A copy of the whole state does not leave before its record is committed.
            Self::Local if action == Action::MakeBackup => Nature::Change,
            Self::Public | Self::Local | Self::Read => Nature::Read,
            Self::Use => Nature::Use,
            Self::Change | Self::Once => Nature::Change,
        }
    }
}

/// Has the leader record a request that this node answers. The answer is an index that holds everything
/// acknowledged before.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Record {
    pub action: Action,
    pub about: About,
    pub ending: Ending,
}

impl<N: Node> TypedRequest<N> for Record {
    const ACTION: Action = Action::Record;
    const KIND: RequestKind = RequestKind::Read;
    type Response = u64;

    fn serve<'a>(&'a self, node: &'a N, context: &'a mut Invocation) -> ResponseFuture<'a, u64> {
        node.record(self, context)
    }
}

/// The answer is an index that holds everything acknowledged before. It is the node that asks, not a caller.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct CatchUp {}

impl<N: Node> TypedRequest<N> for CatchUp {
    const ACTION: Action = Action::CatchUp;
    const KIND: RequestKind = RequestKind::Read;
    type Response = u64;

    fn serve<'a>(&'a self, node: &'a N, _: &'a mut Invocation) -> ResponseFuture<'a, u64> {
        node.barrier()
    }
}

/// One thing that can be asked of a node that leads. It is served by reference, as it may be repeated.
pub trait TypedRequest<N>: DeserializeOwned + Serialize + Send + Sync {
    const ACTION: Action;
    const KIND: RequestKind;
    type Response: DeserializeOwned + Serialize + Send;

    /// Its resource, and what else policies have to know of it.
    fn about(&self) -> About {
        About::default()
    }

    /// For a login, the credential to screen against guessing. It is usually in the request body.
    fn login_credential(&self, _connection: &Credential) -> Option<pipeline::Credential> {
        None
    }

    /// The errors of the failed items in a batch response, in order.
    fn item_errors(_response: &mut Self::Response) -> Vec<&mut Error> {
        Vec::new()
    }

    fn serve<'a>(
        &'a self,
        node: &'a N,
        context: &'a mut Invocation,
    ) -> ResponseFuture<'a, Self::Response>;
}

/// An answer on its way. It has no type of its own: that would be compiled again by every crate that asks.
pub type ResponseFuture<'a, T> = Pin<Box<dyn Future<Output = Result<T, Error>> + Send + 'a>>;

/// The answer to a request that another node forwarded; `None` where this program does not know it.
pub type EncodedFuture<'a> = Pin<Box<dyn Future<Output = Option<Encoded>> + Send + 'a>>;

pub trait Node: Clone + Send + Sync + 'static {
    fn id(&self) -> NodeId;

    fn watch_leader(&self) -> watch::Receiver<Option<(u64, NodeId)>>;

    /// Where a node answers callers.
    fn api_address(&self, node: NodeId) -> Option<String>;

    /// Where ids come from.
    fn seams(&self) -> &Seams;

    /// Whether this node's own state, however old, knows a credential. Not for granting anything.
    fn knows(&self, credential: &pipeline::Credential) -> bool;

    /// The same, and that it may be used from there.
    fn knows_from(&self, credential: &pipeline::Credential, source: Option<IpAddr>) -> bool;

    /// On the leader: an index that holds everything acknowledged before.
    fn barrier(&self) -> ResponseFuture<'_, u64>;

    /// Returns when its own state has this index.
    fn applied(&self, index: u64, until: Instant) -> ResponseFuture<'_, ()>;

    /// The format in force in this node's state.
    fn state_format(&self) -> Result<u16, Error>;

    /// Whether its cluster has an audit log.
    fn is_audited(&self) -> bool;

    fn record<'a>(
        &'a self,
        record: &'a Record,
        context: &'a mut Invocation,
    ) -> ResponseFuture<'a, u64>;

    /// Somebody who is not known was turned away.
    fn count_unauthenticated(&self, source: Option<IpAddr>);

    /// Whether it is a member no more: what it knows may be revoked long since.
    fn was_removed(&self) -> bool;

    /// How long ago this node last knew a leader; `None` if it never did.
    fn led_ago(&self) -> Option<Duration>;

    fn serve<'a>(&'a self, body: Decoder<'a>, context: Invocation) -> EncodedFuture<'a>;
}
