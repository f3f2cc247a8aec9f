//! Has a second member check each rewrap before it replaces the old copy.
//!
//! A token that is wrong in the same way every time can pass its own checks. So another member that
//! holds both KEKs unwraps both copies and compares them. If it disagrees, a third member decides.
//! The members exchange only wrapped keys.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use hsm::Slot;
use model::{KekEpoch, view};
use model_types::{KekId, LongWait, NodeId};
use pipeline::Error;
use raft_store::Marker;
use tokio::time::Instant;
use transport::{CallError, PeerRejection};
use wrapping::RewrappedKey;

use super::rewrap::KEYS_PER_CALL;
use crate::handles::Handles;
use crate::lock::lock;
use crate::metrics::{KEK_MISMATCHES, KekMismatch};
use crate::peer::client::PeerClient;
use crate::protocol::{PeerRpc, RewrapCheck};
use crate::status::condition::{WarningKind, Warnings};

/// The leader relies on its own checks once no member has responded for this long, so that a
/// rotation after a theft is not blocked.
const SILENCE_MAX: LongWait = LongWait::from_secs(60);
/// While the leader relies on its own checks, it asks the members only this often.
const SILENT_RETRY_DELAY: LongWait = LongWait::from_secs(10);
const CHECK_TIMEOUT: Duration = Duration::from_secs(10);
/// After this time, a member responds with the keys that it has checked so far, so that the leader
/// does not mistake a slow token for a silent member.
const CHECK_TIME_SLICE: Duration = Duration::from_secs(1);

/// Requests checks while this node leads, and performs them for another leader.
#[derive(Debug)]
pub(crate) struct RewrapChecker {
    handles: Handles,
    peer_client: PeerClient,
    slot: Slot,
    warnings: Warnings,
    /// Lists the old KEKs about which this node's token has disagreed with another. The lock
    /// serializes writes.
    disputes: Mutex<Marker>,
    /// The member that responded last. It is asked first, so that a silent one delays few checks.
    last_responder: Mutex<Option<NodeId>>,
    silence: Mutex<Option<Silence>>,
    /// The member that the `kek.dispute` warning names.
    disputing_member: Mutex<Option<NodeId>>,
}

/// A period in which no member has responded to this leader.
#[derive(Clone, Copy, Debug)]
struct Silence {
    /// The leader's term and the new KEK. A silence from another term or rotation does not count.
    scope: (u64, KekId),
    since: Instant,
    last_asked: Instant,
}

/// The members' responses to one request.
#[derive(Default)]
struct Responses {
    /// At most two members, each with whether it agrees about each key.
    answers: Vec<(NodeId, Vec<bool>)>,
    /// Whether a member that could check did not respond.
    has_silent_member: bool,
}

#[derive(Debug, Eq, PartialEq)]
enum Outcome {
    Confirmed,
    /// No member responded.
    Unchecked,
    /// This member disagrees with the leader, and no third member responded.
    Disputed(NodeId),
    /// A third member agrees with the leader against this one.
    CheckerOutvoted(NodeId),
    LeaderOutvoted,
}

fn outcome(answers: &[(NodeId, Vec<bool>)]) -> Outcome {
    match answers {
        [] => Outcome::Unchecked,
        [(_, second), ..] if !second.contains(&false) => Outcome::Confirmed,
        [(node, _)] => Outcome::Disputed(*node),
        [(node, second), (_, third), ..] => {
            let is_confirmed = second.iter().zip(third).all(|(second, third)| second | third);
            if is_confirmed { Outcome::CheckerOutvoted(*node) } else { Outcome::LeaderOutvoted }
        }
    }
}

impl RewrapChecker {
    pub(crate) fn new(
        handles: Handles,
        peer_client: PeerClient,
        slot: Slot,
        warnings: Warnings,
    ) -> Arc<Self> {
        Arc::new(Self {
            disputes: Mutex::new(handles.replica.marker("DISPUTED-KEKS")),
            handles,
            peer_client,
            slot,
            warnings,
            last_responder: Mutex::default(),
            silence: Mutex::default(),
            disputing_member: Mutex::default(),
        })
    }

