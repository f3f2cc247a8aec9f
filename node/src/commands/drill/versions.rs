//! Unwraps every key version of a state, in batches, and discards the keys.

use std::collections::BTreeSet;
use std::fmt;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use hsm::Slot;
use model::{Key, Records, WrappedMaterial, view};
use model_types::{Lineage, Namespace};
use serde::Serialize;
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;
use wrapping::KeyBinding;

use super::check_stop;
use crate::commands::key_counts::linked_keys;
use crate::commands::shared::text;
use crate::logging::print_stderr;

/// The size of a page of records and of a batch of HSM calls. Tests cross every page boundary.
const BATCH_SIZE: usize = if cfg!(test) { 2 } else { 256 };
const LISTED_FAILURES_MAX: usize = 100;
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Default, Serialize)]
pub(super) struct UnwrapResults {
    /// The users' keys, as `backup verify` counts them.
    pub(super) keys: u64,
    /// The versions that have key material, whatever their state, and the damaged links.
    pub(super) versions: u64,
    /// How many of `versions` belong to the cluster itself, such as the key of its CA.
    pub(super) internal_versions: u64,
    pub(super) failed_versions: u64,
    /// The first failures. Any further ones are printed to stderr, so that memory stays bounded.
    pub(super) failed: Vec<VersionName>,
    /// The keys among `keys` whose private keys a restore does not recover.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) linked_keys: BTreeSet<String>,
    /// The intact links, which are not among `versions` because they have no private key.
    #[serde(skip)]
    intact_links: u64,
}

#[derive(Serialize)]
pub(super) struct VersionName {
    namespace: String,
    key: String,
    version: u32,
}

struct WrappedVersion {
    name: VersionName,
    binding: KeyBinding,
    material: WrappedMaterial,
    is_linked: bool,
}

/// Unwraps every version in `slot`. Blocks, and fails only if the records cannot be read.
pub(super) fn unwrap_all(
    records: &dyn Records,
    slot: &Slot,
    lineage: Lineage,
    stop: &CancellationToken,
) -> Result<UnwrapResults, String> {
    let mut total = 0;
    for epoch in view::epochs(records).map_err(text)? {
        let count = view::count_under_epoch(records, epoch.epoch).map_err(text)?;
        if count > 0 {
            // Without the canary, the slot cannot tell a damaged key from its own failure.
            slot.set_canary(hsm::KekId(epoch.kek.0), epoch.canary);
        }
        total += count;
    }
    let mut scan = Scan {
        records,
        slot,
        lineage,
        total,
        batch: Vec::new(),
        results: UnwrapResults {
            linked_keys: linked_keys(records).map_err(text)?,
            ..UnwrapResults::default()
        },
        reported_at: Instant::now(),
    };
    let mut keys = view::all_keys(records, None, BATCH_SIZE).map_err(text)?;
    while !keys.is_empty() {
        for key in &keys {
            check_stop(stop)?;
            scan.add_key(key)
                .map_err(|error| format!("{}/{}: {error}", key.namespace, key.name))?;
        }
        keys = view::all_keys(records, keys.last(), BATCH_SIZE).map_err(text)?;
    }
    scan.unwrap_batch();
    let found = scan.results.checked();
    if found < total {
        return Err(format!("the backup should have {total} key versions, but has only {found}"));
    }
    Ok(scan.results)
}

struct Scan<'a> {
    records: &'a dyn Records,
    slot: &'a Slot,
    lineage: Lineage,
    total: u64,
    batch: Vec<WrappedVersion>,
    results: UnwrapResults,
    reported_at: Instant,
}

impl Scan<'_> {
    fn add_key(&mut self, key: &Key) -> Result<(), model::StateReadError> {
        let is_internal = key.namespace == Namespace::SYSTEM;
        self.results.keys += u64::from(!is_internal);
        let mut after = None;
        loop {
            let page = view::versions(self.records, key.id, after, BATCH_SIZE)?;
            after = page.get(BATCH_SIZE - 1).map(|last| last.version);
            for record in page {
                let Some(material) = record.wrapped else { continue };
                self.results.internal_versions += u64::from(is_internal);
                let name = VersionName {
                    namespace: key.namespace.to_string(),
                    key: key.name.to_string(),
                    version: record.version.0,
                };
                let binding = KeyBinding::for_version(self.lineage, key, record.version);
                let is_linked = key.traits.is_linked();
                self.batch.push(WrappedVersion { name, binding, material, is_linked });
                if self.batch.len() == BATCH_SIZE {
                    self.unwrap_batch();
                }
            }
            if after.is_none() {
                return Ok(());
            }
        }
    }

    fn unwrap_batch(&mut self) {
        let slot = self.slot;
        let calls = self.batch.drain(..).map(|version| async move {
            let unwrapped = wrapping::unwrap(slot, &version.binding, &version.material).await;
            (version.is_linked, unwrapped.is_err().then_some(version.name))
        });
        for (is_linked, failure) in Handle::current().block_on(join_all(calls)) {
            self.results.add(is_linked, failure);
        }
        if self.reported_at.elapsed() >= PROGRESS_INTERVAL {
            self.reported_at = Instant::now();
            print_stderr(format_args!("      {} of {}", self.results.checked(), self.total));
        }
    }
}

impl UnwrapResults {
    fn add(&mut self, is_linked: bool, failure: Option<VersionName>) {
        if is_linked && failure.is_none() {
            self.intact_links += 1;
            return;
        }
        self.versions += 1;
        let Some(name) = failure else { return };
        self.failed_versions += 1;
        if self.failed.len() < LISTED_FAILURES_MAX {
            self.failed.push(name);
        } else {
            print_stderr(format_args!("cannot unwrap {name}"));
        }
    }

    fn checked(&self) -> u64 {
        self.versions + self.intact_links
    }

    pub(super) fn failure(&self) -> Option<String> {
        (self.failed_versions > 0).then(|| {
            format!(
                "{} of {} key versions are damaged. Keep your older backups, which may have them \
                 intact",
                self.failed_versions, self.versions
            )
        })
    }
}

impl fmt::Display for VersionName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{} version {}", self.namespace, self.key, self.version)
    }
}

#[test]
fn a_link_is_checked_but_never_counts_as_a_recovered_key() {
    let mut results = UnwrapResults::default();
    results.add(false, None);
    results.add(true, None);
    assert_eq!((results.versions, results.checked(), results.failure()), (1, 2, None));
    let name = VersionName { namespace: "a".into(), key: "b".into(), version: 1 };
    results.add(true, Some(name));
    assert_eq!(results.versions - results.failed_versions, 1);
    assert!(results.failure().is_some());
}
