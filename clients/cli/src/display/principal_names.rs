//! Shows the names of tokens and machines beside their ids.

use std::collections::BTreeSet;
use std::io::{IsTerminal, stdout};
use std::time::Duration;

use client::Client;
use serde::Serialize;

use super::format::Format;
use super::page::Page;
use crate::{CliError, GlobalOptions};

/// Names are a convenience, so they must not hold up a command for long.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

impl GlobalOptions {
    /// Like [`Self::show`], but in a table, a cell such as `token:<id>` is followed by its name. Names
    /// are left out if the cluster cannot give them.
    pub(crate) async fn show_with_names<T: Serialize, P: Into<Page>>(
        &self,
        client: &Client,
        response: &T,
        page: impl FnOnce(&T) -> P,
    ) -> Result<(), CliError> {
        // A script may be reading the columns of a pipe, unless it asked for the wide table.
        if !(self.format == Format::Wide
            || (self.format == Format::Table && stdout().is_terminal()))
        {
            return self.show(response, page);
        }
        let mut page = page(response).into();
        let is_principal =
            |cell: &String| cell.starts_with("token:") || cell.starts_with("machine:");
        let principals: BTreeSet<_> =
            page.cells().map(|it| &*it).filter(|it| is_principal(it)).cloned().collect();
        if !principals.is_empty() {
            let wanted = principals.into_iter().take(wire::PAGE_SIZE_MAX as usize).collect();
            let names = client
                .with_deadline(LOOKUP_TIMEOUT)
                .principal_names(wanted)
                .await
                .unwrap_or_default()
                .names;
            for cell in page.cells() {
                if let Some(name) = names.get(cell) {
                    *cell = format!("{cell} ({name})");
                }
            }
        }
        self.show(response, |_| page)
    }
}
