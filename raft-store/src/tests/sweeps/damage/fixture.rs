//! A cluster of three with one stopped member, whose files are damaged before it starts again.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use model::Records;
use model_types::NodeId;
use tokio::time::Instant;
use wal::fault::Random;

use super::super::{scratch, size};
use super::case::{CATCH_UP_TIMEOUT, CorruptionCase, CorruptionKind, Verdict, kind};
use super::leaves;
use crate::tests::commands::{CLUSTER, begin_audit, create_key, switch_format};
use crate::tests::test_cluster::{
    TestCluster, copy, fenced_by, test_deadline, wait_until, with_timeout,
};
use crate::{OpenError, RecoveryReport, Replica, Role};

const PAGE: usize = 4096;

/// The node whose files are damaged.
const VICTIM: u64 = 3;

/// The vote and the entries in a replica's log.
pub(super) struct LogContents {
    /// The term of the last vote.
    vote: u64,
    /// The log entries, by index.
    entries: BTreeMap<u64, wal::Entry>,
    last: u64,
}

impl LogContents {
    /// Reads the vote and entries from a copy of the log, because opening a log modifies it.
    /// Returns `None` if the log fails to open.
    pub(super) fn read(dir: &Path, scratch: &Path) -> Option<Self> {
        let _ = fs::remove_dir_all(scratch);
        if !dir.join("log").exists() {
            return None;
        }
        copy(&dir.join("log"), scratch);
        let identity = wal::LogOwner { cluster: CLUSTER.0, node: VICTIM };
        let options = wal::Options { segment_bytes: SEGMENT, ..wal::Options::new(identity) };
        let (log, actual) = wal::Log::open(scratch, options).ok()?;
        let vote: Option<crate::types::Vote> = actual
            .vote
            .map(|vote| crate::storage::raft_format::decode(&vote).expect("the vote decodes"));
        let first = actual.purged.map_or(0, |purged| purged.index + 1);
        let last = actual.last.map_or(0, |(last, _)| last);
        let entries = log.read(first..=last).expect("the log was verified when it was opened");
        log.close().expect("the log closes");
        let entries = entries.into_iter().map(|entry| (entry.index, entry)).collect();
        Some(Self { vote: vote.map_or(0, |vote| vote.leader_id().term), entries, last })
    }
}

pub(super) fn files(dir: &Path) -> Vec<PathBuf> {
    let mut actual = Vec::new();
    let mut open = vec![dir.to_path_buf()];
    while let Some(at) = open.pop() {
        for entry in fs::read_dir(at).expect("read succeeds").flatten() {
            if entry.path().is_dir() {
                open.push(entry.path());
            } else {
                actual.push(
                    entry
                        .path()
                        .strip_prefix(dir)
                        .expect("the path is under the directory")
                        .to_path_buf(),
                );
            }
        }
    }
    actual.sort();
    actual
}

/// Creates at least `keys` keys, and continues until the Raft log is purged past `purged`, so that
/// its segment files get recycled.
pub(super) async fn write(leader: &Replica, next: &mut u64, keys: u64, purged: u64) {
    let end = *next + keys;
    while *next < end || leader.status().purged_index <= purged {
        let batch = (*next..*next + 20).map(|number| {
            let leader = leader.clone();
            tokio::spawn(async move { leader.propose(create_key(number), test_deadline()).await })
        });
        for proposal in batch.collect::<Vec<_>>() {
            proposal.await.expect("no panic").expect("the proposal commits");
        }
        *next += 20;
    }
}

pub(super) fn caught_up(replica: &Replica, leader: &Replica) -> bool {
    replica.status().applied_index >= leader.status().applied_index
}

pub(super) const SEGMENT: u64 = 64 << 10;

/// A cluster whose third member is stopped, with a current and an older copy of that member's
/// files.
pub(super) struct CorruptionFixture {
    pub(super) cluster: TestCluster,
    leader: Replica,
    intact: PathBuf,
    stale_copy: PathBuf,
    promised: LogContents,
}

