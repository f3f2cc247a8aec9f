//! `strongroom recover`: builds a new cluster from one node's data after the other nodes are
//! permanently lost.
//!
//! The command cannot prove that they are lost. It aborts if any former voter responds, and
//! requires the operator to name each one as gone.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use backup_store::newest_stored_index;
use cluster_service::{Roster, SlotIdentity};
use hsm::{NodeKeys, Slot};
use model::{KekEpoch, SuccessionCause, view};
use model_types::NodeId;
use raft_store::SurvivingReplica;
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};
use transport::Peers;
use trust::MemberStatement;

use super::shared::{CONFIG, run_offline, text};
use super::succession::{
    OldCredentials, Predecessor, Signers, Startup, StorageOptions, SuccessorOptions, import_keks,
    needed_epochs, plan_successor, seed_replica,
};
use super::sysexits::{CommandError, Sysexits};
use crate::config::Config;
use crate::data_dir::{DataDir, LocalMembership};
use crate::logging::print_stderr;
use crate::slot;

/// How long to wait for each former voter to respond.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);
const LISTING_TIMEOUT: Duration = Duration::from_secs(10);

const DIVERGED_WARNING: &str = "this node's state differs from that of the old cluster's majority, \
    so it may have wrong keys or permissions. Recover another node or restore a backup if you can";

#[derive(clap::Args, Debug)]
pub(crate) struct Recover {
    /// The configuration file of the surviving node; its server must be stopped
    #[arg(long, value_name = "F", env = CONFIG)]
    config: PathBuf,
    #[command(flatten)]
    signers: Signers,
    /// The names of all other voters, to confirm that they are gone and will never be started again
    #[arg(long = "i-know-that-these-nodes-are-gone", value_name = "NAMES", value_delimiter = ',')]
    gone: Vec<String>,
    /// The reason for the recovery, which the new cluster records
    #[arg(long, default_value = "")]
    reason: String,
    #[command(flatten)]
    sysexits: Sysexits,
    /// Delete all tokens, sessions, machine secrets and issuers, and create a new bootstrap token
    #[arg(long)]
    drop_tokens: bool,
}

pub(crate) fn run(recover: Recover) -> ExitCode {
    let file = recover.config.clone();
    run_offline(&file, recover.sysexits, |config| recover_cluster(config, recover))
}

async fn recover_cluster(config: Config, recover: Recover) -> Result<(), CommandError> {
    let dir = DataDir::lock(&config.data_dir)?;
    let local = dir.read(&config.name)?.ok_or_else(|| {
        let dir = config.data_dir.display();
        format!(
            "{dir} belongs to no cluster: there is nothing to recover. See `strongroom restore`"
        )
    })?;
    let storage = StorageOptions::from_config(&config);
    let replica = storage.replica_config(&dir, &local);
    let load_survivor = async |slot: &Slot, keys: &NodeKeys| {
        let opened = tokio::task::spawn_blocking(move || SurvivingReplica::open(&replica)).await;
        let survivor = opened.map_err(text)??;
        print_stderr(format_args!(
            "this node's log ends at {} and is known to be committed up to {}. Its last change was made \
             at {}. Any changes acknowledged after its end are lost",
            survivor.last_index(),
            survivor.committed_index(),
            wire::Time(view::now(&survivor).map_err(text)?.0)
        ));
        let mut warnings = Vec::from_iter(newer_backup_warning(&config, &survivor).await?);
        if survivor.is_diverged() {
            warnings.push(DIVERGED_WARNING.to_owned());
        }
        for warning in &warnings {
            print_stderr(format_args!("warning: {warning}"));
        }
        check_voters_are_gone(&survivor, &local, (slot, keys), &recover.gone).await?;
        let member = recover.signers.sign_first_member(
            &recover.signers.read_keys()?,
            &config,
            keys,
            &survivor,
        )?;
        let own_share =
            |epoch: &KekEpoch| Ok(Vec::from_iter(epoch.shares.get(&local.node).cloned()));
        let shares = import_keks(slot, &needed_epochs(&survivor)?, own_share).await?;
        Ok::<_, CommandError>((survivor, member, shares, warnings))
    };
    let (_, (survivor, member, shares, warnings)) = slot::with(&config, load_survivor).await?;
    let options = SuccessorOptions {
        coverage: None,
        member,
        reason: recover.reason,
        credentials: if recover.drop_tokens { OldCredentials::Drop } else { OldCredentials::Keep },
        tombstones: None,
        audit_from: 0,
        audit_details: Vec::new(),
    };
    let report = tokio::task::spawn_blocking(move || {
        let predecessor = Predecessor {
            records: &survivor,
            cause: SuccessionCause::Recovered,
            term: survivor.last_term(),
            index: survivor.last_index(),
            last_term: survivor.term(),
        };
        let mut successor = plan_successor(&storage, &predecessor, options, shares)?;
        successor.warnings.extend(warnings);
        dir.back_up_node_file(&local).map_err(text)?;
        let report = {
            let (files, all) = survivor.audit().map_err(text)?;
            let mut leaves =
                files.segments(all).flat_map(|it| files.batches(it).rev().map_while(Result::ok));
            seed_replica(&dir, &storage, successor, &survivor, Some(&mut leaves))?
        };
        survivor.close();
        let saved_path = dir.retire_replica(&local).map_err(text)?;
        print_stderr(format_args!("this node's previous data is kept in {}", saved_path.display()));
        Ok::<_, String>(report)
    });
    let report = report.await.map_err(text)??;
    report.print_notes(Startup::Manual);
    Ok(report.print_json()?)
}