    /// On the leader, succeeds if the new copies may replace the old ones, and if the keys without a
    /// new copy may be treated as damaged.
    pub(super) async fn check(
        &self,
        from: &KekEpoch,
        to: &KekEpoch,
        keys: &[RewrappedKey],
    ) -> Result<(), Error> {
        let scope =
            (self.handles.local.watch_leader().borrow().map_or(0, |(term, _)| term), to.kek);
        let silence = lock(&self.silence).filter(|silence| silence.scope == scope);
        if silence.is_some_and(|silence| {
            silence.has_lasted() && silence.last_asked.elapsed() < SILENT_RETRY_DELAY.duration()
        }) && self.check_may_go_alone(from, true).is_ok()
        {
            return Ok(());
        }
        let since = silence.map_or_else(Instant::now, |silence| silence.since);
        let Responses { answers, has_silent_member } = self.ask(from, to, keys).await?;
        let silence = (answers.is_empty() && has_silent_member).then(|| Silence {
            scope,
            since,
            last_asked: Instant::now(),
        });
        *lock(&self.silence) = silence;
        if answers.iter().any(|(_, agrees)| agrees.contains(&false)) {
            self.record_dispute(from.kek)?;
        }
        match outcome(&answers) {
            Outcome::Confirmed => {}
            Outcome::Unchecked => {
                self.check_may_go_alone(from, has_silent_member)?;
                if silence.is_some_and(|silence| !silence.has_lasted()) {
                    return Err(Error::WrongState("no member has checked the rewrap yet".into()));
                }
                if silence.is_some() {
                    tracing::warn!(
                        "no member checks the rewrap, so this node relies on its own checks"
                    );
                }
            }
            Outcome::Disputed(node) => {
                let other = self.handles.local.node_label(node);
                let own = self.handles.local.node_label(self.handles.local.node_id());
                // A retry can succeed if the fault comes and goes, so this warning outlasts the block.
                *lock(&self.disputing_member) = Some(node);
                let dispute = format!(
                    "the tokens of {own} and {other} have disagreed, so one of them is faulty"
                );
                self.warnings.report(WarningKind::KekDispute, Err(dispute));
                return Err(self.block(format!(
                    "the tokens of {own} and {other} disagree about a rewrapped key, so both KEKs are \
                     kept. Start a third member that holds both, or repair the faulty token"
                )));
            }
            Outcome::CheckerOutvoted(node) => {
                if lock(&self.disputing_member).take_if(|member| *member == node).is_some() {
                    self.warnings.report(WarningKind::KekDispute, Ok::<_, &str>(()));
                }
                if let Err(error) = self.peer_client.rpc::<()>(node, &PeerRpc::SuspendToken).await {
                    tracing::warn!(%error, "cannot tell a member that its token is faulty");
                }
            }
            Outcome::LeaderOutvoted => {
                self.warnings.report(WarningKind::KekDispute, Ok::<_, &str>(()));
                self.slot.suspend();
                return Err(Error::HsmUnavailable);
            }
        }
        self.clear_warning();
        Ok(())
    }

    /// Checks the leader's rewrap with this node's token, and returns whether it agrees about each
    /// key. If the token is slow, the result covers only the first keys.
    pub(crate) async fn handle(&self, check: RewrapCheck) -> Result<Vec<bool>, Error> {
        let slice_end = Instant::now() + CHECK_TIME_SLICE;
        // One key shows how slow the token is.
        let (first, rest) = check.keys.split_at(check.keys.len().min(1));
        let mut agrees = Vec::new();
        for keys in std::iter::once(first).chain(rest.chunks(KEYS_PER_CALL)) {
            agrees.extend(wrapping::confirm_rewrap(&self.slot, check.from, check.to, keys).await?);
            if Instant::now() >= slice_end {
                break;
            }
        }
        // The leader must learn of the mismatch even if this node cannot record it.
        if agrees.contains(&false)
            && let Err(error) = self.record_dispute(check.from)
        {
            tracing::error!(%error, "cannot record a mismatch");
        }
        Ok(agrees)
    }

    /// Takes this node's token out of use, because the leader and a third member disagree with it.
    pub(crate) fn suspend_token(&self, sender: NodeId) -> Result<(), Error> {
        if self.handles.local.leader() != Some(sender) {
            return Err(Error::Forbidden);
        }
        self.slot.suspend();
        Ok(())
    }

    /// Call this when this node has no rewrap to make.
    pub(super) fn clear_warning(&self) {
        self.warnings.report(WarningKind::KekRewrap, Ok::<_, &str>(()));
    }

    /// Asks the members in turn, until one agrees about every key or two have responded.
    async fn ask(
        &self,
        from: &KekEpoch,
        to: &KekEpoch,
        keys: &[RewrappedKey],
    ) -> Result<Responses, Error> {
        let mut responses = Responses::default();
        for node in self.candidates(from, to)? {
            match self.ask_member(node, from.kek, to.kek, keys).await {
                Ok(agrees) if agrees.len() == keys.len() => {
                    *lock(&self.last_responder) = Some(node);
                    responses.answers.push((node, agrees));
                    if !matches!(outcome(&responses.answers), Outcome::Disputed(_)) {
                        break;
                    }
                }
                // The member's release does not know the request.
                Err(CallError::Rejected(PeerRejection::Invalid(_))) => {}
                response => {
                    let error = response.err().map(tracing::field::display);
                    tracing::debug!(node = node.0, error, "a member did not check a rewrap");
                    responses.has_silent_member = true;
                }
            }
        }
        Ok(responses)
    }

