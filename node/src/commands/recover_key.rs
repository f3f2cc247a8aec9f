//! `key recover`: finds the newest backed-up state that has a key's lost versions intact, and sends
//! them to the cluster.

mod extract;

use std::path::Path;
use std::process::ExitCode;

use backup_store::{BackupName, LoadedBackup, Selection};
use cli::{CliError, GlobalOptions, Recover};
use crypto::backup::Identities;
use model::view;
use model_types::{ClusterId, Time};
use trust::KeyRecoveryRequest;
use wire::KeyRecovery;

use self::extract::{Extraction, Extractor};
use super::backup_source;
use super::shared::text;
use crate::logging::print_stderr;

pub(crate) async fn run(options: Recover, global: &GlobalOptions) -> ExitCode {
    let recovered = async {
        let mut recovery = options.begin(global).await?;
        if !recovery.is_prepared() {
            let kit = cli::kit::combine(&options.kit_shares)?;
            let request = tokio::task::block_in_place(|| find(&options, &recovery.lost, &kit));
            recovery.prepare(request.map_err(CliError::local)?)?;
        }
        recovery.finish(global).await
    };
    recovered.await.map_or_else(|failure| failure.report(), |()| ExitCode::SUCCESS)
}

fn find(
    options: &Recover,
    lost: &KeyRecovery,
    kit: &crypto::kit::KitPrivateKey,
) -> Result<KeyRecoveryRequest, String> {
    let identities = backup_source::identities(&options.identity)?;
    let scratch = options.scratch.clone().unwrap_or_else(std::env::temp_dir);
    let mut search = Search {
        options,
        lost,
        identities,
        scratch: &scratch,
        extractor: Extractor::new(lost, kit, &scratch, options.version.is_some())?,
        causes: Vec::new(),
    };
    search.run()?.ok_or_else(|| {
        format!(
            "{} has no state from which {} can be recovered:\n  {}",
            options.from.display(),
            lost.name,
            search.causes.join("\n  ")
        )
    })
}

struct Search<'a> {
    options: &'a Recover,
    lost: &'a KeyRecovery,
    identities: Identities,
    scratch: &'a Path,
    extractor: Extractor<'a>,
    /// Why the states so far were of no use.
    causes: Vec<String>,
}

impl Search<'_> {
    fn run(&mut self) -> Result<Option<KeyRecoveryRequest>, String> {
        let Recover { from, cluster, until, .. } = self.options;
        let until = until.map(|until| Time(until.0));
        if backup_source::is_file(from).map_err(text)? {
            return self.try_state(*cluster, until).map(|(request, _)| request);
        }
        let known = self.lost.cluster_ids.iter().filter_map(|id| ClusterId::parse(id));
        let known: Vec<_> = known.collect();
        if until.is_some() || cluster.is_some() {
            self.note_newest(known.iter().chain(cluster))?;
        }
        for cluster in cluster.map_or(known, |chosen| vec![chosen]) {
            let request = match until {
                Some(_) => self.try_state(Some(cluster), until)?.0,
                None => self.search_cluster(cluster)?,
            };
            if request.is_some() {
                return Ok(request);
            }
        }
        Ok(None)
    }

    /// Reads the revocations of the last state before the loss, whichever state the material is from.
    fn note_newest<'c>(
        &mut self,
        clusters: impl Iterator<Item = &'c ClusterId>,
    ) -> Result<(), String> {
        for cluster in clusters {
            if let Some(backup) = self.load(Some(*cluster), self.before_loss())
                && self.extractor.note_restrictions(&backup)?
            {
                self.causes.clear();
                return Ok(());
            }
        }
        if self.lost.needs_revocations && !self.options.accept_incomplete {
            let causes = self.causes.join("\n  ");
            return Err(format!(
                "the last state with the CA's revocations cannot be read:\n  {causes}"
            ));
        }
        Ok(())
    }

    /// Goes back through a cluster's states, from the last one before the loss.
    fn search_cluster(&mut self, cluster: ClusterId) -> Result<Option<KeyRecoveryRequest>, String> {
        let start = self.before_loss();
        let mut backup = self.load(Some(cluster), start);
        // A cluster on another branch may have had the key for longer.
        if backup.is_none() && start.is_some() {
            backup = self.load(Some(cluster), None);
        }
        while let Some(state) = backup {
            let (request, earlier) = self.examine(&state)?;
            drop(state);
            if request.is_some() {
                return Ok(request);
            }
            backup = earlier.and_then(|until| self.load(Some(cluster), Some(until)));
        }
        Ok(None)
    }

    fn try_state(
        &mut self,
        cluster: Option<ClusterId>,
        until: Option<Time>,
    ) -> Result<(Option<KeyRecoveryRequest>, Option<Time>), String> {
        self.load(cluster, until).map_or(Ok((None, None)), |backup| self.examine(&backup))
    }

    /// Returns the request, or else the time of the next earlier state that is worth reading.
    fn examine(
        &mut self,
        backup: &LoadedBackup,
    ) -> Result<(Option<KeyRecoveryRequest>, Option<Time>), String> {
        let state =
            format!("the state of {} at {}", backup.cluster.id, wire::Time(backup.complete_at.0));
        match self.extractor.extract(backup)? {
            Extraction::Found(request) => {
                print_stderr(format_args!("taking {} from {state}", self.lost.name));
                Ok((Some(request), None))
            }
            Extraction::Absent(cause) => {
                self.note_cause(format!("{state}: {cause}"));
                Ok((None, None))
            }
            Extraction::Unusable(cause) => {
                print_stderr(format_args!("skipping {state}: {cause}"));
                self.note_cause(format!("{state}: {cause}"));
                Ok((None, earlier_time(backup)?.max(self.extractor.before_erasure(backup)?)))
            }
        }
    }

    fn load(&mut self, cluster: Option<ClusterId>, until: Option<Time>) -> Option<LoadedBackup> {
        // Any intact copy of the material will do, but a missing increment may hold a revocation.
        let accepts_incomplete = self.options.accept_incomplete || !self.lost.needs_revocations;
        let selection = Selection { until, cluster, live_cluster: None, accepts_incomplete };
        backup_source::read_selected(&self.options.from, &self.identities, selection, self.scratch)
            .map_err(|failure| self.note_cause(failure.to_string()))
            .ok()
    }

    fn note_cause(&mut self, cause: String) {
        if !self.causes.contains(&cause) {
            self.causes.push(cause);
        }
    }

    /// The last time at which the cluster had one of the lost versions, if that is known.
    fn before_loss(&self) -> Option<Time> {
        let erasures = self.lost.versions.iter().map(|version| version.erased_at);
        let last = erasures.collect::<Option<Vec<_>>>()?.into_iter().max()?;
        Some(Time(last.0.saturating_sub(1)))
    }
}

/// Returns the time of the next earlier state that may have other copies of the keys: the one before a
/// KEK rotation, the chain's full backup alone, or the end of the previous chain.
fn earlier_time(backup: &LoadedBackup) -> Result<Option<Time>, String> {
    let chain = backup.chain.as_ref().filter(|chain| chain.increments > 0);
    let base = chain.and_then(|chain| BackupName::parse(&chain.full_backup)).map(|name| name.at);
    let previous = backup.complete_at.0.checked_sub(1).map(Time);
    let rotations = view::epochs(&backup.records).map_err(text)?;
    let rotations = rotations.iter().map(|epoch| Time(epoch.made_at.0.saturating_sub(1)));
    let step = base.filter(|base| *base < backup.complete_at).or(previous);
    Ok(rotations.filter(|at| *at < backup.complete_at).chain(step).max())
}
