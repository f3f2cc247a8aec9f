//! Keeps an empty cluster from taking a lost one's place. Applications would encrypt under new keys,
//! which the restore of the lost cluster would then lose.
//!
//! A bucket outlasts the nodes, so backups there stop an automatic bootstrap. Backups in a folder
//! cause only a warning. `bootstrap.restore_only` covers the backups that a node cannot see.

use std::io;
use std::time::Duration;

use backup_store::{BackupName, ChainName, Destination, Entry};
use cluster_service::{WarningKind, Warnings};
use futures_util::FutureExt;
use model::{Records, view};
use model_types::{LongWait, Span, Time};
use raft_store::Replica;
use tokio::sync::watch;

use crate::config::{BackupDestination, Config};

/// How often a waiting node lists its bucket.
const BUCKET_INTERVAL: Duration = Duration::from_secs(3);
/// How often a member checks whether it must warn.
const WARNING_INTERVAL: LongWait = LongWait::from_secs(15);
/// The name of a backup has its time in whole seconds.
const NAME_PRECISION: Span = Span(1000);
const RESTORE_ONLY: &str = "`bootstrap.restore_only` is set, so no empty cluster is created. Run \
                            `strongroom restore` on one node";

/// Publishes why this node objects to a new cluster, if it does, until all receivers are dropped.
pub(super) fn watch_objection(config: &Config) -> watch::Receiver<Option<String>> {
    let unchecked = guarded_bucket(config).map(|bucket| format!("{bucket} was not listed yet"));
    let (sender, receiver) = watch::channel(configured_objection(config).or(unchecked));
    let mut config = config.clone();
    let task = async move {
        while !sender.is_closed() {
            let reason = match guarded_bucket(&config) {
                Some(bucket) => objection(&bucket.to_string(), backup_times(bucket).await),
                None => configured_objection(&config),
            };
            sender.send_replace(reason);
            tokio::time::sleep(BUCKET_INTERVAL).await;
            config = reread(config);
        }
    };
    tokio::spawn(task.boxed());
    receiver
}

fn configured_objection(config: &Config) -> Option<String> {
    config.bootstrap.as_ref()?.restore_only.then(|| RESTORE_ONLY.to_owned())
}

/// Returns the bucket whose contents decide whether a cluster may be created.
fn guarded_bucket(config: &Config) -> Option<Destination> {
    let bootstrap = config.bootstrap.as_ref()?;
    let is_decided = bootstrap.new_cluster || bootstrap.restore_only;
    let destination = &config.backup.as_ref()?.destination;
    let is_bucket = matches!(destination, BackupDestination::Bucket(_));
    (is_bucket && !is_decided).then(|| destination.clone().open())
}

fn objection(bucket: &str, backups: io::Result<Vec<Time>>) -> Option<String> {
    const WAIVER: &str = "set `bootstrap.new_cluster = true` on every node";
    match backups {
        Ok(times) => times.into_iter().max().map(|newest| {
            format!(
                "{bucket} holds backups, the newest full one from {}, so no empty cluster is \
                 created in their cluster's place. Run `strongroom restore` on one node. To start \
                 without their keys, use another prefix, or {WAIVER}",
                wire::Time(newest.0)
            )
        }),
        Err(error) => Some(format!(
            "cannot tell whether {bucket} holds the backups of a lost cluster: {error}. Correct \
             [backup.s3] or its credentials, or {WAIVER}"
        )),
    }
}

/// Keeps a member's warning about `bootstrap.new_cluster` up to date.
pub(super) async fn keep_warning(mut config: Config, replica: Replica, warnings: Warnings) {
    loop {
        let created_at = replica.read(|view| created_empty_at(view));
        let warning = warning(&config, created_at).await;
        warnings.report(WarningKind::NewCluster, warning.map_or(Ok(()), Err));
        tokio::time::sleep(WARNING_INTERVAL.duration()).await;
        config = reread(config);
    }
}

async fn warning(config: &Config, created_at: Option<Time>) -> Option<String> {
    let is_waived = config.bootstrap.as_ref()?.new_cluster;
    match &config.backup.as_ref()?.destination {
        BackupDestination::Bucket(_) => is_waived.then(|| {
            "the cluster exists, so remove this setting. Otherwise an empty cluster takes its place \
             if every node loses its data"
                .to_owned()
        }),
        BackupDestination::Folder(_) if is_waived => None,
        BackupDestination::Folder(path) => {
            let created_at = created_at?;
            // An unreadable folder has its own warning.
            let times = backup_times(Destination::folder(path.clone())).await.ok()?;
            let newest = newest_before(&times, created_at)?;
            Some(format!(
                "this cluster was created empty, but {} holds backups of an earlier cluster, the \
                 newest full one from {}. If that cluster was lost, stop using this one and run \
                 `strongroom restore` on empty nodes. Otherwise move those backups away",
                path.display(),
                wire::Time(newest.0)
            ))
        }
    }
}

/// Returns when the nodes created this cluster, or `None` if an operator created or restored it.
fn created_empty_at(records: &dyn Records) -> Option<Time> {
    view::bootstrap_record(records).ok()??;
    let is_original = view::successions(records).ok()?.is_empty();
    let first_member = view::members(records).ok()?.into_iter().min_by_key(|member| member.node)?;
    is_original.then_some(first_member.joined_at)
}

fn newest_before(times: &[Time], created_at: Time) -> Option<Time> {
    times.iter().copied().filter(|at| at.plus(NAME_PRECISION) <= created_at).max()
}

/// Lists the times of the full backups, including those of which only increments are left. It reads
/// no file, because nodes need no permission for that.
async fn backup_times(destination: Destination) -> io::Result<Vec<Time>> {
    let entries = tokio::task::spawn_blocking(move || destination.list("", None)).await??;
    let name = |entry: &Entry| {
        BackupName::parse(entry.name()).or_else(|| Some(ChainName::parse(entry.name())?.base))
    };
    Ok(entries.iter().filter_map(name).map(|name| name.at).collect())
}

/// Lets an operator change `new_cluster` and `restore_only` without a restart. Ignores a file that is
/// invalid or half written.
fn reread(mut config: Config) -> Config {
    if let Ok(Config { bootstrap: Some(bootstrap), .. }) = Config::read(&config.file) {
        config.bootstrap = Some(bootstrap);
    }
    config
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_bucket_that_is_known_to_be_empty_allows_a_new_cluster() {
        assert_eq!(objection("s3://b/p", Ok(Vec::new())), None);
        let full = objection("s3://b/p", Ok(vec![Time(86_400_000), Time(0)])).unwrap();
        assert!(
            full.starts_with("s3://b/p holds backups") && full.contains("1970-01-02"),
            "{full}"
        );
        let unknown = objection("s3://b/p", Err(io::Error::other("access denied"))).unwrap();
        assert!(
            unknown.starts_with("cannot tell") && unknown.contains("access denied"),
            "{unknown}"
        );
    }

    #[test]
    fn a_backup_from_the_first_second_of_a_cluster_is_its_own() {
        let created_at = Time(5_900);
        assert_eq!(newest_before(&[Time(5_000), Time(6_000)], created_at), None);
        let times = [Time(3_000), Time(4_000), Time(5_000)];
        assert_eq!(newest_before(&times, created_at), Some(Time(4_000)));
    }
}
