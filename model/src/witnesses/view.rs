//! Questions about witnesses, asked of one view.

use super::state::{Witness, Witnessed};
use crate::machine::records::table;
use crate::machine::{Broken, Records, tables};

/// In the order of their names.
pub fn witnesses(records: &impl Records) -> Result<Vec<(Witness, Witnessed)>, Broken> {
    Ok(table(records, tables::WITNESS)?
        .into_iter()
        .zip(table(records, tables::WITNESSED)?)
        .collect())
}
