//! Fences this node when a peer reports that it has lost a vote or an acknowledged log entry.
//!
//! Either node could be wrong. A fenced node neither votes nor acknowledges entries, which is safe
//! if the report is true. It still follows the leader and serves requests, which costs little if
//! the report is false. If a second peer reports a loss, the node stops. Otherwise the `resync`
//! module lifts the fence. Commands and file names call this state "doubt".

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::{fmt, io};

use model_types::{NodeId, NodeLabel};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use wal::Files;

use crate::config::{AddressBook, Config};
use crate::error::OpenError;
use crate::fencing::durable_state::DurableState;
use crate::fencing::invalid_messages::InvalidMessageMonitor;
use crate::fencing::promises::PeerPromises;
use crate::fencing::validation::check_promised;
use crate::storage::files::{read, remove_if_exists, write_durably};
use crate::types::Vote;

/// Why this node is fenced, that is, barred from voting and from acknowledging log entries.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct FenceReason {
    /// The peer that reported that this node has lost a vote or a log entry.
    pub by: NodeId,
    #[serde(default)]
    by_name: Option<String>,
    what: String,
    /// The last term in which this node voted, according to the reporting peer.
    pub(crate) term: u64,
}

impl fmt::Display for FenceReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let by = NodeLabel { id: self.by, name: self.by_name.clone() };
        let description = &self.what;
        write!(
            f,
            "{by} reports that this node has lost a vote or an acknowledged log entry \
             ({description}). Either node may be wrong, so do not delete any data. This node is fenced: \
             it neither votes nor acknowledges log entries until all other voters respond and \
             have a leader without it. If that is not possible, see `strongroom end-doubt --help`"
        )
    }
}

/// The result of checking this node's disk against the votes and acknowledgements that a peer has
/// seen from it.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum PromiseCheck {
    /// This node still has every vote and log entry that the peer reported, or an operator has
    /// overruled that peer.
    Passed,
    Fenced,
}

/// Tracks whether this node is fenced, that is, barred from voting and acknowledging entries. The
/// fence is persisted so that a restart does not lift it.
#[derive(Debug)]
pub(crate) struct FenceState {
    reason: watch::Sender<Option<FenceReason>>,
    /// The peers whose claims that this node has lost data are ignored, at an operator's request.
    /// This lock is also held while fencing or unfencing the node.
    overruled: Mutex<BTreeSet<NodeId>>,
    durable: DurableState,
    invalid_messages: Arc<InvalidMessageMonitor>,
    members: Arc<dyn AddressBook>,
    files: Arc<dyn Files>,
    path: PathBuf,
}

impl FenceState {
    pub(crate) fn open(
        config: &Config,
        durable: DurableState,
        invalid_messages: Arc<InvalidMessageMonitor>,
        members: Arc<dyn AddressBook>,
    ) -> Result<Self, OpenError> {
        let files = Arc::clone(&config.files);
        let path = config.dir.join("doubt.json");
        let stored = match read(&*files, &path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            text => text.and_then(|text| Ok(Some(serde_json::from_slice(&text)?))),
        };
        let reason = watch::Sender::new(stored.map_err(OpenError::io(&path))?);
        Ok(Self {
            reason,
            overruled: Mutex::default(),
            durable,
            invalid_messages,
            members,
            files,
            path,
        })
    }

    pub(crate) fn watch(&self) -> watch::Receiver<Option<FenceReason>> {
        self.reason.subscribe()
    }

    pub(crate) fn current(&self) -> Option<FenceReason> {
        self.reason.borrow().clone()
    }

    pub(crate) fn is_fenced(&self) -> bool {
        self.reason.borrow().is_some()
    }

    /// Checks that this node's disk has the votes and log acknowledgements that peer `by` remembers
    /// receiving from it. If any are missing, bars this node from voting and acknowledging entries.
    /// The node must stop if this returns an error.
    pub(crate) fn check_report(
        &self,
        by: NodeId,
        promised: &PeerPromises,
    ) -> Result<PromiseCheck, OpenError> {
        let term_of = |vote: Option<Vote>| vote.map_or(0, |it| it.leader_id().term);
        let mut promised = *promised;
        if let Err(reason) = check_promised(&promised, term_of(self.durable.vote())) {
            self.invalid_messages.record(by, reason);
            // The peer claims that this node voted in an implausible term. Discard that claim, but
            // still check the log entries that the peer says this node acknowledged.
            promised.vote = None;
        }
        let overruled = self.overruled();
        let lost_data = self.durable.find_lost_data(&promised, &*self.members);
        let lost_data = lost_data.filter(|_| !overruled.contains(&by));
        let Some(description) = lost_data else { return Ok(PromiseCheck::Passed) };
        let term = term_of(promised.vote);
        match self.current() {
            Some(first) if first.by != by => {
                let reporters = [first.by.min(by), first.by.max(by)];
                let reporter =
                    reporters.map(|node| self.members.label(node).to_string()).join(" and ");
                return Err(OpenError::RolledBack { reporter, detail: description });
            }
            Some(first) if first.term >= term => {}
            Some(_) | None => {
                let by_name = self.members.label(by).name;
                let fence_reason = FenceReason { by, by_name, what: description, term };
                tracing::error!("{fence_reason}");
                let text = serde_json::to_vec(&fence_reason).expect("numbers and text encode");
                self.reason.send_replace(Some(fence_reason));
                write_durably(&*self.files, &self.path, &text)
                    .map_err(OpenError::io(&self.path))?;
            }
        }
        Ok(PromiseCheck::Fenced)
    }

    /// Ignores this peer's claims that the local node has lost votes or log entries, until the
    /// process exits.
    pub(crate) fn overrule(&self, node: NodeId) {
        let name = self.members.label(node).name;
        tracing::warn!(%node, name, "an operator is lifting the fence, overruling this member's report of lost data");
        self.overruled().insert(node);
    }

    /// Lets this node vote and acknowledge entries again, provided that `fence_reason` is still the
    /// current reason for barring it. Does nothing if a peer has reported a further data loss
    /// meanwhile.
    pub(crate) fn lift(&self, fence_reason: &FenceReason) -> io::Result<()> {
        let _changing = self.overruled();
        if self.current().as_ref() == Some(fence_reason) {
            // Delete the file that marks this node as fenced. No fsync is needed: if the file
            // reappears after a power loss, the node only repeats its resync with the leader.
            remove_if_exists(&*self.files, &self.path)?;
            self.reason.send_replace(None);
            tracing::warn!(by = %fence_reason.by, name = fence_reason.by_name, "this node is no longer fenced: it votes and acknowledges log entries again");
        }
        Ok(())
    }

    fn overruled(&self) -> MutexGuard<'_, BTreeSet<NodeId>> {
        self.overruled.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