    /// Repeats the request with the remaining keys for as long as the member checks some.
    async fn ask_member(
        &self,
        node: NodeId,
        from: KekId,
        to: KekId,
        keys: &[RewrappedKey],
    ) -> Result<Vec<bool>, CallError> {
        let mut agrees = Vec::new();
        while let Some(keys @ [_, ..]) = keys.get(agrees.len()..) {
            let request = PeerRpc::CheckRewrap(RewrapCheck { from, to, keys: keys.to_vec() });
            let more: Vec<bool> =
                self.peer_client.rpc_with_timeout(node, &request, CHECK_TIMEOUT).await?;
            if more.is_empty() {
                break;
            }
            agrees.extend(more);
        }
        Ok(agrees)
    }

    /// Returns the other members that hold both KEKs or can import them, in the order to ask them.
    fn candidates(&self, from: &KekEpoch, to: &KekEpoch) -> Result<Vec<NodeId>, Error> {
        let members = self.handles.local.read(|view| view::present_members(view))?;
        let mut nodes: Vec<_> = members.into_iter().map(|member| member.node).collect();
        nodes.retain(|node| {
            *node != self.handles.local.node_id()
                && from.shares.contains_key(node)
                && to.shares.contains_key(node)
        });
        let last = *lock(&self.last_responder);
        nodes.sort_by_key(|node| (!to.acknowledged.contains(node), Some(*node) != last));
        Ok(nodes)
    }

    /// Fails if this node's own checks do not suffice, because of an earlier mismatch.
    fn check_may_go_alone(&self, from: &KekEpoch, has_silent_member: bool) -> Result<(), Error> {
        let disputes = lock(&self.disputes).clone();
        if read_disputes(&disputes)?.contains(&hex::encode(from.kek.0)) {
            return Err(self.block(format!(
                "its token has disagreed with another about a key of epoch {}, as {} records, and no \
                 other member checks the rewrap. Both KEKs are kept until a member that holds both is \
                 running, or you have found the faulty token",
                from.epoch,
                disputes.path().display()
            )));
        }
        if has_silent_member && self.slot.mismatches().borrow().is_some() {
            return Err(self.block(
                "its token has returned a wrong result, and no other member checks the rewrap. Both \
                 KEKs are kept: start a member that holds both"
                    .to_owned(),
            ));
        }
        Ok(())
    }

    /// Counts a mismatch, and remembers it across restarts.
    fn record_dispute(&self, kek: KekId) -> Result<(), Error> {
        KEK_MISMATCHES[KekMismatch::Rewrap].inc();
        self.slot.request_self_test();
        let marker = lock(&self.disputes);
        let disputes = read_disputes(&marker)?;
        let kek = hex::encode(kek.0);
        if disputes.contains(&kek) {
            return Ok(());
        }
        tracing::error!(kek, "this node's token and another disagree about a rewrapped key");
        marker.write(&format!("{disputes}{kek}\n")).map_err(|error| marker_error(&marker, &error))
    }

    /// Reports why the rotation cannot continue.
    fn block(&self, reason: String) -> Error {
        self.warnings.report(WarningKind::KekRewrap, Err(&reason));
        Error::WrongState(reason.into())
    }
}

impl Silence {
    fn has_lasted(&self) -> bool {
        self.last_asked.duration_since(self.since) >= SILENCE_MAX.duration()
    }
}

fn read_disputes(marker: &Marker) -> Result<String, Error> {
    Ok(marker.read().map_err(|error| marker_error(marker, &error))?.unwrap_or_default())
}

fn marker_error(marker: &Marker, error: &std::io::Error) -> Error {
    Error::Internal(format!("{}: {error}", marker.path().display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_key_needs_one_other_token_that_agrees() {
        let second = NodeId(2);
        for (answers, expected) in [
            (&[][..], Outcome::Unchecked),
            (&[[true, true]], Outcome::Confirmed),
            (&[[true, false]], Outcome::Disputed(second)),
            (&[[true, false], [true, true]], Outcome::CheckerOutvoted(second)),
            (&[[true, false], [true, false]], Outcome::LeaderOutvoted),
            (&[[false, false], [true, false]], Outcome::LeaderOutvoted),
        ] {
            let answers: Vec<_> = (2..).map(NodeId).zip(answers.iter().map(Vec::from)).collect();
            assert_eq!(outcome(&answers), expected, "{answers:?}");
        }
    }
}
