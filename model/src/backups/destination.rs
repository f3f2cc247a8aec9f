//! What the cluster remembers about its backup destinations, so that it notices missing files.
//!
//! A folder whose file system is not mounted looks like a new, empty one. Each node therefore
//! records where it has seen this cluster's backups. If it later finds none of them there, the
//! chains that it starts are *unconfirmed*: they are written, but nothing in them counts as backed up.

use model_types::{NodeId, Time};
use serde::{Deserialize, Serialize};

use super::change::RequestBackup;
use super::continuous::ChainRecord;
use crate::machine::details::{Details, text};
use crate::machine::records::read;
use crate::machine::tables::{self, record_key};
use crate::machine::{ApplyContext, ApplyError, Receipt, Records, Reject, StateReadError};

/// A node's report about its destination. Variant indexes are stored, so add new variants at the end.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub enum DestinationReport {
    /// The node has seen a confirmed chain in this folder or bucket. `None` removes the record.
    HasBackups { node: NodeId, destination: Option<String> },
    /// Adds the record of a chain in a folder that has none of the earlier backups.
    UnconfirmedChain(Box<ChainRecord>),
    /// Files of the current chain have disappeared from this folder or bucket, or were replaced.
    FilesLost { destination: String },
}

/// The last time that files of the current chain were lost.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct BackupLoss {
    pub at: Time,
    pub destination: String,
}

/// Returns the folder or bucket in which a node has seen this cluster's backups.
pub fn backup_destination(
    records: &dyn Records,
    node: NodeId,
) -> Result<Option<String>, StateReadError> {
    read(records, &destination_record(node))
}

/// Whether this cluster's chain that starts at `base_index` does not count as a backup.
pub fn is_chain_unconfirmed(
    records: &dyn Records,
    base_index: u64,
) -> Result<bool, StateReadError> {
    Ok(records.get(&unconfirmed_record(base_index))?.is_some())
}

pub fn backup_loss(records: &dyn Records) -> Result<Option<BackupLoss>, StateReadError> {
    read(records, &[tables::BACKUP_LOSS])
}

/// Returns the log index of the last [`RequestBackup`], or 0.
pub fn requested_backup_index(records: &dyn Records) -> Result<u64, StateReadError> {
    Ok(read(records, &[tables::BACKUP_REQUEST])?.unwrap_or(0))
}

fn destination_record(node: NodeId) -> Vec<u8> {
    record_key(tables::BACKUP_DESTINATION, &[&node.0.to_be_bytes()])
}

fn unconfirmed_record(base_index: u64) -> Vec<u8> {
    record_key(tables::UNCONFIRMED_CHAIN, &[&base_index.to_be_bytes()])
}

impl ApplyContext<'_> {
    pub(super) fn record_destination(
        &mut self,
        report: &DestinationReport,
    ) -> Result<Receipt, ApplyError> {
        match report {
            DestinationReport::HasBackups { node, destination } => {
                if backup_destination(&self.draft, *node)? == *destination {
                    return Err(Reject::AlreadyExists("the destination's record".into()).into());
                }
                match destination {
                    Some(destination) => self.draft.put(destination_record(*node), destination),
                    None => self.draft.remove(destination_record(*node)),
                }
            }
            DestinationReport::UnconfirmedChain(chain) => {
                self.record_chain(chain)?;
                self.draft.put(unconfirmed_record(chain.base_index), &());
                self.note_missing_backup()?;
            }
            DestinationReport::FilesLost { destination } => {
                let loss = BackupLoss { at: self.now, destination: destination.clone() };
                self.draft.put(vec![tables::BACKUP_LOSS], &loss);
                self.note_missing_backup()?;
            }
        }
        Ok(Receipt::Done)
    }

    pub(super) fn request_backup(
        &mut self,
        request: &RequestBackup,
    ) -> Result<Receipt, ApplyError> {
        if request.is_new_folder {
            for member in crate::view::members(&self.draft)? {
                self.draft.remove(destination_record(member.node));
            }
        }
        self.draft.put(vec![tables::BACKUP_REQUEST], &self.revision.0);
        Ok(Receipt::Done)
    }

    fn note_missing_backup(&mut self) -> Result<(), ApplyError> {
        let mut progress = self.backup_progress()?;
        progress.invalidate(self.revision.0, self.now);
        self.draft.put(vec![tables::BACKUP_PROGRESS], &progress);
        Ok(())
    }
}

impl DestinationReport {
    pub(super) fn details(&self) -> Details {
        match self {
            Self::HasBackups { node, destination } => vec![
                ("report", text("has_backups")),
                ("node", text(node)),
                ("destination", destination.clone()),
            ],
            Self::UnconfirmedChain(chain) => vec![
                ("report", text("unconfirmed_chain")),
                ("index", text(chain.base_index)),
                ("name", text(&chain.node_name)),
                ("folder", text(&chain.folder)),
            ],
            Self::FilesLost { destination } => {
                vec![("report", text("files_lost")), ("destination", text(destination))]
            }
        }
    }
}
