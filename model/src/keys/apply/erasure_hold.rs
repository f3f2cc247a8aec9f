//! Starts, advances and ends the [`ErasureHold`] of a restored or recovered cluster.

use std::ops::Range;

use model_types::{KeyId, Operation, Time, Version};

use crate::keys::erasure_hold::{ERASURE_HOLD, ErasureHold, HoldPhase, erasure_hold, hold_record};
use crate::keys::record_keys::{self as at, ScheduledAction, WHOLE_KEY};
use crate::keys::state::{Key, KeyVersion};
use crate::keys::step::LifecycleStep;
use crate::machine::{ApplyContext, ApplyError};

/// The most entries of a queue that are read at a time, and that one `Tick` postpones.
const BATCH_SIZE: usize = if cfg!(test) { 2 } else { 500 };

type QueueEntry = (Time, KeyId, Version);

impl ApplyContext<'_> {
    /// Begins the hold, as part of a restore or recovery.
    pub(crate) fn begin_erasure_hold(&mut self) -> Result<(), ApplyError> {
        let hold = ErasureHold {
            since: self.now,
            revision: self.revision,
            until: self.now.plus(ERASURE_HOLD),
            phase: HoldPhase::NotStarted,
        };
        for queue in [ScheduledAction::DestroyKey, ScheduledAction::DestroyVersion] {
            for entry in self.queued(queue, Time(0)..hold.until, usize::MAX)? {
                self.postpone_destruction(entry, hold.until)?;
            }
        }
        if self.has_format_7()? {
            self.draft.put(hold_record(), &hold);
            return Ok(());
        }
        // Older formats cannot store a hold, so it counts from the restore, and expiries move too.
        for (_, id, _) in self.queued(ScheduledAction::Date, Time(0)..hold.until, usize::MAX)? {
            self.postpone_key_expiry(self.load_key(id)?, &hold)?;
        }
        let expiring = self.queued(ScheduledAction::Material, Time(0)..hold.until, usize::MAX)?;
        for (_, id, version) in expiring {
            let key = self.load_key(id)?;
            if !key.deletion_protection {
                let stored = self.load_version(&key, version)?;
                self.postpone_material_expiry(key, stored, hold.until)?;
            }
        }
        Ok(())
    }

    /// Advances the hold on a `Tick`, the first of which shows that the cluster serves. Returns
    /// whether the destructions that are due may be carried out.
    pub(super) fn advance_erasure_hold(&mut self) -> Result<bool, ApplyError> {
        let Some(mut hold) = erasure_hold(&self.draft)? else { return Ok(true) };
        match hold.phase {
            HoldPhase::NotStarted => hold.until = self.now.plus(ERASURE_HOLD),
            HoldPhase::Postponing => {}
            HoldPhase::Running => {
                if self.now >= hold.until {
                    self.draft.remove(hold_record());
                }
                return Ok(true);
            }
        }
        // The restore has moved all inherited destructions to the start of this range or later.
        // Earlier ones were therefore scheduled in this cluster.
        let inherited = hold.since.plus(ERASURE_HOLD)..hold.until;
        hold.phase = HoldPhase::Running;
        for queue in [ScheduledAction::DestroyKey, ScheduledAction::DestroyVersion] {
            let batch = self.queued(queue, inherited.clone(), BATCH_SIZE)?;
            if batch.len() == BATCH_SIZE {
                hold.phase = HoldPhase::Postponing;
            }
            batch.into_iter().try_for_each(|entry| self.postpone_destruction(entry, hold.until))?;
        }
        self.draft.put(hold_record(), &hold);
        Ok(hold.phase == HoldPhase::Running)
    }

    /// Returns the end of the hold, if it protects the material of `key` from `created_at`.
    pub(super) fn held_until(
        &self,
        key: &Key,
        created_at: Time,
    ) -> Result<Option<Time>, ApplyError> {
        let hold = erasure_hold(&self.draft)?.filter(|hold| hold.covers(key, created_at));
        Ok(hold.map(|hold| hold.until).filter(|until| *until > self.now))
    }

    /// Keeps imported material until `until`. If it has expired already, disables its version.
    pub(super) fn postpone_material_expiry(
        &mut self,
        key: Key,
        mut stored: KeyVersion,
        until: Time,
    ) -> Result<(), ApplyError> {
        let has_expired = stored.material_expires_at().is_some_and(|at| at <= self.now);
        if has_expired && stored.state.kind().allows(Operation::Disable) {
            stored.lifecycle_mut().apply_step(&LifecycleStep::Disable, self.now);
        }
        if let Some(imported) = &mut stored.imported {
            imported.expires_at = Some(until);
        }
        self.save_version(&key, stored)?;
        self.save_key(key).map(drop)
    }

    fn postpone_key_expiry(&mut self, mut key: Key, hold: &ErasureHold) -> Result<(), ApplyError> {
        let erases = hold.covers(&key, key.created_at) && !key.deletion_protection;
        let Some(date) = key.lifecycle.expires_at.filter(|date| erases && *date < hold.until)
        else {
            return Ok(());
        };
        if date <= self.now && key.state.kind().allows(Operation::Disable) {
            key.lifecycle_mut().apply_step(&LifecycleStep::Disable, self.now);
        }
        key.lifecycle.expires_at = Some(hold.until);
        self.save_key(key).map(drop)
    }

    fn postpone_destruction(&mut self, entry: QueueEntry, until: Time) -> Result<(), ApplyError> {
        let (_, id, version) = entry;
        let mut key = self.load_key(id)?;
        if version == WHOLE_KEY {
            key.state = key.state.destroyed_no_earlier_than(until);
        } else {
            let mut stored = self.load_version(&key, version)?;
            stored.state = stored.state.destroyed_no_earlier_than(until);
            self.save_version(&key, stored)?;
        }
        self.save_key(key).map(drop)
    }

    /// Returns up to `limit` entries of a queue that are due within `times`.
    fn queued(
        &self,
        queue: ScheduledAction,
        times: Range<Time>,
        limit: usize,
    ) -> Result<Vec<QueueEntry>, ApplyError> {
        let prefix = at::all_due(queue);
        let after = [&prefix[..], &times.start.0.to_be_bytes()].concat();
        let mut entries = Vec::new();
        for page in crate::succession::pages_after(&self.draft, prefix, Some(after)) {
            for (record, _) in page? {
                let entry = at::parse_due(&record)?;
                if entry.0 >= times.end || entries.len() == limit {
                    return Ok(entries);
                }
                entries.push(entry);
            }
        }
        Ok(entries)
    }
}