/// Returns a warning if the continuous backup may have changes that this node lacks, which a
/// recovery would lose.
async fn newer_backup_warning(
    config: &Config,
    survivor: &SurvivingReplica,
) -> Result<Option<String>, String> {
    let cluster = view::cluster(survivor).map_err(text)?;
    let head = view::backup_progress(survivor).map_err(text)?.and_then(|progress| progress.head);
    let stored = head.map(|head| head.index);
    let Some((backup, cluster)) = config.backup.clone().zip(cluster) else {
        return Ok(stored.map(|_| {
            "the cluster has a continuous backup, which may be newer than this node. This node has \
             no [backup] section, so check it with `strongroom backup verify`"
                .to_owned()
        }));
    };
    let destination = backup.destination.open();
    let name = destination.to_string();
    let (sender, receiver) = tokio::sync::oneshot::channel();
    // The runtime would wait for a blocking task, and the destination may hang after a disaster.
    let list = move || sender.send(newest_stored_index(&destination, cluster.id));
    std::thread::Builder::new().name("list-backups".into()).spawn(list).map_err(text)?;
    let listed = timeout(LISTING_TIMEOUT, receiver).await.ok().and_then(Result::ok);
    let listed = listed.unwrap_or_else(|| Err(std::io::ErrorKind::TimedOut.into()));
    Ok(compare_with_backup(&name, listed, stored, survivor.last_index()))
}

/// `listed` is the newest index in the destination `name`. `stored` is the newest index that this
/// node knows to be in the cluster's backup.
fn compare_with_backup(
    name: &str,
    listed: std::io::Result<Option<u64>>,
    stored: Option<u64>,
    last_index: u64,
) -> Option<String> {
    match listed {
        Ok(Some(index)) if index > last_index => Some(format!(
            "the backup in {name} goes up to {index}, so it may have keys and revocations that this \
             node lacks. To keep them, use `strongroom restore` instead"
        )),
        Ok(listed) if listed < stored => Some(format!(
            "the cluster's newest backup is not in {name}, and may be newer than this node"
        )),
        Ok(_) => None,
        Err(error) => Some(format!(
            "cannot check whether the backup in {name} is newer than this node: {error}"
        )),
    }
}

/// A voter of the old cluster, other than this node.
struct Voter {
    node: NodeId,
    name: String,
    address: String,
    identity: Vec<u8>,
}

enum ProbeResult {
    /// The voter responded and authenticated with its identity key.
    Authenticated,
    /// Something accepts connections at the voter's address, but did not authenticate as that
    /// voter.
    Unidentified,
    Unreachable,
}

