//! Triggers key rotation before random nonces risk colliding.
//!
//! A version with short random nonces is flagged once it has encrypted half the safe number of
//! messages. The other half gives the cluster time to rotate it.

use model_types::Version;

use crate::keys::lifecycle::Sweep;
use crate::keys::record_keys as at;
use crate::keys::state::Key;
use crate::keys::view;
use crate::machine::records::read;
use crate::machine::{Applying, Broken, Records, Stop};
use crate::operations;

/// The number of keys that one `Tick` command examines in the scan for legacy keys.
const SWEPT_AT_ONCE: usize = 1_000;

fn worn_at(key: &Key) -> Option<u64> {
    key.algorithm.messages_max().map(|most| most / 2)
}

impl<R: Records> Applying<'_, R> {
    pub(crate) fn is_worn(&self, key: &Key, version: Version) -> Result<bool, Broken> {
        let Some(worn) = worn_at(key) else { return Ok(false) };
        Ok(operations::view::usage(&self.draft, key.id, version)?.protected.uses >= worn)
    }

    /// Flags a key for rotation if its updated usage count has reached the threshold. The key's
    /// revision does not change.
    pub(crate) fn notice_wear(&mut self, mut key: Key) -> Result<(), Stop> {
        if !key.life.is_worn && self.is_worn(&key, key.primary)? {
            key.life.is_worn = true;
            self.put_key(&key)?;
        }
        Ok(())
    }

    /// Flags versions from before state format 4 for rotation, because the number of messages they
    /// have encrypted is unknown.
    pub(crate) fn sweep_uncounted(&mut self) -> Result<(), Stop> {
        let after = match read(&self.draft, &at::sweep())? {
            Some(Sweep::After(id)) => Some(id),
            None if self.knows_life()? => None,
            Some(Sweep::Done) | None => return Ok(()),
        };
        let keys = view::keys_by_id(&self.draft, after, SWEPT_AT_ONCE)?;
        let last = keys.last().filter(|_| keys.len() == SWEPT_AT_ONCE);
        self.draft.put(at::sweep(), &last.map_or(Sweep::Done, |key| Sweep::After(key.id)));
        for key in keys.into_iter().filter(|key| key.life.latest.is_none()) {
            let Some(worn) = worn_at(&key) else { continue };
            for version in (1..=key.primary.0).map(Version) {
                let mut usage = operations::view::usage(&self.draft, key.id, version)?;
                usage.protected.uses = usage.protected.uses.max(worn);
                self.draft.put(operations::view::place(key.id, version), &usage);
            }
            self.notice_wear(key)?;
        }
        Ok(())
    }
}
