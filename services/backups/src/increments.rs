//! Stores increments, and checks that the files of their chain are still in the destination.

use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use backup_store::{
    ChainName, EncryptedIncrement, Fill, Increment, StoredIncrement, check_chain, confirm_chain,
};
use model::{ChainHead, ChainRecord, IncrementSecret, view};
use pipeline::Error;

use crate::config::{BackupSchedule, FOLDER_TIMEOUT};
use crate::lock;
use crate::metrics::{BACKUP_INCREMENT_FAILURES, BACKUP_INCREMENTS};
use crate::step::Failure;
use crate::stream::BackupService;

/// Key material waits for a confirmation, so a bucket gets no more time for it than a folder.
const CONFIRM_TIMEOUT: Duration = FOLDER_TIMEOUT;
/// The further time that a check of a whole chain may take for each increment.
const CHECK_TIME_PER_INCREMENT: Duration = Duration::from_millis(5);

/// Performs the actions on chains.
#[derive(Debug)]
pub(crate) struct IncrementWriter {
    service: BackupService,
    schedule: Arc<BackupSchedule>,
    /// The file of the last attempt, if that failed. An upload may still arrive, so a retry with the
    /// same name must have the same size, which a second encryption would not give it.
    unstored: Arc<Mutex<Option<Arc<EncryptedIncrement>>>>,
}

impl IncrementWriter {
    pub(crate) fn new(service: BackupService, schedule: Arc<BackupSchedule>) -> Self {
        Self { service, schedule, unstored: Arc::default() }
    }

    /// Stores everything that this node has applied since `head`, and returns the new head. Meanwhile
    /// it [confirms](Self::confirm) the chain, if `confirm` is given.
    pub(crate) async fn store(
        &self,
        chain: &ChainRecord,
        head: ChainHead,
        confirm: Option<&[StoredIncrement]>,
    ) -> Result<(ChainHead, StoredIncrement), Failure> {
        let name = chain_name(chain)?;
        let (increment, secret, next) = self.next_increment(chain, head)?;
        // An abandoned attempt may still be writing the same increment, so each has its own
        // temporary file.
        let attempt = self.service.handles.local.environment().random_id().map_err(Error::from)?;
        let base_bytes = chain.base_bytes;
        let unstored = Arc::clone(&self.unstored);
        let store = move |BackupSchedule { destination, recipients, .. }: &BackupSchedule| {
            if head.increments == 0 && destination.as_folder().is_some() {
                // If the mount was just lost, the subfolder would later pass for an earlier backup.
                if !confirm_chain(destination, name, base_bytes, &[])? {
                    return Err(io::ErrorKind::NotFound.into());
                }
                destination.create_subfolder(&name.to_string())?;
            }
            let file = Arc::new(increment.encrypt(&secret, recipients)?);
            let file = {
                let mut unstored = lock(&unstored);
                unstored.take_if(|earlier| earlier.hash != file.hash);
                Arc::clone(unstored.get_or_insert(file))
            };
            let fill: Fill<'_> = Box::new(|target| target.write_all(&file.bytes));
            let path = format!("{name}/{}", file.name);
            let bytes = destination.write(&path, &hex::encode(attempt), fill)?;
            BACKUP_INCREMENTS.inc();
            let head = ChainHead { hash: file.hash, bytes: head.bytes + bytes, ..next };
            Ok((head, StoredIncrement { name: file.name, bytes }))
        };
        let confirmation = async {
            match confirm {
                Some(increments) => self.confirm(chain, increments).await,
                None => Ok(()),
            }
        };
        let (stored, confirmed) = tokio::join!(self.schedule.run_with_timeout(store), confirmation);
        // Missing files explain why a write to a folder has failed.
        confirmed?;
        let stored = stored.map_err(count_failure)?;
        *lock(&self.unstored) = None;
        Ok(stored)
    }

    /// Reads the changes since `head` afresh for each attempt, so that no destroyed key waits to be
    /// written.
    fn next_increment(
        &self,
        chain: &ChainRecord,
        head: ChainHead,
    ) -> Result<(Increment, IncrementSecret, ChainHead), Error> {
        self.service.check_not_diverged()?;
        let handles = &self.service.handles;
        let writer = handles.local.node_id();
        handles.replica.read_with_changes(head.index, |view, delta| {
            // Destruction certificates rely on no increment reaching the end of its chain.
            let record = view::backup_chain(view, chain.cluster, chain.base_index)?;
            let is_open =
                record.is_some_and(|record| record.end.is_none() && record.folder == chain.folder);
            let secret = view::increment_secret(view)?.filter(|_| is_open);
            let secret = secret.ok_or_else(|| Error::WrongState("a newer chain exists".into()))?;
            let delta = delta.ok_or_else(|| {
                Error::Internal("too many changes have waited in this node's memory".into())
            })?;
            let at = view::now(view)?;
            let next = ChainHead {
                index: delta.index,
                at,
                increments: head.increments + 1,
                audit_size: view::audit_head(view)?.map_or(0, |head| head.tree.size()),
                is_recoverable: view::is_recoverable(view)?,
                writer,
                ..head
            };
            let increment =
                Increment { cluster: chain.cluster, previous: head.hash, writer, at, delta };
            Ok((increment, secret, next))
        })
    }

    /// Fails unless the full backup and these increments are there, with their sizes.
    pub(crate) async fn confirm(
        &self,
        chain: &ChainRecord,
        increments: &[StoredIncrement],
    ) -> Result<(), Failure> {
        let name = chain_name(chain)?;
        let base_bytes = chain.base_bytes;
        let increments = increments.to_vec();
        let confirm = move |schedule: &BackupSchedule| {
            confirm_chain(&schedule.destination, name, base_bytes, &increments)
        };
        let is_intact = self.schedule.run_within(CONFIRM_TIMEOUT, confirm).await;
        is_intact.map_err(count_failure)?.then_some(()).ok_or(Failure::Missing)
    }

    /// Fails unless the whole chain is there up to `head`. Returns its last increment.
    pub(crate) async fn check(
        &self,
        chain: &ChainRecord,
        head: ChainHead,
    ) -> Result<StoredIncrement, Failure> {
        let name = chain_name(chain)?;
        let base_bytes = chain.base_bytes;
        let count = u32::try_from(head.increments).unwrap_or(u32::MAX);
        let limit = CONFIRM_TIMEOUT + CHECK_TIME_PER_INCREMENT * count;
        let check = move |schedule: &BackupSchedule| {
            check_chain(&schedule.destination, name, base_bytes, &head)
        };
        self.schedule.run_within(limit, check).await.map_err(count_failure)?.ok_or(Failure::Missing)
    }
}

fn count_failure(error: Error) -> Failure {
    BACKUP_INCREMENT_FAILURES.inc();
    Failure::destination(error)
}

/// Parsing also keeps another member from directing this node's writes outside the destination.
pub(crate) fn chain_name(chain: &ChainRecord) -> Result<ChainName, Error> {
    ChainName::parse(&chain.folder)
        .ok_or_else(|| Error::Internal("the chain has an invalid name".into()))
}
