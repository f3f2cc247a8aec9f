//! Runs the steps in a seeded simulation with wrong clocks, writes that hang, fail or arrive late,
//! files that vanish, lost mounts, restarts and leader changes. It checks that
//!
//! - key material that counts as backed up can be restored,
//! - backups resume once the faults end, even if one of three nodes stays broken, and
//! - the numbers of files and requests stay bounded.
//!
//! `BACKUP_SEED=N` runs one seed, and prints each fault and action.

mod store;
mod world;

use std::ops::Range;
use std::time::Duration;

use backup_store::messages::DestinationState;
use model_types::{ClusterId, Lineage, NodeId, Time};
use wal::fault::Random;

use self::store::Store;
use self::world::{Fault, MINUTE, SECOND, World};
use super::{BackupState, MemberConfig};

const YEAR: i64 = 365 * 24 * 3_600_000;
const FAULTS: [Fault; 6] = [
    Fault::Fails,
    Fault::DeniesWrites,
    Fault::Hangs,
    Fault::HangsOnFullBackups,
    Fault::LosesResponses,
    Fault::Slow,
];
/// A loss can go unnoticed for ten minutes, and a new chain can then wait for as long again.
const RECOVERY_TIME_MAX: u64 = 22 * MINUTE;

pub(super) fn initial_state() -> BackupState {
    BackupState {
        cluster: ClusterId([1; 16]),
        lineage: Lineage([2; 16]),
        index: 1,
        time: Time(1_800_000_000_000),
        progress: None,
        chain: None,
        is_chain_starting: false,
        audit_size: 0,
        backup_before_use: false,
        has_pending_material: false,
        last_unguarded_material: 0,
        newest_backup_index: 0,
        requested_index: 0,
        failed_drill: None,
    }
}

#[test]
fn backups_survive_the_faults_of_100_seeds() {
    run_seeds(0..100);
}

#[test]
fn backups_survive_the_faults_of_10000_seeds() {
    run_seeds(100..10_100);
}

fn run_seeds(seeds: Range<u64>) {
    if let Ok(seed) = std::env::var("BACKUP_SEED") {
        return simulate(seed.parse().unwrap(), true);
    }
    let failed: Vec<_> =
        seeds.filter(|seed| panics::contain(|| simulate(*seed, false)).is_err()).take(5).collect();
    let command = "BACKUP_SEED=N cargo xtask test faults_of_100_seeds";
    assert!(failed.is_empty(), "the seeds {failed:?} failed. Repeat one with `{command}`");
}

fn simulate(seed: u64, is_traced: bool) {
    let mut random = Random(seed);
    let config = MemberConfig {
        node: NodeId(0),
        node_name: String::new(),
        interval: Duration::from_secs(
            [40, 40, 90, 6 * 3_600][usize::from(seed.to_le_bytes()[0] % 4)],
        ),
        is_continuous: true,
        is_folder: random.below(2) == 0,
        destination: "backups".into(),
        recipients: [0; 32],
    };
    let size = if random.below(4) == 0 { 1 } else { 3 };
    let is_shared = !config.is_folder || random.below(4) > 0;
    let mut world = World::new(random, &config, size, is_shared);
    world.is_traced = is_traced;
    world.run_for(5 * SECOND);
    world.state.backup_before_use = is_shared && world.random.below(2) == 0;

    let fault_count = 1 + world.random.below(12);
    for _ in 0..fault_count {
        inject_fault(&mut world);
        work(&mut world);
    }
    if !config.is_folder && world.random.below(4) == 0 {
        check_backoff(&mut world);
    }
    let broken = end_faults(&mut world);
    await_recovery(&mut world);
    let scheduled = world.now / u64::try_from(config.interval.as_millis()).unwrap() + 1;
    let backups = (world.backups_at.len() + world.late_backups_at.len()) as u64;
    assert!(backups <= scheduled + 3 * fault_count + 6, "{backups} full backups");
    check_steady_state(&mut world, &config, broken);
}

