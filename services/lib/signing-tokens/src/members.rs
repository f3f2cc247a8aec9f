//! The messages about signing tokens between members. They exist from release 0.5 on; add variants
//! only at the end.

use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, join_all};
use hsm::signing::{Call, CallError, Reply};
use model_types::{Name, Namespace, NodeId};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use trust::TrustRoot;

use crate::login::TokenStatus;

/// The first byte of such a message on the forwarding channel.
pub const SIGNING_MESSAGE_PREFIX: u8 = 7;

const STATUS_TIMEOUT: Duration = Duration::from_secs(1);

/// What this crate needs to know about the cluster.
pub trait Members: Debug + Send + Sync {
    /// The other members, without arbiters. Voters come before standbys.
    fn others(&self) -> Vec<NodeId>;

    /// Returns `None` if the member did not respond.
    fn call(
        &self,
        to: NodeId,
        message: Vec<u8>,
        deadline: Instant,
    ) -> BoxFuture<'_, Option<Vec<u8>>>;

    fn operators(&self) -> Arc<TrustRoot>;
}

#[derive(Debug, Deserialize, Serialize)]
pub(crate) enum Message {
    /// The response is an `Option<TokenStatus>`, which is `None` if the member has no such token.
    Status(Name),
    /// Only the leader may send this. The response is a [`CallOutcome`].
    Call(TokenCall),
}

/// A call on behalf of a key in `namespace`.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub(crate) struct TokenCall {
    pub(crate) token: Name,
    pub(crate) namespace: Namespace,
    pub(crate) call: Call,
}

/// `None` if the member has no token of that name.
pub(crate) type CallOutcome = Option<Result<Reply, CallError>>;

/// Returns `None` if the member did not respond.
pub(crate) async fn send<T: DeserializeOwned>(
    members: &dyn Members,
    to: NodeId,
    message: &Message,
    deadline: Instant,
) -> Option<T> {
    let message = [&[SIGNING_MESSAGE_PREFIX], &trust::encode(message)[..]].concat();
    trust::decode(&members.call(to, message, deadline).await?).ok()
}

/// Returns the token's status on each other member that responds.
pub(crate) async fn statuses(
    members: &dyn Members,
    token: &Name,
) -> Vec<(NodeId, Option<TokenStatus>)> {
    let message = &Message::Status(token.clone());
    let deadline = Instant::now() + STATUS_TIMEOUT;
    let ask = |node| async move { Some((node, send(members, node, message, deadline).await?)) };
    join_all(members.others().into_iter().map(ask)).await.into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use golden::{Codec, Decoded, Suite};

    use super::*;

    struct Postcard;

    impl Codec for Postcard {
        fn encode<T: Serialize>(value: &T) -> Vec<u8> {
            trust::encode(value)
        }

        fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Decoded<T> {
            Ok(trust::decode(bytes)?)
        }
    }

    #[test]
    fn signing_messages_match_the_golden_file() {
        let mut suite = Suite::<Postcard>::default();
        suite.bytes("prefix", &[SIGNING_MESSAGE_PREFIX]);
        suite.message::<Message>("request");
        suite.message::<Option<TokenStatus>>("status.response");
        suite.message::<CallOutcome>("call.response");
        suite.check(env!("CARGO_MANIFEST_DIR"), "messages.txt");
    }
}
