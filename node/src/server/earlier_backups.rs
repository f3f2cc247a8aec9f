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
use model_types::{Lineage, LongWait};
use raft_store::Replica;
use tokio::sync::watch;

use crate::config::{BackupDestination, Config};

/// How often a waiting node lists its bucket.
const BUCKET_INTERVAL: Duration = Duration::from_secs(3);
/// How often a member checks whether it must warn.
const WARNING_INTERVAL: LongWait = LongWait::from_secs(15);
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
                Some(bucket) => objection(&bucket.to_string(), backup_names(bucket).await),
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

fn objection(bucket: &str, backups: io::Result<Vec<BackupName>>) -> Option<String> {
    const WAIVER: &str = "set `bootstrap.new_cluster = true` on every node";
    match backups {
        Ok(names) => names.iter().max_by_key(|name| name.index).map(|newest| {
            format!(
                "{bucket} holds backups, such as {newest}, so no empty cluster is created in their \
                 cluster's place. Run `strongroom restore` on one node. To start without their \
                 keys, use another prefix, or {WAIVER}"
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
        let lineage = replica.read(|view| lineage_if_created_empty(view));
        let warning = warning(&config, lineage).await;
        warnings.report(WarningKind::NewCluster, warning.map_or(Ok(()), Err));
        tokio::time::sleep(WARNING_INTERVAL.duration()).await;
        config = reread(config);
    }
}

async fn warning(config: &Config, lineage: Option<Lineage>) -> Option<String> {
    let is_waived = config.bootstrap.as_ref()?.new_cluster;
    match &config.backup.as_ref()?.destination {
        BackupDestination::Bucket(_) => is_waived.then(|| {
            "the cluster exists, so remove this setting. Otherwise an empty cluster takes its place \
             if every node loses its data"
                .to_owned()
        }),
        BackupDestination::Folder(_) if is_waived => None,
        BackupDestination::Folder(path) => {
            let lineage = lineage?;
            // An unreadable folder has its own warning.
            let names = backup_names(Destination::folder(path.clone())).await.ok()?;
            let newest = newest_foreign(&names, lineage)?;
            Some(format!(
                "this cluster was created empty, but {} holds backups of an earlier cluster or of \
                 another deployment, such as {newest}. If that cluster was lost, stop using this one \
                 and run `strongroom restore` on empty nodes. Otherwise move those backups away",
                path.display()
            ))
        }
    }
}

/// Returns the lineage if the nodes created this cluster, and `None` if an operator created or
/// restored it.
fn lineage_if_created_empty(records: &dyn Records) -> Option<Lineage> {
    view::bootstrap_record(records).ok()??;
    let is_original = view::successions(records).ok()?.is_empty();
    is_original.then_some(view::cluster(records).ok()??.lineage)
}

/// The time in a name may come from a wrong clock, so only the lineage tells whose backup it is.
fn newest_foreign(names: &[BackupName], lineage: Lineage) -> Option<&BackupName> {
    names.iter().filter(|name| !name.is_of(lineage)).max_by_key(|name| name.index)
}

/// Lists the full backups, including those of which only increments are left. It reads no file,
/// because nodes need no permission for that.
async fn backup_names(destination: Destination) -> io::Result<Vec<BackupName>> {
    let entries = tokio::task::spawn_blocking(move || destination.list("", None)).await??;
    let name = |entry: &Entry| {
        BackupName::parse(entry.name()).or_else(|| Some(ChainName::parse(entry.name())?.base))
    };
    Ok(entries.iter().filter_map(name).collect())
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
    use model_types::Time;

    use super::*;

    fn name(lineage: u8, day: u64, index: u64) -> BackupName {
        BackupName::new(Lineage([lineage; 16]), Time(day * 86_400_000), index)
    }

    #[test]
    fn only_a_bucket_that_is_known_to_be_empty_allows_a_new_cluster() {
        assert_eq!(objection("s3://b/p", Ok(Vec::new())), None);
        let full = objection("s3://b/p", Ok(vec![name(1, 1, 9), name(1, 365, 5)])).unwrap();
        assert!(full.starts_with("s3://b/p holds backups") && full.contains("19700102"), "{full}");
        let unknown = objection("s3://b/p", Err(io::Error::other("access denied"))).unwrap();
        assert!(
            unknown.starts_with("cannot tell") && unknown.contains("access denied"),
            "{unknown}"
        );
    }

    #[test]
    fn the_time_in_a_name_does_not_decide_whose_backup_it_is() {
        let own = Lineage([1; 16]);
        assert_eq!(newest_foreign(&[name(1, 0, 5)], own), None);
        let names = [name(1, 0, 5), name(2, 99_000, 3)];
        assert_eq!(newest_foreign(&names, own), Some(&names[1]));
    }
}