/// Fails if any other voter responds, or is missing from the operator's `gone` list.
async fn check_voters_are_gone(
    survivor: &SurvivingReplica,
    local: &LocalMembership,
    (slot, keys): (&Slot, &NodeKeys),
    gone: &[String],
) -> Result<(), String> {
    let voter_sets = survivor.voters();
    let others = other_voters(survivor, local.node)?;
    if others.is_empty() {
        return Err(
            "this node is the only voter, so it is a quorum: start it instead of recovering".into(),
        );
    }
    let roster = Arc::new(Roster::new(local.node, local.pinned.clone(), Vec::new()));
    let identity = SlotIdentity::new(slot.clone(), keys.identity_spki.clone());
    let peers =
        Peers::new(Arc::new(identity), roster, transport::Options::default()).map_err(text)?;
    let mut reachable = BTreeSet::new();
    for voter in &others {
        match probe(&peers, voter).await {
            ProbeResult::Authenticated => drop(reachable.insert(voter.node)),
            ProbeResult::Unidentified => print_stderr(format_args!(
                "something at {} accepts connections but did not authenticate as {}: check it \
                 before you continue",
                voter.address, voter.name
            )),
            ProbeResult::Unreachable => {}
        }
    }
    let is_up = |node: &NodeId| *node == local.node || reachable.contains(node);
    let quorum = voter_sets
        .iter()
        .all(|half| half.iter().filter(|node| is_up(node)).count() > half.len() / 2);
    let names = |predicate: &dyn Fn(&Voter) -> bool| {
        let names: Vec<_> =
            others.iter().filter(|v| predicate(v)).map(|v| v.name.as_str()).collect();
        names.join(",")
    };
    let responding = names(&|voter| reachable.contains(&voter.node));
    if quorum {
        return Err(format!(
            "{responding} responded: with this node that is a quorum. Start this node instead"
        ));
    }
    if !responding.is_empty() {
        return Err(format!(
            "{responding} responded and must be stopped first. Recover only one surviving node, \
             preferably the one with the longest log; then empty the others and join them to it"
        ));
    }
    if let Some(unknown) = gone.iter().find(|name| others.iter().all(|v| v.name != **name)) {
        return Err(format!(
            "{unknown} is not one of this cluster's other voters: {}",
            names(&|_| true)
        ));
    }
    let unnamed = names(&|voter| !gone.contains(&voter.name));
    if unnamed.is_empty() {
        return Ok(());
    }
    Err(format!(
        "{unnamed} did not respond, but may still be running. A node that comes back would \
         continue the old cluster, and the two clusters would diverge permanently. If you are \
         sure that they will not come back, add --i-know-that-these-nodes-are-gone {}",
        names(&|_| true)
    ))
}

fn other_voters(survivor: &SurvivingReplica, me: NodeId) -> Result<Vec<Voter>, String> {
    let voters: BTreeSet<NodeId> = survivor.voters().into_iter().flatten().collect();
    let members = view::members(survivor).map_err(text)?;
    let mut others = Vec::new();
    for node in voters.into_iter().filter(|node| *node != me) {
        let member = members.iter().find(|member| member.node == node);
        let statement =
            member.and_then(|member| trust::decode::<MemberStatement>(&member.statement).ok());
        others.push(Voter {
            node,
            name: member.map_or_else(|| node.to_string(), |member| member.name.clone()),
            address: member.map_or_default(|member| member.peer_address.clone()),
            identity: statement.map_or_default(|statement| statement.identity),
        });
    }
    Ok(others)
}

async fn probe(peers: &Peers, voter: &Voter) -> ProbeResult {
    match peers.connect_for_join(&voter.address, Instant::now() + PROBE_TIMEOUT).await {
        Ok(server) if server.server_spki == voter.identity => ProbeResult::Authenticated,
        Ok(_) => ProbeResult::Unidentified,
        Err(_) => match timeout(PROBE_TIMEOUT, TcpStream::connect(&voter.address)).await {
            Ok(Ok(_)) => ProbeResult::Unidentified,
            Ok(Err(_)) | Err(_) => ProbeResult::Unreachable,
        },
    }
}

#[test]
fn only_a_destination_that_is_current_and_not_ahead_gives_no_warning() {
    let warns = |listed, stored| compare_with_backup("b", Ok(listed), stored, 10).is_some();
    assert!(!warns(Some(9), Some(8)) && !warns(Some(10), Some(10)) && !warns(None, None));
    assert!(warns(Some(11), Some(8)) && warns(Some(7), Some(8)) && warns(None, Some(8)));
    assert!(compare_with_backup("b", Err(std::io::ErrorKind::TimedOut.into()), None, 10).is_some());
}
