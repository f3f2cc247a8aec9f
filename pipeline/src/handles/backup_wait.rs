//! Lets requests wait until new key material is backed up, for the setting `backup_before_use`.
//!
//! Waiting only spares the caller a retry. The state decides whether material may be used.

use std::time::Duration;

use model::{Change, Receipt, Records, StateReadError, view};
use tokio::sync::{RwLockReadGuard, RwLockWriteGuard};
use tokio::time::{Instant, timeout_at};

use crate::{ChangeResponse, Error, LocalState, SystemChanges};

/// How long a change waits for a backup. Clients give up an attempt after five seconds.
const CHANGE_WAIT_MAX: Duration = Duration::from_secs(2);
/// How long an operation waits for the backup of material that another request has just added.
const OPERATION_WAIT_MAX: Duration = Duration::from_millis(250);

/// Returns when to stop waiting. Half of the request's remaining time is left for its other steps.
fn wait_end(max: Duration, deadline: Instant) -> Instant {
    let now = Instant::now();
    now + max.min(deadline.saturating_duration_since(now) / 2)
}

impl LocalState {
    /// Waits for the material of a committed change, and shows the new primary version in its
    /// response. If the backup is late, the response stays as it is.
    pub(super) async fn await_new_material(
        &self,
        response: &mut ChangeResponse<Receipt>,
        deadline: Instant,
    ) -> Result<(), Error> {
        // A replayed change has a new log index, but its key has the original revision.
        let added = response.revision.map_or(response.index, |revision| revision.0);
        let id = if let Receipt::Key(key) = &response.value { Some(key.id) } else { None };
        let is_released = |records: &dyn Records| {
            let is_pending = id.map_or(Ok(true), |id| view::key_awaits_backup(records, id))?;
            Ok(!is_pending || view::is_released_through(records, added)?)
        };
        self.wait_for(&is_released, wait_end(CHANGE_WAIT_MAX, deadline)).await?;
        self.read(|view| {
            if view::backup_before_use(view)? {
                // A stale read that asks for this index must see the release.
                response.index = response.index.max(view.index());
            }
            if let Receipt::Key(key) = &mut response.value {
                **key = view::key_after_release(view, (**key).clone())?;
                response.revision = Some(key.revision);
            }
            Ok(())
        })
    }

    /// Waits briefly for the backup of all material that is pending now.
    pub(super) async fn await_pending_material(&self, deadline: Instant) -> Result<(), Error> {
        let index = self.replica().applied_index();
        let is_released = |records: &dyn Records| view::is_released_through(records, index);
        self.wait_for(&is_released, wait_end(OPERATION_WAIT_MAX, deadline)).await.map(drop)
    }

    /// Waits until all usable material is backed up, and returns whether that happened by `end`.
    async fn await_existing_material(&self, end: Instant) -> Result<bool, Error> {
        let index = self.read(|view| view::last_unguarded_material(view))?;
        self.wait_for(&|records| view::is_recoverable_through(records, index), end).await
    }

    /// Checks `condition` whenever log entries were applied, and returns whether it held by `end`.
    async fn wait_for(
        &self,
        condition: &(dyn Fn(&dyn Records) -> Result<bool, StateReadError> + Sync),
        end: Instant,
    ) -> Result<bool, Error> {
        loop {
            let (holds, index) = self.read(|view| (condition(view), view.index()));
            if holds? {
                return Ok(true);
            }
            if Instant::now() >= end || self.wait_applied(index + 1, end).await.is_err() {
                return Ok(false);
            }
        }
    }
}

impl SystemChanges {
    /// Waits briefly until all usable material is backed up, and keeps this node from adding more
    /// until the result is dropped. A busy cluster could otherwise never turn `backup_before_use`
    /// on. If the backup is late, the state machine rejects the setting.
    pub async fn pause_new_material(
        &self,
        deadline: Instant,
    ) -> Result<Option<RwLockWriteGuard<'_, ()>>, Error> {
        // Other requests are paused only once the backup is known to work.
        if !self.local.await_existing_material(wait_end(CHANGE_WAIT_MAX, deadline)).await? {
            return Ok(None);
        }
        let end = wait_end(CHANGE_WAIT_MAX, deadline);
        let pause = timeout_at(end, self.new_material.write()).await.ok();
        self.local.await_existing_material(end).await?;
        Ok(pause)
    }

    /// Delays a change that adds material during [`Self::pause_new_material`]. Keep the result until
    /// the change is applied.
    pub(super) async fn admit_material(
        &self,
        change: &Change,
        deadline: Instant,
    ) -> Result<Option<RwLockReadGuard<'_, ()>>, Error> {
        if !change.adds_material() {
            return Ok(None);
        }
        timeout_at(deadline, self.new_material.read())
            .await
            .map(Some)
            .map_err(|_| Error::deadline_passed())
    }
}