impl CorruptionFixture {
    pub(super) async fn new() -> Self {
        let mut cluster = TestCluster::in_dir(scratch(), 3);
        cluster.adjust = |config| {
            config.segment_bytes = SEGMENT;
            config.snapshot_log_bytes = 48 << 10;
            // Only the indexes and the checks on each read may protect the member.
            config.startup_check_bytes = 0;
            config.first_scrub_pause = Duration::MAX;
            // Use long election timeouts, because several test clusters share the machine.
            config.election_min = Duration::from_secs(2);
            config.election_max = Duration::from_secs(4);
        };
        let replicas = cluster.form().await;
        for command in [switch_format(model::AUDIT_FORMAT), begin_audit(8)] {
            replicas[0].propose(command, test_deadline()).await.expect("the proposal commits");
        }
        let mut next = 1;
        let keys = size("SWEEP_KEYS", 300);
        write(&replicas[0], &mut next, keys, 0).await;
        wait_until("the node catches up", || caught_up(&replicas[2], &replicas[0])).await;
        drop(replicas);
        with_timeout(20, cluster.stop(VICTIM)).await;
        let stale_copy = cluster.dir(VICTIM).with_extension("older");
        copy(&cluster.dir(VICTIM), &stale_copy);
        let victim = cluster.open(VICTIM).await.expect("the node restarts").0;

        // Make the saved copy of the member's directory stale: cast new votes, build new snapshots,
        // and purge the log past the copy's state.
        let first = cluster.replica(1);
        let second = cluster.replica(2);
        first.transfer_leader(NodeId(2), test_deadline()).await.expect("leadership is transferred");
        wait_until("node 2 is leader", || second.status().role == Role::Leader).await;
        second
            .transfer_leader(NodeId(1), test_deadline())
            .await
            .expect("leadership is transferred back");
        wait_until("node 1 is leader", || first.status().role == Role::Leader).await;
        let purged = first.status().applied_index;
        write(&first, &mut next, keys / 2, purged).await;
        wait_until("the node catches up", || caught_up(&victim, &first)).await;
        wait_until("the node purges its log", || victim.status().purged_index > purged).await;
        // Snapshots contain no audit leaves, so a member that caught up by snapshot lacks some.
        // Copy them from the leader, so that its files are complete before the test corrupts them.
        leaves::verify_and_repair(&victim.audit(), &first.audit()).expect("nothing is damaged yet");
        victim.audit().write_sidecar(0, leaves::SIDECAR).expect("write succeeds");
        drop(victim);
        with_timeout(20, cluster.stop(VICTIM)).await;
        let intact = cluster.dir(VICTIM).with_extension("whole");
        fs::rename(cluster.dir(VICTIM), &intact).expect("rename succeeds");
        add_leftover_files(&intact, &stale_copy);
        let promised = LogContents::read(&intact, &intact.with_extension("scratch"))
            .expect("the data is intact");
        Self { cluster, leader: first, intact, stale_copy, promised }
    }

    /// Lists every kind of corruption for every page of every file, except those that would change
    /// nothing.
    pub(super) fn cases(&self) -> Vec<CorruptionCase> {
        let mut cases = Vec::new();
        let mut random = Random(1);
        for path in files(&self.intact) {
            let kind = kind(&path);
            let case = |damage, at| CorruptionCase { kind, damage, path: path.clone(), at };
            let bytes = fs::read(self.intact.join(&path)).expect("read succeeds");
            for start in (0..bytes.len()).step_by(PAGE) {
                let page = &bytes[start..bytes.len().min(start + PAGE)];
                let offset_in_page =
                    usize::try_from(random.below(page.len() as u64)).expect("a page");
                cases.push(case(CorruptionKind::BitFlip, start + offset_in_page));
                if page.iter().any(|byte| *byte != 0) {
                    cases.push(case(CorruptionKind::ZeroedPage, start));
                }
                cases.push(case(CorruptionKind::Truncation, start));
            }
            if (1..PAGE).contains(&bytes.len()) {
                // Small files have only one page, so flip bits in many of their bytes.
                cases.extend(
                    (0..bytes.len()).step_by(7).map(|at| case(CorruptionKind::BitFlip, at)),
                );
                cases.push(case(CorruptionKind::Truncation, bytes.len() - 1));
            }
            cases.push(case(CorruptionKind::Deletion, 0));
            if fs::read(self.stale_copy.join(&path)).is_ok_and(|stale_copy| stale_copy != bytes) {
                cases.push(case(CorruptionKind::OlderCopy, 0));
            }
        }
        for (kind, path) in [
            ("the log", "log"),
            ("the state", "state"),
            ("the snapshots", "snapshots"),
            ("the audit files", "audit"),
        ] {
            let path = PathBuf::from(path);
            cases.push(CorruptionCase {
                kind,
                damage: CorruptionKind::Deletion,
                path: path.clone(),
                at: 0,
            });
            cases.push(CorruptionCase { kind, damage: CorruptionKind::OlderCopy, path, at: 0 });
        }
        let path = PathBuf::new();
        cases.push(CorruptionCase {
            kind: "the whole disk",
            damage: CorruptionKind::OlderCopy,
            path,
            at: 0,
        });
        cases
    }

