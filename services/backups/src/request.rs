//! Serves an operator's request for a full backup in the configured destination.

use model::{RequestBackup, view};
use pipeline::{ChangeCluster, ChangeResponse, Error, RequestContext};

use crate::stream::BackupService;

impl BackupService {
    /// Makes a full backup due, and returns the log index that it must reach. The request is in the
    /// replicated state, so the next leader serves it if this one does not.
    pub async fn request_backup(
        &self,
        context: &mut RequestContext,
        is_new_folder: bool,
    ) -> Result<ChangeResponse<u64>, Error> {
        let handles = &self.handles;
        let permit = handles.requests.authorize::<ChangeCluster>(context).await?;
        if self.schedule.get().is_none() {
            let others = handles.cluster.backup_statuses().await;
            if others.iter().all(|(_, status)| status.interval_ms.is_none()) {
                let message = "no running node has a backup destination: add a [backup] section to \
                               the nodes' configuration, or download a backup with `strongroom backup`";
                return Err(Error::WrongState(message.into()));
            }
        }
        let done =
            handles.requests.commit(context, permit, RequestBackup { is_new_folder }).await?;
        let index = handles.local.read(|view| view::requested_backup_index(view))?;
        Ok(done.map(|()| index))
    }
}
