//! Simulates a power loss or a kill at every file operation of a replica, and checks that recovery
//! loses nothing that was acknowledged.

mod check;
mod history;
mod node;
mod reference;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use wal::fault::{Random, Unsynced};

use self::check::{CrashChecker, ensure};
use self::history::{HistoryRunner, history};
use self::node::{NodeStorage, config};
use self::reference::ReferenceRun;
use super::simulated_disk::{CrashImage, SimulatedDisk, SkippedSync};
use super::{scratch, size};
use crate::config::Config;
use crate::error::OpenError;
use crate::fatal::FatalSignal;
use crate::recovery;

#[derive(Default)]
struct CrashStats {
    crashes: BTreeMap<&'static str, u64>,
    starts: u64,
    /// The number of crashes that happened before the replica was fully created.
    absent: u64,
    /// The number of restarts in which sled's files mixed synced and unsynced pages.
    torn: u64,
    paths: BTreeMap<String, u64>,
    quarantined: u64,
    trimmed: u64,
    failures: Vec<String>,
}

impl CrashStats {
    fn add(&mut self, other: Self) {
        for (step, count) in other.crashes {
            *self.crashes.entry(step).or_default() += count;
        }
        for (path, count) in other.paths {
            *self.paths.entry(path).or_default() += count;
        }
        self.starts += other.starts;
        self.absent += other.absent;
        self.torn += other.torn;
        self.quarantined += other.quarantined;
        self.trimmed += other.trimmed;
        self.failures.extend(other.failures);
    }
}

/// Returns the crash outcomes to test: whether unsynced writes are lost, kept or torn, in this
/// crate's files and in sled's.
fn crash_outcomes(crash: u64) -> [(Unsynced, Unsynced); 6] {
    use Unsynced::{Kept, Lost, Torn};
    [
        (Lost, Lost),
        (Kept, Kept),
        (Lost, Kept),
        (Kept, Lost),
        (Torn(crash), Torn(!crash)),
        (Torn(!crash), Torn(crash)),
    ]
}

/// Runs a workload until file operation number `crash`, then checks recovery from each possible
/// disk image.
async fn crash_at(reference: &ReferenceRun, seed: u64, crash: u64) -> CrashStats {
    let root = scratch();
    let disk = SimulatedDisk::new(root.path());
    crash_on(reference, (&disk, root.path()), seed, crash).await
}

async fn crash_on(
    reference: &ReferenceRun,
    (disk, root): (&SimulatedDisk, &Path),
    seed: u64,
    crash: u64,
) -> CrashStats {
    let mut stats = CrashStats::default();
    disk.files.crash_at(crash);
    let idle = if seed.is_multiple_of(2) { Duration::ZERO } else { Duration::from_hours(1) };
    let mut run = HistoryRunner::new(reference, config(disk, root, idle));
    run.run_all(&history(seed)).await;
    let image = disk.image();
    let HistoryRunner { node, acknowledged, requested, step, .. } = run;
    if let Some(node) = node {
        node.abandon();
    }
    if !disk.files.has_crashed() {
        return stats;
    }
    *stats.crashes.entry(step.name()).or_default() += 1;
    let checker = CrashChecker { reference, acknowledged: &acknowledged, requested: &requested };
    for (own_files, sled_files) in crash_outcomes(crash) {
        let replay = format!(
            "SWEEP_SEED={seed} SWEEP_CRASH={crash} ({step:?}, {own_files:?}, {sled_files:?})"
        );
        if let Err(reason) =
            check_recovery(&checker, &image, (own_files, sled_files), crash, &mut stats).await
        {
            stats.failures.push(format!("{replay}: {reason}"));
        }
    }
    stats
}

