//! Decides when a node may log in to a token that several nodes share.
//!
//! The token counts the wrong PINs of all nodes together. So only one node at a time tries a PIN, and no
//! node tries a PIN that another reports as rejected. Each node announces its attempt before it asks
//! the others, so at least one of two concurrent nodes sees the other.

use std::collections::BTreeMap;

use hsm::signing::PinFingerprint;
use model_types::NodeId;
use serde::{Deserialize, Serialize};

/// The state of a token on one member.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub(crate) enum TokenStatus {
    Ready,
    LoggingIn(PinFingerprint),
    PinRejected(PinFingerprint),
    Unavailable,
}

#[derive(Debug, Eq, PartialEq)]
pub(crate) enum LoginDecision {
    Proceed,
    /// Another member is trying this PIN.
    Wait,
    /// The token has rejected this PIN on that member.
    Blocked(NodeId),
}

/// The rejections that other members have reported. They outlast a restart of those members.
#[derive(Debug, Default)]
pub(crate) struct ReportedRejections(BTreeMap<NodeId, PinFingerprint>);

impl ReportedRejections {
    /// `statuses` has those of `members` that responded.
    pub(crate) fn decide(
        &mut self,
        pin: PinFingerprint,
        members: &[NodeId],
        statuses: &[(NodeId, Option<TokenStatus>)],
    ) -> LoginDecision {
        self.0.retain(|node, _| members.contains(node));
        for (node, status) in statuses {
            match status {
                Some(TokenStatus::PinRejected(rejected)) => drop(self.0.insert(*node, *rejected)),
                Some(TokenStatus::Ready) | None => drop(self.0.remove(node)),
                Some(TokenStatus::LoggingIn(_) | TokenStatus::Unavailable) => {}
            }
        }
        if let Some((node, _)) = self.0.iter().find(|(_, rejected)| **rejected == pin) {
            LoginDecision::Blocked(*node)
        } else if statuses.iter().any(|(_, status)| *status == Some(TokenStatus::LoggingIn(pin))) {
            LoginDecision::Wait
        } else {
            LoginDecision::Proceed
        }
    }
}

#[cfg(test)]
mod tests {
    use super::LoginDecision::{Blocked, Proceed, Wait};
    use super::TokenStatus::{LoggingIn, PinRejected, Ready, Unavailable};
    use super::*;

    const PIN: PinFingerprint = [1, 2];
    const OTHER_PIN: PinFingerprint = [3, 4];
    const PEER: NodeId = NodeId(2);

    #[test]
    fn a_pin_is_tried_by_one_member_until_it_is_known_to_work() {
        let mut rejections = ReportedRejections::default();
        for (status, expected, why) in [
            (None, Proceed, "an unreachable member does not block"),
            (Some(LoggingIn(PIN)), Wait, "one attempt at a time"),
            (Some(LoggingIn(OTHER_PIN)), Proceed, "another PIN"),
            (Some(PinRejected(OTHER_PIN)), Proceed, "one member's typo does not block the rest"),
            (Some(PinRejected(PIN)), Blocked(PEER), "rejected"),
            (None, Blocked(PEER), "the member is down"),
            (Some(Unavailable), Blocked(PEER), "it is starting"),
            (Some(LoggingIn(PIN)), Blocked(PEER), "it has not read its history yet"),
            (Some(Ready), Proceed, "it has logged in"),
        ] {
            let statuses = Vec::from_iter(status.map(|status| (PEER, Some(status))));
            assert_eq!(rejections.decide(PIN, &[PEER], &statuses), expected, "{why}");
        }
        let rejected = [(PEER, Some(PinRejected(PIN)))];
        assert_eq!(rejections.decide(PIN, &[PEER], &rejected), Blocked(PEER));
        assert_eq!(rejections.decide(OTHER_PIN, &[PEER], &rejected), Proceed, "a corrected PIN");
        assert_eq!(rejections.decide(PIN, &[], &[]), Proceed, "the member was removed");
    }
}
