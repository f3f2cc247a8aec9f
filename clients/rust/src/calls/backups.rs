//! API calls for backups, and for tombstones: the list of disabled and destroyed keys, which keeps
//! a restore from making them usable again.

use wire::{MakeBackup, Page, Tombstones};

use super::with_page;
use crate::{Client, Download, Error, Request};

impl Client {
    /// Downloads a backup of the whole state, encrypted for the recipients in `body`.
    pub async fn backup(&self, body: &MakeBackup) -> Result<Download, Error> {
        // Taking a backup changes nothing, so the request is safe to retry.
        self.download(Request::usage("/v1/cluster/backup").json(body)?).await
    }

    /// Lists all disabled and destroyed keys and versions, fetching every page.
    pub async fn tombstones(&self) -> Result<Tombstones, Error> {
        let mut page = Page { page_size: Some(wire::PAGE_SIZE_MAX), ..Page::default() };
        let mut all: Option<Tombstones> = None;
        loop {
            let request = with_page(Request::get("/v1/cluster/tombstones"), &page);
            let mut next: Tombstones = self.call(request).await?.value;
            page.page_token = next.next_page_token.take();
            match &mut all {
                Some(all) if all.cluster_id != next.cluster_id => {
                    return Err(Error::Local("the nodes belong to different clusters".to_owned()));
                }
                // Merge a later page into the list of revoked keys. The list keeps the Raft index
                // of its first page, because it is only guaranteed to be complete up to that index.
                Some(all) => {
                    all.version = all.version.min(next.version);
                    all.tombstones.append(&mut next.tombstones);
                }
                None => all = Some(next),
            }
            if page.page_token.is_none() {
                return Ok(all.expect("at least one page was fetched"));
            }
        }
    }
}