/// Checks recovery from one crash image, first uninterrupted and then with a second crash during
/// recovery.
async fn check_recovery(
    checker: &CrashChecker<'_>,
    image: &CrashImage,
    (own_files, sled_files): (Unsynced, Unsynced),
    seed: u64,
    stats: &mut CrashStats,
) -> Result<(), String> {
    let config_of = |disk: &SimulatedDisk, root: &Path| config(disk, root, Duration::from_hours(1));
    if !checker.acknowledged.created {
        let root = scratch();
        let disk = image.after(own_files, sled_files, root.path());
        if is_absent(&config_of(&disk, root.path()))? {
            stats.absent += 1;
            return Ok(());
        }
    }
    let root = scratch();
    let disk = image.after(own_files, sled_files, root.path());
    let report = checker.check(&config_of(&disk, root.path())).await?;
    stats.starts += 1;
    stats.torn += u64::from(disk.torn);
    *stats.paths.entry(format!("{:?}", report.path)).or_default() += 1;
    stats.quarantined += u64::from(report.quarantined.is_some());
    stats.trimmed += u64::from(report.trimmed_log_bytes > 0);

    let root = scratch();
    let second_attempt = image.after(own_files, sled_files, root.path());
    second_attempt.files.crash_at(Random(seed).below(disk.files.operations()));
    let stopped = checker.check(&config_of(&second_attempt, root.path())).await;
    ensure(stopped.is_err(), || "recovery did not hit the injected crash".into())?;
    let image = second_attempt.image();
    let root = scratch();
    let disk = image.after(Unsynced::Torn(seed), Unsynced::Kept, root.path());
    let twice = checker.check(&config_of(&disk, root.path())).await;
    stats.starts += 1;
    twice.map(drop).map_err(|reason| format!("after a crash in the recovery: {reason}"))
}

/// Returns whether the directory holds no replica, after a crash during replica creation. Fails if
/// it holds a partial replica, or if a new replica created there inherits old data.
fn is_absent(config: &Config) -> Result<bool, String> {
    match recovery::open(config, &FatalSignal::new(), &recovery::no_peers) {
        Err(OpenError::Absent(_)) => {}
        Err(error) => return Err(format!("the replica is partly created: {error}")),
        Ok(opened) => {
            NodeStorage::new(opened, config).abandon();
            return Ok(false);
        }
    }
    // Files left by the crash usually prevent creating a new replica in this directory. If creation
    // does succeed, the new replica must be empty.
    if let Ok(created) = recovery::create(config, &FatalSignal::new()) {
        let node = NodeStorage::new(created, config);
        let fresh = node.store.meta().applied.is_none() && node.wal.state().vote.is_none();
        node.abandon();
        ensure(fresh, || "the new replica inherited old data".into())?;
    }
    Ok(true)
}

/// Crashes at every file operation while a corrupt state machine is quarantined and rebuilt. The
/// next startup must resume the rebuild, and not mistake it for repeated corruption, which would
/// keep the node from starting.
#[test]
fn crash_during_rebuild_is_not_a_second_corruption() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.expect("a runtime");
    let hour = Duration::from_hours(1);
    runtime.block_on(async {
        let reference = ReferenceRun::make().await;
        let root = scratch();
        let disk = SimulatedDisk::new(root.path());
        let mut run = HistoryRunner::new(&reference, config(&disk, root.path(), hour));
        run.run_all(&history(0)).await;
        run.node
            .take()
            .expect("the workload completed")
            .close()
            .await
            .expect("the storage is closed");
        let image = disk.image();
        let checker = CrashChecker {
            reference: &reference,
            acknowledged: &run.acknowledged,
            requested: &run.requested,
        };
        let damaged = |root: &Path| {
            let disk = image.after(Unsynced::Kept, Unsynced::Kept, root);
            disk.overwrite_sled(|bytes| bytes.iter_mut().step_by(97).for_each(|b| *b ^= 0x40));
            disk
        };
        let mut crash = 0;
        loop {
            let root = scratch();
            let disk = damaged(root.path());
            disk.files.crash_at(crash);
            let stopped = checker.check(&config(&disk, root.path(), hour)).await;
            if !disk.files.has_crashed() {
                assert!(stopped.expect("the state is rebuilt").quarantined.is_some());
                break;
            }
            let crash_image = disk.image();
            for (own_files, sled_files) in crash_outcomes(crash) {
                let root = scratch();
                let disk = crash_image.after(own_files, sled_files, root.path());
                let second_attempt = checker.check(&config(&disk, root.path(), hour)).await;
                second_attempt.unwrap_or_else(|reason| {
                    panic!("crash at {crash}, {own_files:?}, {sled_files:?}: {reason}")
                });
            }
            crash += 1;
        }
        println!("FIGURE crash points of a rebuild = {crash}");
        assert!(crash > 20, "{crash}");
    });
}