/// Makes some changes, for up to half a minute.
fn work(world: &mut World) {
    for _ in 0..world.random.below(6) {
        let pause = [20, 400, 10 * SECOND][world.pick(3)];
        let pause = world.random.below(pause);
        world.run_for(pause);
        let is_material = world.random.below(2) == 0;
        world.change(is_material);
        if world.leader.is_none() && world.random.below(2) == 0 {
            world.elect();
        }
    }
}

fn inject_fault(world: &mut World) {
    let size = world.nodes.len();
    let one = world.pick(size);
    let affected = if world.random.below(3) == 0 { 0..size } else { one..one + 1 };
    let kind = world.random.below(12);
    if world.is_traced {
        println!("{:>7} fault {kind} on {affected:?}, the leader is {:?}", world.now, world.leader);
    }
    match kind {
        0..=2 => {
            let fault = FAULTS[world.pick(FAULTS.len())];
            world.nodes[affected].iter_mut().for_each(|node| node.fault = Some(fault));
        }
        3 => {
            for number in affected {
                world.start(number);
                world.nodes[number].fault = None;
                world.nodes[number].mounted = world.nodes[number].home;
            }
        }
        4 => world.stop(one),
        5 => {
            for number in affected {
                world.stop(number);
                world.start(number);
            }
        }
        6 => world.elect(),
        7 => {
            world.nodes[one].name_offset = Some([YEAR, -YEAR][world.pick(2)]);
            request_backup(world, false);
        }
        8 => world.clock_offset = [YEAR, 0, -YEAR][world.pick(3)],
        9 if world.nodes[one].config.is_folder => {
            // Only a node that has seen backups in its folder can tell that it is unmounted.
            let host_disk = size + world.pick(size);
            for node in &mut world.nodes[affected] {
                if world.destinations.contains_key(&node.config.node) {
                    node.mounted = host_disk;
                }
            }
        }
        _ => lose_files(world, one),
    }
}

fn lose_files(world: &mut World, number: usize) {
    let Some(head) = world.state.chain.as_ref().map(|chain| chain.head) else { return };
    let kind = world.random.below(5);
    let store = &mut world.stores[world.nodes[number].home];
    let increments = store.chains.entry(head.base_index).or_default();
    match kind {
        0 => increments.retain(|name| name.index < head.index),
        1 => {
            increments.pop_first();
            world.gap_at = Some(world.now);
        }
        2 => drop(store.backups.remove(&head.base_index)),
        3 => store.backups.values_mut().for_each(|(_, bytes)| *bytes = 1),
        _ => *store = Store::default(),
    }
    store.chains.retain(|_, increments| !increments.is_empty());
    world.lost_at = Some(world.now);
}

/// Does what `backup now` does.
fn request_backup(world: &mut World, is_new_folder: bool) {
    if world.leader.is_some() {
        world.commit();
        world.state.requested_index = world.state.index;
        world.destinations.retain(|_, _| !is_new_folder);
    }
}

/// Checks that a lasting outage of a bucket causes few requests.
fn check_backoff(world: &mut World) {
    end_faults(world);
    let fault = FAULTS[world.pick(2)];
    world.nodes.iter_mut().for_each(|node| node.fault = Some(fault));
    world.change(true);
    world.run_for(2 * MINUTE);
    let before = world.requests;
    world.run_for(MINUTE);
    let requests = world.requests - before;
    // Each node retries about twice a minute, and so does a due backup, which also lists the bucket.
    assert!(requests <= 24, "{requests} requests in the third minute of an outage");
}

/// Repairs everything, except that one of three nodes may stay broken. Returns that node.
fn end_faults(world: &mut World) -> Option<usize> {
    let size = world.nodes.len();
    let one = world.pick(size);
    let has_fault = FAULTS[..4].iter().any(|fault| world.nodes[one].fault == Some(*fault));
    let broken = (size > 1 && has_fault).then_some(one);
    world.clock_offset = 0;
    for number in 0..size {
        world.start(number);
        let node = &mut world.nodes[number];
        node.fault.take_if(|_| broken != Some(number));
        node.mounted = node.home;
        node.name_offset = None;
    }
    if world.leader.is_none() {
        world.elect();
    }
    if world.is_traced {
        println!("{:>7} the faults end, except on {broken:?}", world.now);
    }
    broken
}

