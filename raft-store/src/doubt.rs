//! One member says that this node has lost a vote or an entry. Either of the two is wrong.
//!
//! A node in doubt neither votes nor acknowledges, so it does no harm if the word is true. It goes
//! on following the leader and serving, so little is lost if the word is false. The word of a second
//! member ends the node. How a doubt ends otherwise is in [`crate::inquiry`].

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::{fmt, io};

use model_types::NodeId;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use wal::Files;

use crate::config::Config;
use crate::credibility::check_promised;
use crate::disbelief::Disbelief;
use crate::durable_state::DurableState;
use crate::error::OpenError;
use crate::files::{read, remove_if_there, write_durably};
use crate::promises::Promised;
use crate::types::Vote;

/// Why this node neither votes nor acknowledges.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Doubt {
    /// The member that says so.
    pub by: NodeId,
    what: String,
    /// The last term in which this node is said to have voted.
    pub(crate) term: u64,
}

impl fmt::Display for Doubt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { by, what, .. } = self;
        write!(
            f,
            "node {by} says that this node has lost what it promised ({what}). Either of the two may be \
             wrong, so keep the data. This node neither votes nor acknowledges until every other voter has \
             answered and they have a leader without it. If that can not happen, see `strongroom end-doubt \
             --help`"
        )
    }
}

/// What a member's word came to.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Heard {
    /// This node holds what it is said to have promised, or the word does not count.
    Kept,
    Doubted,
}

/// The doubt of this node. It is on the disk too: a restart must not end it.
#[derive(Debug)]
pub(crate) struct Doubts {
    now: watch::Sender<Option<Doubt>>,
    /// Members whose word an operator overruled. Held while the doubt changes.
    overruled: Mutex<BTreeSet<NodeId>>,
    durable: DurableState,
    disbelief: Arc<Disbelief>,
    files: Arc<dyn Files>,
    path: PathBuf,
}

impl Doubts {
    pub(crate) fn open(
        config: &Config,
        durable: DurableState,
        disbelief: Arc<Disbelief>,
    ) -> Result<Self, OpenError> {
        let (files, path) = (Arc::clone(&config.files), config.dir.join("doubt.json"));
        let kept = match read(&*files, &path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            text => text.and_then(|text| Ok(Some(serde_json::from_slice(&text)?))),
        };
        let now = watch::Sender::new(kept.map_err(OpenError::io(&path))?);
        Ok(Self { now, overruled: Mutex::default(), durable, disbelief, files, path })
    }

    pub(crate) fn watch(&self) -> watch::Receiver<Option<Doubt>> {
        self.now.subscribe()
    }

    pub(crate) fn current(&self) -> Option<Doubt> {
        self.now.borrow().clone()
    }

    pub(crate) fn is_open(&self) -> bool {
        self.now.borrow().is_some()
    }

    /// Compares what a member says that this node promised with the disk. After an error the node
    /// must end.
    pub(crate) fn hear(&self, by: NodeId, promised: &Promised) -> Result<Heard, OpenError> {
        let term_of = |vote: Option<Vote>| vote.map_or(0, |it| it.leader_id().term);
        let mut promised = *promised;
        if let Err(why) = check_promised(&promised, term_of(self.durable.vote())) {
            self.disbelief.record(by, why);
            // What it says of entries may be true all the same.
            promised.vote = None;
        }
        let overruled = self.overruled();
        let broken = self.durable.broken_promise(&promised).filter(|_| !overruled.contains(&by));
        let Some(what) = broken else { return Ok(Heard::Kept) };
        let term = term_of(promised.vote);
        match self.current() {
            Some(first) if first.by != by => {
                let knows =
                    format!("Node {} says so, and node {}", first.by.min(by), first.by.max(by));
                return Err(OpenError::WentBack { knows, what });
            }
            Some(first) if first.term >= term => {}
            Some(_) | None => {
                let doubt = Doubt { by, what, term };
                tracing::error!("{doubt}");
                let text = serde_json::to_vec(&doubt).expect("numbers and text encode");
                self.now.send_replace(Some(doubt));
                write_durably(&*self.files, &self.path, &text)
                    .map_err(OpenError::io(&self.path))?;
            }
        }
        Ok(Heard::Doubted)
    }

    /// This member's word does not count any more, until the process ends.
    pub(crate) fn overrule(&self, node: NodeId) {
        tracing::warn!(%node, "an operator ends the doubt, against the word of a member");
        self.overruled().insert(node);
    }

    /// Ends this doubt, unless more was told meanwhile.
    pub(crate) fn end(&self, doubt: &Doubt) -> io::Result<()> {
        let _changing = self.overruled();
        if self.current().as_ref() == Some(doubt) {
            // Not synced: a doubt that comes back after a loss of power ends once more.
            remove_if_there(&*self.files, &self.path)?;
            self.now.send_replace(None);
            tracing::warn!(by = %doubt.by, "the doubt is over: this node votes and acknowledges again");
        }
        Ok(())
    }

    fn overruled(&self) -> MutexGuard<'_, BTreeSet<NodeId>> {
        self.overruled.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