/// Crashes at every file operation while a replica is created from existing records. Each crash
/// must leave a complete replica or none.
#[test]
fn seeding_a_replica_is_atomic_across_crashes() {
    let records: BTreeMap<Vec<u8>, Vec<u8>> =
        (0..600_u32).map(|n| ([&[5], &n.to_be_bytes()[..]].concat(), vec![7; 300])).collect();
    let changes = [(vec![6], Some(vec![8]))].into();
    let hour = Duration::from_hours(1);
    let at = (9, 1_000);
    let mut expected = None;
    let mut crash = 0;
    let mut complete = 0;
    loop {
        let root = scratch();
        let disk = SimulatedDisk::new(root.path());
        if expected.is_some() {
            disk.files.crash_at(crash);
        }
        let seeded = crate::seed_replica(&config(&disk, root.path(), hour), at, &records, &changes);
        if expected.is_none() {
            // The first run is not interrupted. Its result is the expected one.
            expected = Some(seeded.expect("the replica is seeded"));
            continue;
        }
        if !disk.files.has_crashed() {
            assert_eq!(seeded.ok(), expected);
            break;
        }
        assert!(seeded.is_err(), "seeding succeeded despite a crash at {crash}");
        let image = disk.image();
        for (own_files, sled_files) in crash_outcomes(crash) {
            let root = scratch();
            let disk = image.after(own_files, sled_files, root.path());
            let config = config(&disk, root.path(), hour);
            match recovery::open(&config, &FatalSignal::new(), &recovery::no_peers) {
                Err(OpenError::Absent(_)) => {}
                Err(error) => panic!("crash at {crash}, {own_files:?}, {sled_files:?}: {error}"),
                Ok(opened) => {
                    let node = NodeStorage::new(opened, &config);
                    let state_meta = node.store.meta();
                    assert_eq!(state_meta.index(), at.1);
                    assert_eq!(
                        Some(state_meta.digest.to_hex()),
                        expected.as_ref().map(|r| r.digest.clone())
                    );
                    node.abandon();
                    complete += 1;
                }
            }
        }
        crash += 1;
    }
    println!("FIGURE crash points of a seeding = {crash}");
    assert!(crash > 20 && complete > 0, "{crash}, {complete}");
}

#[test]
fn a_crash_at_every_file_operation_loses_nothing_acknowledged() {
    let histories = size("SWEEP_HISTORIES", 2);
    let stride = size("SWEEP_STRIDE", 8);
    let only = std::env::var("SWEEP_SEED").is_ok().then(|| size("SWEEP_SEED", 0));
    let runtime =
        || tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    let reference = runtime().block_on(ReferenceRun::make());
    let mut points = Vec::new();
    for seed in only.map_or(0..histories, |seed| seed..seed + 1) {
        let root = scratch();
        let disk = SimulatedDisk::new(root.path());
        let config = config(&disk, root.path(), Duration::from_hours(1));
        let mut run = HistoryRunner::new(&reference, config);
        runtime().block_on(run.run_all(&history(seed)));
        assert_eq!(run.acknowledged, run.requested, "history {seed} runs to its end");
        let operations = disk.files.operations();
        points.extend(
            (seed % stride..operations)
                .step_by(usize::try_from(stride).expect("the stride fits in usize"))
                .map(|at| (seed, at)),
        );
    }
    if std::env::var("SWEEP_CRASH").is_ok() {
        points = vec![(only.unwrap_or(0), size("SWEEP_CRASH", 0))];
    }
    let next = AtomicUsize::new(0);
    let worker = || {
        let runtime = runtime();
        let mut stats = CrashStats::default();
        loop {
            let number = next.fetch_add(1, Ordering::Relaxed);
            let Some((seed, crash)) = points.get(number) else { return stats };
            if number.is_multiple_of(500) {
                println!("{number} of {}", points.len());
            }
            stats.add(runtime.block_on(crash_at(&reference, *seed, *crash)));
        }
    };
    let mut stats = CrashStats::default();
    std::thread::scope(|scope| {
        let workers: Vec<_> = (0..2).map(|_| scope.spawn(worker)).collect();
        for worker in workers {
            stats.add(worker.join().expect("no panic"));
        }
    });
    for (step, count) in &stats.crashes {
        println!("{step:>20}: stopped at {count} operations");
    }
    for (path, count) in &stats.paths {
        println!("{path:>20}: {count} starts");
    }
    let crashes: u64 = stats.crashes.values().sum();
    println!("FIGURE crash points = {crashes}");
    println!("FIGURE starts after a crash = {}", stats.starts);
    println!("FIGURE starts that found no replica yet = {}", stats.absent);
    println!("FIGURE starts on torn files of sled's = {}", stats.torn);
    println!("FIGURE states rebuilt = {}", stats.quarantined);
    println!("FIGURE torn tails trimmed = {}", stats.trimmed);
    println!("FIGURE data losses or failed starts = {}", stats.failures.len());
    assert!(stats.failures.is_empty(), "{}", stats.failures.join("\n"));
    let planned = points.len() as u64;
    assert!(crashes * 10 >= planned * 9, "{crashes} of {planned}");
    assert!(
        only.is_some() || (stats.torn > 0 && stats.absent > 0),
        "no crash left torn files, or none interrupted creation"
    );
}