/// Waits until every change is reported as backed up and can be restored, and no node that works
/// reports a failure.
fn await_recovery(world: &mut World) {
    let deadline = world.now + RECOVERY_TIME_MAX;
    // Let the requests that still hang time out, and the nodes list their folders again.
    world.run_for(25 * SECOND);
    world.change(true);
    while let Some(problem) = problem(world) {
        assert!(world.now < deadline, "the backups do not resume: {problem}");
        let is_emptied =
            |member: &super::MemberStatus| member.destination == DestinationState::Emptied;
        if world.statuses().iter().any(is_emptied) {
            assert!(world.lost_at.is_some(), "an intact folder needs no operator");
            request_backup(world, true);
        }
        world.run_for(5 * SECOND);
    }
}

fn problem(world: &mut World) -> Option<String> {
    let statuses = world.statuses();
    let Some((progress, chain)) = world.state.progress.as_ref().zip(world.state.chain.as_ref())
    else {
        return Some("there is no chain".into());
    };
    let mut working = statuses.iter().zip(&world.nodes).filter(|(_, node)| node.fault.is_none());
    let failing = working.find(|(status, _)| {
        status.destination != DestinationState::Working || status.chain.failure.is_some()
    });
    let writer = &world.nodes[usize::try_from(chain.head.writer.0).unwrap()];
    if let Some((status, _)) = failing {
        Some(format!("{status:?}"))
    } else if progress.behind_since.is_some() || world.state.has_pending_material {
        Some(format!("{progress:?}"))
    } else if statuses.iter().any(|status| status.backup.running) {
        Some("a full backup is running".into())
    } else {
        let is_intact = world.stores[writer.home].check(&chain.head).is_some();
        (!is_intact || world.restorable_index() < progress.last_change)
            .then(|| "the reported state cannot be restored".into())
    }
}

/// Checks that the schedule holds, that bursts share increments, and that an idle cluster is quiet.
fn check_steady_state(world: &mut World, config: &MemberConfig, broken: Option<usize>) {
    let interval = u64::try_from(config.interval.as_millis()).unwrap();
    let (increments, backups) = (world.increments, world.backups_at.len());
    for _ in 0..20 {
        world.change(false);
        world.run_for(20);
    }
    world.run_for(SECOND);
    let written = world.increments - increments;
    let started = (world.backups_at.len() - backups) as u64;
    // A broken node may not know it yet, and so take the chain over.
    if broken.is_none() {
        assert!(written <= 4 + 3 * started, "20 changes in 400 ms need {written} increments");
        assert!(world.unsaved.is_empty(), "changes wait for more than a second");
    }

    let (requests, start) = (world.requests, world.now);
    world.run_for((2 * interval).min(2 * MINUTE) + 20 * SECOND);
    let backups = world.backups_at.iter().filter(|at| **at > start).count() as u64;
    let due = (world.now - start) / interval;
    let has_late_backup = world.late_backups_at.last() > Some(&start);
    assert!(backups >= due.min(1) || has_late_backup, "no full backup in {due} intervals");
    assert!(backups <= due + 2, "{backups} full backups in {due} intervals");
    let requests = world.requests - requests;
    if !config.is_folder && broken.is_none() {
        assert!(requests <= 5 + 12 * backups, "{requests} requests in an idle cluster");
    }
    await_recovery(world);
    if let Some(broken) = broken.filter(|_| config.is_folder) {
        let node = &world.nodes[broken];
        let is_reported = node.member.monitor.problem(&node.config).is_some();
        assert!(is_reported || !matches!(node.fault, Some(Fault::Fails | Fault::Hangs)));
    }
}