    /// Restores the stopped member's data directory from the intact copy, then corrupts it as
    /// `case` describes.
    pub(super) fn damage(&self, case: &CorruptionCase) {
        self.restore();
        let dir = self.cluster.dir(VICTIM);
        let path = dir.join(&case.path);
        let stale_copy = self.stale_copy.join(&case.path);
        let change = |change: &dyn Fn(&mut Vec<u8>)| {
            let mut bytes = fs::read(&path).expect("read succeeds");
            change(&mut bytes);
            fs::write(&path, bytes).expect("write succeeds");
        };
        match case.damage {
            CorruptionKind::BitFlip => change(&|bytes| bytes[case.at] ^= 1 << (case.at % 8)),
            CorruptionKind::ZeroedPage => change(&|bytes| {
                let end = bytes.len().min(case.at + PAGE);
                bytes[case.at..end].fill(0);
            }),
            CorruptionKind::Truncation => change(&|bytes| bytes.truncate(case.at)),
            CorruptionKind::Deletion if path.is_dir() => {
                fs::remove_dir_all(&path).expect("removal succeeds");
            }
            CorruptionKind::Deletion => fs::remove_file(&path).expect("removal succeeds"),
            CorruptionKind::OlderCopy if path.is_dir() => {
                fs::remove_dir_all(&path).expect("removal succeeds");
                copy(&stale_copy, &path);
            }
            CorruptionKind::OlderCopy => drop(fs::copy(&stale_copy, &path).expect("copy succeeds")),
        }
    }

    pub(super) fn restore(&self) {
        let dir = self.cluster.dir(VICTIM);
        let _ = fs::remove_dir_all(&dir);
        copy(&self.intact, &dir);
    }

    /// Returns a failure verdict if the corrupted log opens but has lost or changed a vote or an
    /// entry.
    pub(super) fn log_verdict(&self) -> Option<Verdict> {
        let dir = self.cluster.dir(VICTIM);
        let actual = LogContents::read(&dir, &dir.with_extension("scratch"))?;
        if actual.vote < self.promised.vote || actual.last < self.promised.last {
            return Some(Verdict::LostPromise);
        }
        let other = |entry: &wal::Entry| {
            self.promised.entries.get(&entry.index).is_some_and(|expected| expected != entry)
        };
        let wrong = actual.entries.values().find(|entry| other(entry));
        wrong.map(|entry| Verdict::Wrong(format!("entry {} has changed", entry.index)))
    }

    pub(super) async fn run_case(&mut self, case: &CorruptionCase) -> Verdict {
        self.damage(case);
        self.start().await
    }

    /// Starts the member. If it finds damage in use and stops, restarts it as a supervisor would.
    pub(super) async fn start(&mut self) -> Verdict {
        let marker = self.cluster.dir(VICTIM).join("state/VERIFY");
        let verdict = self.start_once().await;
        if !matches!(verdict, Verdict::Rejected(_)) || !marker.exists() {
            return verdict;
        }
        let verdict = self.start_once().await;
        let Verdict::Repaired(how) = verdict else {
            return Verdict::Wrong(format!("damage found in use was not repaired: {verdict:?}"));
        };
        Verdict::Repaired(format!("found in use, then {how}"))
    }

    async fn start_once(&mut self) -> Verdict {
        let log_verdict = self.log_verdict();
        let (victim, report) = match self.cluster.open(VICTIM).await {
            Ok(opened) => opened,
            Err(error) => return Verdict::Rejected(error_variant(&error)),
        };
        let verdict = match log_verdict {
            Some(Verdict::LostPromise) if report.doubted_by.is_some() => {
                self.check_resync(&victim, &report).await
            }
            Some(failure) => failure,
            None => self.check_rejoin(&victim, &report).await,
        };
        drop(victim);
        self.cluster.kill(VICTIM);
        verdict
    }

    /// Waits until a member that was barred from voting for having lost data may vote again. Checks
    /// that it has recovered its lost term and log entries by then.
    async fn check_resync(&self, victim: &Replica, report: &RecoveryReport) -> Verdict {
        wait_until("the fence is lifted", || fenced_by(victim).is_none()).await;
        let status = victim.status();
        if status.term < self.promised.vote
            || status.last_log_index.max(status.applied_index) < self.promised.last
        {
            return Verdict::LostPromise;
        }
        let verdict = self.check_rejoin(victim, report).await;
        if verdict == Verdict::Intact {
            Verdict::Repaired("resynced after fencing".into())
        } else {
            verdict
        }
    }

