//! Corrupts the files of a stopped node, and records how the node reacts.

use std::path::Path;
use std::time::Duration;
use std::{fs, io};

use tokio::task::block_in_place;
use tokio::time::sleep;

use super::network::NetworkFault;
use super::{Injection, RESTART_TIMEOUT};
use crate::checks::corruption::CorruptionRecord;
use crate::program::copy_directory;
use crate::proxy::Link;
use crate::random::Random;
use crate::run::RunError;
use crate::run::node::ManagedNode;
use crate::run::poller::Poller;
use crate::scenario::fault::{Damage, DataFiles};

const OVERWRITTEN_BYTES: usize = 4096;
const BIT_FLIPS: usize = 16;
/// How long a node works after its files were copied, so that the copy is out of date.
const ROLLBACK_AGE: Duration = Duration::from_secs(1);
/// How long a corrupted node serves as leader before its reaction is recorded.
const LEADER_TIME: Duration = Duration::from_secs(1);
/// A node logs this after it has finished, or given up, comparing its data with its peers.
const REPLICA_STARTED: &str = "the Raft replica has started";
/// Log messages that show that a node noticed damage, and what to report for each.
const REPAIRS: [(&str, &str); 5] = [
    ("path: FromPeer", "rebuilt its state from a peer's snapshot"),
    ("path: FromSnapshot", "rebuilt its state from a snapshot"),
    ("path: FromLog", "rebuilt its state from its Raft log"),
    ("no longer fenced", "was fenced, and caught up with its peers"),
    ("damaged", "logged the damage"),
];

impl Injection<'_> {
    pub(super) async fn corrupt(
        &mut self,
        damage: Damage,
        files: DataFiles,
        start_isolated: bool,
    ) -> Result<(), RunError> {
        let run = self.run;
        let index = self.targets[0];
        let node = &run.cluster.nodes[index];
        self.kill_targets().await?;
        let damaged_files = self.damage_files(node, damage, files).await?;
        self.hold().await;
        if damaged_files == 0 {
            self.start_targets().await?;
            return Err(RunError::Unsupported(format!("{} has no such files yet", node.name)));
        }

        let offset = node.log_len();
        if start_isolated {
            let _cut = NetworkFault::start(run, self.scheduled.seed, self.target_links(Link::CUT));
            run.cluster.start_node(index)?;
            let poller = Poller::new(RESTART_TIMEOUT);
            while node.is_running() && !node.log_since(offset)?.contains(REPLICA_STARTED) {
                poller.retry(format!("{} does not start", node.name)).await?;
            }
        }
        self.start_targets().await?;
        // Only the leader answers from its own data, so clients see undetected damage only then.
        let promotion = run.cluster.make_leader(index).await;
        sleep(LEADER_TIME).await;

        let log = node.log_since(offset)?;
        let has_stopped = !node.is_running();
        // A crash is not a detection, so a node that stops must have given a reason.
        let reaction = if has_stopped && log.contains("the server stops") {
            Some(format!("detected the damage and refused to run: {}", node.last_log_line()))
        } else {
            REPAIRS.iter().find(|(text, _)| log.contains(text)).map(|(_, it)| (*it).to_owned())
        };
        run.observations().corruptions.push(CorruptionRecord {
            fault: self.title(),
            at: self.record.started,
            detected: reaction.is_some(),
            must_be_detected: self.scheduled.fault.expect.detected,
        });
        let reaction = reaction.as_deref().unwrap_or("reported no damage");
        self.observe(format!("{} {reaction}", node.name));
        if has_stopped {
            run.erase_disk(index).await?;
            run.rejoin(index, &[]).await?;
        }
        promotion
    }

    /// Damages the files of the stopped node, and returns how many files or folders it changed.
    async fn damage_files(
        &mut self,
        node: &ManagedNode,
        damage: Damage,
        files: DataFiles,
    ) -> Result<usize, RunError> {
        let replica = node.data_dir.join("replica");
        let copy = node.config.with_file_name("older");
        if damage == Damage::Rollback {
            block_in_place(|| copy_directory(&replica, &copy))?;
            self.start_targets().await?;
            sleep(ROLLBACK_AGE).await;
            self.kill_targets().await?;
        }
        block_in_place(|| {
            let mut changed = 0;
            for name in files.folders() {
                let folder = replica.join(name);
                changed += match damage {
                    Damage::BitFlips | Damage::Overwrite | Damage::Truncate => {
                        damage_folder(&folder, damage, &mut self.random)?
                    }
                    Damage::Delete | Damage::Rollback => fs::remove_dir_all(&folder).map(|()| 1)?,
                };
                if damage == Damage::Rollback {
                    copy_directory(&copy.join(name), &folder)?;
                }
            }
            let _ = fs::remove_dir_all(copy);
            Ok(changed)
        })
    }
}

/// Damages the data files below `folder`, and returns their number. Small metadata files are left
/// intact, because a node would reject those before it ever read the damaged data.
fn damage_folder(folder: &Path, damage: Damage, random: &mut Random) -> io::Result<usize> {
    let mut changed = 0;
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.is_dir() {
            changed += damage_folder(&path, damage, random)?;
        } else if !["CURRENT", "conf", "tail"].iter().any(|name| path.ends_with(name)) {
            let mut bytes = fs::read(&path)?;
            if damage_bytes(&mut bytes, damage, random) {
                fs::write(&path, bytes)?;
                fs::File::open(&path)?.sync_all()?;
                changed += 1;
            }
        }
    }
    Ok(changed)
}

/// Damages the used part of a file, which excludes trailing zeros. Returns whether there is one.
fn damage_bytes(bytes: &mut Vec<u8>, damage: Damage, random: &mut Random) -> bool {
    const ZEROS: [u8; 256] = [0; 256];
    let mut used = &bytes[..];
    while let Some(rest) = used.strip_suffix(&ZEROS).or_else(|| used.strip_suffix(&[0])) {
        used = rest;
    }
    let used = used.len();
    if used == 0 {
        return false;
    }
    if damage == Damage::Truncate {
        bytes.truncate(random.index(used));
    } else if damage == Damage::Overwrite {
        let len = used.min(OVERWRITTEN_BYTES);
        bytes[..len].copy_from_slice(&random.bytes(len));
    } else {
        for _ in 0..BIT_FLIPS {
            bytes[random.index(used)] ^= 1 << random.index(8);
        }
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damage_hits_the_used_part_of_a_preallocated_file() {
        let original = [vec![7; 1000], vec![0; 100_000]].concat();
        for seed in 0..50 {
            for damage in [Damage::BitFlips, Damage::Overwrite, Damage::Truncate] {
                let mut bytes = original.clone();
                assert!(damage_bytes(&mut bytes, damage, &mut Random::new(seed)));
                assert!(!bytes.starts_with(&original[..1000]), "{damage:?}, seed {seed}");
                assert!(!damage_bytes(&mut vec![0; 300], damage, &mut Random::new(seed)));
            }
        }
    }
}
