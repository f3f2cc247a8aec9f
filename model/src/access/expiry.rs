//! Deletes expired access control records.

use super::state::{MachineSecret, RefusedCredential, Sighting, Token};
use crate::machine::records::parse;
use crate::machine::{Applying, Records, Stop, tables};

impl<R: Records> Applying<'_, R> {
    /// Re-queues deny-list and group records for expiry after a restore has cleared the expiry
    /// queue.
    pub(crate) fn lapse_again(&mut self, records: &R) -> Result<(), Stop> {
        for table in [tables::REFUSED, tables::SIGHTING] {
            for (record, _) in records.scan(&[table], None, usize::MAX)? {
                self.lapse(record)?;
            }
        }
        Ok(())
    }

    /// Deletes a record if it has expired, or re-queues it if its expiry was extended. The record
    /// may already be gone.
    pub(crate) fn lapse(&mut self, record: Vec<u8>) -> Result<(), Stop> {
        let Some(value) = self.draft.get(&record)? else { return Ok(()) };
        let end = match record[0] {
            tables::TOKEN => parse::<Token>(&record, &value)?.expires_at,
            tables::SECRET => Some(parse::<MachineSecret>(&record, &value)?.expires_at),
            tables::REFUSED => Some(
                parse::<RefusedCredential>(&record, &value)?.until.plus(RefusedCredential::LINGERS),
            ),
            tables::SIGHTING => Some(parse::<Sighting>(&record, &value)?.at.plus(Sighting::KEPT)),
            _ => return Err(tables::malformed(&record).into()),
        };
        match record[0] {
            _ if end.is_none_or(|end| end > self.now) => self.lapse_at(end, record),
            tables::TOKEN => drop(self.revoke_token(parse::<Token>(&record, &value)?.id)?),
            tables::SECRET => self.remove_secret(&parse(&record, &value)?),
            _ => self.draft.remove(record),
        }
        Ok(())
    }
}
