//! Before a replica takes part, it asks the other members what it has promised them.
//!
//! If its own log lacks any of that, the disk was put back to an older state, or the member is
//! wrong. On the word of one member the node starts in [doubt](crate::doubt); on that of two it does
//! not start.
//!
//! Members that cannot be reached are not waited for, because a node must be able to start alone.
//! What only they know remains unknown.

use std::time::Duration;

use model_types::NodeId;
use tokio::task::JoinSet;

use crate::doubt::Doubts;
use crate::error::OpenError;
use crate::messages::Message;
use crate::promises::Promised;
use crate::recovery::others::OtherMembers;

/// For all answers together; the members are asked at once. A running peer answers within a round
/// trip.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

/// Returns the members that answered.
pub(crate) async fn compare(
    doubts: &Doubts,
    others: &OtherMembers,
) -> Result<Vec<NodeId>, OpenError> {
    let mut asked = JoinSet::new();
    for other in others.known() {
        let others = others.clone();
        asked.spawn(async move {
            let promised = others.ask::<Promised>(&other, &Message::Promised, ANSWER_TIMEOUT).await;
            (other.node, promised)
        });
    }
    let mut compared = Vec::new();
    while let Some(answer) = asked.join_next().await {
        match answer {
            Ok((node, Ok(promised))) => {
                doubts.hear(node, &promised)?;
                compared.push(node);
            }
            Ok((node, Err(why))) => {
                tracing::debug!(%node, %why, "a member did not say what this node had promised it");
            }
            Err(error) => tracing::warn!(%error, "a member could not be asked"),
        }
    }
    compared.sort_unstable();
    Ok(compared)
}