/// Runs the sweep in a child process, because the disk layout comes from the environment.
#[test]
fn a_crash_with_a_separate_audit_disk_loses_nothing_acknowledged() {
    let sweep = "tests::sweeps::crash::a_crash_at_every_file_operation_loses_nothing_acknowledged";
    let mut child = std::process::Command::new(std::env::current_exe().expect("the test binary"));
    let output = child.args(["--exact", sweep]).env("SWEEP_DISKS", "2").output().expect("it runs");
    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && printed.contains("ok. 1 passed"), "{printed}");
}

/// How the crash test detects a deliberately skipped fsync.
#[derive(Clone, Copy, Debug, PartialEq)]
enum SkippedSyncEffect {
    /// Skipping the fsync loses acknowledged data, or makes the replica fail to start.
    Loss,
    /// Skipping the fsync forces a rebuild of the state after the crash, but loses no data.
    Rebuild,
}

/// The fsyncs to skip, one at a time, to show that the crash test would catch a missing fsync in
/// the code.
const SKIPPED_SYNCS: [(SkippedSync, SkippedSyncEffect); 10] = [
    // Skip syncing the log before entries are acknowledged.
    (SkippedSync::FileData("log/"), SkippedSyncEffect::Loss),
    // Skip syncing the tail marker, which holds the vote and the log's durable position.
    (SkippedSync::FileData("log/tail"), SkippedSyncEffect::Loss),
    // Skip syncing the write-ahead log's directory after a segment file is renamed.
    (SkippedSync::Directory("log"), SkippedSyncEffect::Loss),
    // Skip syncing a snapshot's contents or directory entry before the log is purged.
    (SkippedSync::FileData("snapshots/"), SkippedSyncEffect::Loss),
    (SkippedSync::Directory("snapshots"), SkippedSyncEffect::Loss),
    // Skip syncing the audit files before the applied index becomes durable.
    (SkippedSync::FileData("audit/"), SkippedSyncEffect::Loss),
    (SkippedSync::Directory("audit"), SkippedSyncEffect::Loss),
    // Skip syncing the `CURRENT` file, which names the active sled database, or its directory.
    // Losing it only forces a rebuild from a snapshot and the log.
    (SkippedSync::FileData("state/"), SkippedSyncEffect::Rebuild),
    (SkippedSync::Directory("state"), SkippedSyncEffect::Rebuild),
    // Skip syncing sled's files when the state is flushed.
    (SkippedSync::SledDirs, SkippedSyncEffect::Rebuild),
];

#[test]
fn skipped_sync_is_detected() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.expect("a runtime");
    let reference = runtime.block_on(ReferenceRun::make());
    for (skipped, expected) in SKIPPED_SYNCS {
        let mut points = 0;
        let mut actual = None;
        'search: for seed in 0..8 {
            for crash in (seed..).step_by(11) {
                let root = scratch();
                let disk = SimulatedDisk::skipping(root.path(), skipped);
                let crashed = crash_on(&reference, (&disk, root.path()), seed, crash);
                let stats = runtime.block_on(crashed);
                if stats.crashes.is_empty() {
                    break;
                }
                points += 1;
                if let Some(failure) = stats.failures.into_iter().next() {
                    actual = Some((SkippedSyncEffect::Loss, failure));
                    break 'search;
                }
                if expected == SkippedSyncEffect::Rebuild && stats.quarantined > 0 {
                    actual = Some((SkippedSyncEffect::Rebuild, String::new()));
                    break 'search;
                }
            }
        }
        println!("FIGURE {skipped:?} left out = {actual:?} at crash {points}");
        assert_eq!(actual.map(|(actual, _)| actual), Some(expected), "{skipped:?}");
    }
}
