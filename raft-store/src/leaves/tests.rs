//! Tests that the audit files serve only correct leaves after truncation, after corruption, and
//! when a peer sends forged data.

use std::collections::BTreeMap;
use std::ops::Range;
use std::{fs, io};

use merkle_log::bundle;
use model::{BeginAudit, Command, SwitchFormat};
use model_types::{ClusterId, Lineage, NodeId};
use wal::DataFile;

use super::frame::LeafFrame;
use super::{ExtraLeaves, LeafBatch, LeafError, LeafStore, stored_root};
use crate::Config;
use crate::tests::commands;

const LEVEL: u32 = 4;

type Map = BTreeMap<Vec<u8>, Vec<u8>>;

struct AuditFixture {
    config: Config,
    records: Map,
    leaves: Vec<Vec<u8>>,
    _dir: tempfile::TempDir,
}

impl AuditFixture {
    /// Builds an audit log of `size` leaves in memory, without files. Logs with different names
    /// differ from the first leaf on.
    fn new(name: &str, size: usize) -> Self {
        let first = commands::initialise();
        let switch = || SwitchFormat { to: model::AUDIT_FORMAT }.into();
        let begin = [
            first.change.clone(),
            switch(),
            BeginAudit { name: name.into(), segment_level: LEVEL }.into(),
        ];
        let mut records = Map::new();
        let mut leaves = Vec::new();
        for (index, change) in (1..).zip(begin.into_iter().chain((1..size).map(|_| switch()))) {
            let command = Command { change, by: model::Principal::Cluster, ..first.clone() };
            let (effects, _) = model::apply(&records, (1, index), &command).unwrap();
            records.extend(effects.changes.into_iter().map(|(name, value)| (name, value.unwrap())));
            leaves.extend(bundle::leaves(&effects.leaves).map(<[u8]>::to_vec));
        }
        assert_eq!(leaves.len(), size);
        let dir = tempfile::tempdir().unwrap();
        Self {
            config: Config::new(dir.path(), NodeId(1), ClusterId([1; 16]), Lineage([1; 16])),
            records,
            leaves,
            _dir: dir,
        }
    }

    fn head(&self) -> model::AuditHead {
        model::view::audit_head(&self.records).unwrap().unwrap()
    }

    fn bundle(&self, from: usize) -> Vec<u8> {
        let mut all = Vec::new();
        self.leaves[from..].iter().for_each(|leaf| bundle::push(&mut all, leaf));
        all
    }

    fn write(&self, log: &Self) -> LeafStore {
        let store = LeafStore::open(&self.config, &Map::new(), ExtraLeaves::Truncate).unwrap();
        store.append(&log.head(), &log.bundle(0));
        store.sync().unwrap();
        store
    }

    fn open(&self) -> LeafStore {
        LeafStore::open(&self.config, &self.records, ExtraLeaves::Truncate).unwrap()
    }

    fn read_batch(&self, store: &LeafStore, leaf: u64) -> Result<LeafBatch, LeafError> {
        store.read_batch(leaf, &|subtree| stored_root(&self.records, subtree))
    }

    fn fill(&self, store: &LeafStore, batch: &LeafBatch) -> Result<(), LeafError> {
        store.fill(batch, &|subtree| stored_root(&self.records, subtree))
    }

    /// Returns the indexes of unreadable leaves (audit log entries). Asserts that `store` reports
    /// exactly those as missing and returns all others correctly.
    fn missing(&self, store: &LeafStore) -> Vec<u64> {
        let mut missing = Vec::new();
        for (index, leaf) in (0..).zip(&self.leaves) {
            match self.read_batch(store, index) {
                Ok(batch) => {
                    assert!(batch.leaves().any(|it| it == (index, leaf)), "leaf {index}");
                }
                Err(_) => missing.push(index),
            }
        }
        assert_eq!(store.holes(0..u64::MAX).into_iter().flatten().collect::<Vec<_>>(), missing);
        missing
    }
}

