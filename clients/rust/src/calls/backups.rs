//! API calls for backups, and for tombstones: the list of disabled and destroyed keys, which keeps
//! a restore from making them usable again.

use wire::{
    AccessTombstones, Drill, DrillResult, MakeBackup, Page, RequestBackup, RequestedBackup,
    Tombstones,
};

use super::{Call, with_page};
use crate::{Client, Download, Error, Request};

impl Client {
    /// Downloads a backup of the whole state, encrypted for the recipients in `body`. The cluster records
    /// `file` as the backup's name.
    pub async fn backup(&self, body: &MakeBackup, file: Option<&str>) -> Result<Download, Error> {
        // Taking a backup changes nothing, so the request is safe to retry.
        let mut request = Request::usage("/v1/cluster/backup");
        if let Some(file) = file {
            request = request.query("file", file);
        }
        self.download(request.json(body)?).await
    }

    /// Asks the cluster to store a full backup in its configured destination, and does not wait for it.
    pub fn request_backup(&self, body: &RequestBackup) -> Call<'_, RequestedBackup> {
        self.value(self.post_request("/v1/cluster/backup/now".into(), body))
    }

    /// Lists the revocations of access that a restore must repeat, fetching every page.
    pub async fn access_tombstones(&self) -> Result<AccessTombstones, Error> {
        let request = Request::get("/v1/cluster/tombstones/access");
        let pages = self.all_pages(request, |mut page: AccessTombstones| {
            let next = page.next_page_token.take();
            (vec![page], next)
        });
        let merged = pages.await?.into_iter().reduce(|mut all, page| {
            all.valid.extend(page.valid);
            all.revoked_principals.extend(page.revoked_principals);
            all.refused_credentials.extend(page.refused_credentials);
            all.revoked_certificates.extend(page.revoked_certificates);
            all.public_key_hashes.extend(page.public_key_hashes);
            // The rules are complete only if every page has them.
            all.rules = all.rules.zip(page.rules).map(|(mut rules, more)| {
                rules.extend(more);
                rules
            });
            all.restrictions = all.restrictions.zip(page.restrictions).map(|(mut first, more)| {
                first.keys.extend(more.keys);
                first.policies.extend(more.policies);
                first.machines.extend(more.machines);
                first.revoked_bootstrap_keys.extend(more.revoked_bootstrap_keys);
                first
            });
            all
        });
        Ok(merged.expect("at least one page was fetched"))
    }

    /// Records the result of a restore drill in the cluster's state and audit log.
    pub fn record_drill(&self, result: &DrillResult) -> Call<'_, Drill> {
        self.value(self.post_request("/v1/cluster/drills".into(), result))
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