    pub(super) async fn check_rejoin(&self, victim: &Replica, report: &RecoveryReport) -> Verdict {
        let deadline = Instant::now() + CATCH_UP_TIMEOUT;
        let agreed = tokio::select! {
            agreed = self.compare_with_leader(victim, deadline) => agreed,
            reason = victim.fatal() => return Verdict::Rejected(format!("stopped: {reason}")),
        };
        let is_quarantined = |file: &str| {
            let quarantine = self.cluster.dir(VICTIM).join("quarantine");
            fs::read_dir(quarantine)
                .into_iter()
                .flatten()
                .flatten()
                .any(|entry| entry.file_name().to_string_lossy().ends_with(file))
        };
        let had_holes = match agreed
            .as_ref()
            .map(|_| leaves::verify_and_repair(&victim.audit(), &self.leader.audit()))
        {
            Some(Err(reason)) => return Verdict::Wrong(reason),
            repaired => repaired == Some(Ok(true)),
        };
        match agreed {
            None => Verdict::Hung,
            Some(Some(reason)) => Verdict::Wrong(format!("{reason}, after {report:?}")),
            Some(None) if report.quarantined.is_some() => {
                Verdict::Repaired(format!("state {:?}", report.path))
            }
            Some(None) if is_quarantined(".snapshot") => {
                Verdict::Repaired("snapshot quarantined".into())
            }
            Some(None) if report.trimmed_log_bytes > 0 => Verdict::Repaired("log trimmed".into()),
            Some(None) if had_holes => Verdict::Repaired("leaves fetched".into()),
            Some(None) => Verdict::Intact,
        }
    }

    /// Compares the member's records with the leader's at the same log index, and describes any
    /// difference. The outer `None` means that the member did not catch up in time.
    pub(super) async fn compare_with_leader(
        &self,
        victim: &Replica,
        deadline: Instant,
    ) -> Option<Option<String>> {
        while Instant::now() < deadline {
            let victim_digest = victim.status().state_digest;
            let leader_digest = self.leader.status().state_digest;
            if victim_digest.index == leader_digest.index {
                let expected = records(&self.leader).expect("read succeeds");
                // Lookups use the Bloom filters, which scans do not.
                let is_wrong = |(name, value): &&model::Record| {
                    victim
                        .read(|view| view.get(name))
                        .is_ok_and(|actual| actual.as_ref() != Some(value))
                };
                if let Some((name, _)) = expected.iter().find(is_wrong) {
                    return Some(Some(format!("record {name:?} is missing or differs")));
                }
                let Ok(actual) = records(victim) else {
                    // The member must now stop, which the caller waits for.
                    tokio::time::sleep(CATCH_UP_TIMEOUT).await;
                    return None;
                };
                return Some(if victim_digest != leader_digest {
                    Some(format!("{victim_digest:?} is not {leader_digest:?}"))
                } else if actual != expected {
                    let other = actual
                        .iter()
                        .zip(&expected)
                        .position(|(actual, expected)| actual != expected);
                    let count = actual.len();
                    let of = expected.len();
                    Some(format!("{count} of {of} records, first difference at {other:?}"))
                } else {
                    None
                });
            }
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
        None
    }
}

/// Adds the files that an interrupted startup and an earlier quarantine leave behind, so that they
/// are corrupted too.
pub(super) fn add_leftover_files(intact: &Path, stale_copy: &Path) {
    for dir in [intact, stale_copy] {
        fs::write(dir.join("state/OPENING"), "1\n").expect("write succeeds");
        let quarantine = dir.join("quarantine");
        let state = quarantine.join("state-1000-gen-000001");
        fs::create_dir_all(&state).expect("a directory");
        fs::write(state.join("db"), [7; 100]).expect("write succeeds");
    }
    fs::write(intact.join("snapshots/aside-0.tmp"), [7; 100]).expect("write succeeds");
}

pub(super) fn records(replica: &Replica) -> Result<Vec<model::Record>, model::StateReadError> {
    replica.read(|view| view.scan(&[], None, usize::MAX))
}

pub(super) fn error_variant(error: &OpenError) -> String {
    let text = format!("{error:?}");
    text.split(|c: char| !c.is_alphanumeric()).next().unwrap_or_default().to_owned()
}