#[test]
fn files_ahead_of_the_state_resume_at_its_size() {
    let complete = AuditFixture::new("a", 38);
    for size in 1..38 {
        let earlier = AuditFixture::new("a", size);
        earlier.write(&complete);
        let store = earlier.open();
        assert!(earlier.missing(&store).is_empty(), "cut to {size}");
        assert_eq!(store.append(&complete.head(), &complete.bundle(size)).0, size as u64);
        store.sync().unwrap();
        assert!(
            complete
                .missing(
                    &LeafStore::open(&earlier.config, &complete.records, ExtraLeaves::Truncate)
                        .unwrap()
                )
                .is_empty(),
            "cut to {size}"
        );
    }
}

#[test]
fn corrupt_byte_loses_one_batch_until_a_peer_repairs_it() {
    let fixture = AuditFixture::new("a", 26);
    let peer = AuditFixture::new("a", 26);
    let peer_store = peer.write(&peer);
    for name in ["0000000000000000.leaves", "0000000000000010.piece"] {
        let complete = fs::read(peer.config.audit_dir().join(name)).unwrap();
        for at in (0..complete.len()).step_by(13) {
            fixture.write(&fixture);
            let mut damaged = complete.clone();
            damaged[at] ^= 1;
            fs::write(fixture.config.audit_dir().join(name), damaged).unwrap();
            let store = fixture.open();
            let missing = fixture.missing(&store);
            assert!((1..=4).contains(&missing.len()), "{name} at {at}: {missing:?}");
            fixture.fill(&store, &peer.read_batch(&peer_store, missing[0]).unwrap()).unwrap();
            store.sync().unwrap();
            assert!(fixture.missing(&fixture.open()).is_empty(), "{name} at {at}");
        }
    }
}

#[test]
fn leaves_of_another_log_are_rejected_from_peer_and_disk() {
    let joiner = AuditFixture::new("a", 26);
    let peer = AuditFixture::new("a", 26);
    let forger = AuditFixture::new("b", 26);
    let store = joiner.open();
    let peer_store = peer.write(&peer);
    let forged_store = forger.write(&forger);
    while let Some(last) = joiner.missing(&store).pop() {
        let good = peer.read_batch(&peer_store, last).unwrap();
        let mut changed = good.clone();
        changed.bundle[9] ^= 1;
        let forgeries = [
            changed,
            forger.read_batch(&forged_store, last).unwrap(),
            LeafBatch { first: u64::MAX, ..good.clone() },
        ];
        for forgery in forgeries.iter().filter(|forgery| **forgery != good) {
            assert!(
                matches!(joiner.fill(&store, forgery), Err(LeafError::HashMismatch(_))),
                "{forgery:?}"
            );
        }
        joiner.fill(&store, &good).unwrap();
    }
    joiner.write(&forger);
    assert_eq!(joiner.missing(&joiner.open()), (0..16).collect::<Vec<_>>());
}

/// A file that fails every read that overlaps the given byte range.
#[derive(Debug)]
struct BadSector(fs::File, Range<u64>);

impl DataFile for BadSector {
    fn size(&self) -> io::Result<u64> {
        self.0.size()
    }

    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        if offset < self.1.end && self.1.start < offset + buffer.len() as u64 {
            return Err(io::Error::other("a bad sector"));
        }
        self.0.read_exact_at(buffer, offset)
    }

    fn write_all_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.0.write_all_at(bytes, offset)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.0.sync_data()
    }
}

#[test]
fn bad_sector_loses_only_its_own_frames() {
    let file = BadSector(tempfile::tempfile().unwrap(), 8_192..12_288);
    let mut before = merkle_log::Frontier::default();
    let mut offset = 0;
    let mut intact = Vec::new();
    for first in 0..40 {
        let mut batch = LeafBatch { first, before, bundle: Vec::new() };
        bundle::push(&mut batch.bundle, &[7; 500]);
        before = batch.tree_before(first + 1);
        let frame_end =
            LeafFrame::write(&file, offset, &batch, before.root()).unwrap().end_offset();
        if frame_end <= file.1.start || file.1.end <= offset {
            intact.push(first);
        }
        offset = frame_end;
    }
    let frames = LeafFrame::scan(&file).unwrap();
    let read = frames.iter().filter_map(|frame| frame.read(&file, 0));
    assert_eq!(read.map(|batch| batch.first).collect::<Vec<_>>(), intact);
    assert!((30..40).contains(&intact.len()), "{intact:?}");
}
