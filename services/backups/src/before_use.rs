//! Makes an unset `backup_before_use` act as on while the voters share a destination.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use model::{BackupBeforeUse, FORMAT_8, Member, RecordBackupSharing, view};
use model_types::NodeId;
use pipeline::Error;
use tokio::time::{Instant, sleep, timeout};

use crate::recorder::COMMIT_TIMEOUT;
use crate::schedule::ScheduledBackups;

const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Each lookup is a request to the destination, so those that change nothing become rarer.
const LOOKUP_INTERVAL_MAX: Duration = Duration::from_mins(1);
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);
/// A network share may show a new file late, so a voter must lack the destination for this long.
const GRACE_PERIOD: Duration = Duration::from_secs(3);

/// What a voter says about the current chain.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
enum Sharing {
    SeesChain,
    /// Its destination lacks the chain, or cannot be listed.
    LacksChain,
    /// It has no `[backup]` section, or writes no increments.
    NoDestination,
    /// It did not respond, or was not asked because it is known to have the destination.
    Unknown,
}

#[derive(Debug)]
struct Voter {
    node: NodeId,
    name: String,
    sharing: Sharing,
}

/// The inputs from the replicated state. The leader looks again as soon as they change.
#[derive(Debug, PartialEq)]
struct Conditions {
    mode: BackupBeforeUse,
    has_kit: bool,
    voters: Vec<Member>,
    /// The base index of the current chain, if a recovery kit opens that chain.
    recoverable_chain: Option<u64>,
}

/// Returns the report that changes the mode, if one is due.
fn decide(mode: &BackupBeforeUse, has_kit: bool, voters: &[Voter]) -> Option<RecordBackupSharing> {
    let with = |sharing| voters.iter().filter(move |voter| voter.sharing == sharing);
    let seeing: BTreeSet<_> = with(Sharing::SeesChain).map(|voter| voter.node).collect();
    let BackupBeforeUse::Acting(known) = mode else {
        let is_lacking = with(Sharing::LacksChain).chain(with(Sharing::NoDestination)).count() > 0;
        let is_shared = !is_lacking && !seeing.is_empty() && seeing.len() >= voters.len().min(2);
        return (has_kit && is_shared).then_some(RecordBackupSharing::Shared(seeing));
    };
    if !has_kit {
        return Some(RecordBackupSharing::without_kit());
    }
    // If no voter sees the chain, or one that has seen it no longer does, the destination is failing.
    let newcomer = with(Sharing::LacksChain).find(|voter| !known.contains(&voter.node));
    if let Some(voter) =
        with(Sharing::NoDestination).next().or(newcomer.filter(|_| !seeing.is_empty()))
    {
        let reason =
            format!("the voter {} does not have the shared backup destination", voter.name);
        return Some(RecordBackupSharing::Ended(reason));
    }
    (!seeing.is_subset(known)).then(|| RecordBackupSharing::Shared(known | &seeing))
}

impl ScheduledBackups {
    /// The background task that runs on the leader.
    pub(crate) async fn maintain_default(&self) {
        let mut last = None;
        let mut interval = POLL_INTERVAL;
        let mut next_lookup = Instant::now();
        let mut lacking_since = None;
        loop {
            sleep(POLL_INTERVAL).await;
            let conditions = self.conditions().ok().flatten();
            if conditions != last {
                interval = POLL_INTERVAL;
                lacking_since = None;
            } else if Instant::now() < next_lookup {
                continue;
            }
            last = conditions;
            let Some(conditions) = &last else { continue };
            let (voters, is_settled) = self.poll_voters(conditions).await;
            let report = decide(&conditions.mode, conditions.has_kit, &voters);
            let is_ending = matches!(report, Some(RecordBackupSharing::Ended(_)));
            lacking_since = lacking_since.or(Some(Instant::now())).filter(|_| is_ending);
            if let Some(report) = report
                && lacking_since.is_none_or(|since| since.elapsed() >= GRACE_PERIOD)
                && let Err(error) = self.report_sharing(report, &conditions.mode).await
            {
                tracing::debug!(%error, "cannot update `backup_before_use`; will retry");
            }
            interval = if is_ending || is_settled {
                GRACE_PERIOD / 2
            } else {
                LOOKUP_INTERVAL_MAX.min(interval * 2)
            };
            next_lookup = Instant::now() + interval;
        }
    }

    /// Returns `None` if this node has nothing to decide.
    fn conditions(&self) -> Result<Option<Conditions>, Error> {
        let local = &self.service.handles.local;
        if !local.is_leader() {
            return Ok(None);
        }
        local.read(|view| {
            let mode = view::backup_before_use_mode(view)?;
            let head = view::backup_progress(view)?.and_then(|progress| progress.head);
            let recoverable_chain =
                head.filter(|head| head.is_recoverable).map(|head| head.base_index);
            let is_open = match mode {
                BackupBeforeUse::On | BackupBeforeUse::Off => false,
                BackupBeforeUse::Unset | BackupBeforeUse::Stopped(_) => recoverable_chain.is_some(),
                BackupBeforeUse::Acting(_) => true,
            };
            if !is_open || view::cluster(view)?.is_none_or(|cluster| cluster.format < FORMAT_8) {
                return Ok(None);
            }
            let mut voters = view::present_members(view)?;
            voters.retain(|member| member.has_vote() && member.role.may_lead());
            let has_kit = view::has_lasting_kit(view)?;
            Ok(Some(Conditions { mode, has_kit, voters, recoverable_chain }))
        })
    }

    /// Also returns whether the poll needed no request to the destination.
    async fn poll_voters(
        &self,
        Conditions { mode, voters, .. }: &Conditions,
    ) -> (Vec<Voter>, bool) {
        let handles = &self.service.handles;
        let statuses = self.chain_statuses().await;
        let is_settled = matches!(mode, BackupBeforeUse::Acting(known)
            if voters.iter().all(|voter| known.contains(&voter.node)));
        let mut polls = Vec::new();
        for Member { node, name, .. } in voters {
            let status = statuses.iter().find(|(from, _)| from == node);
            polls.push(async move {
                let lookup = async {
                    if *node == handles.local.node_id() {
                        self.sees_chain().await
                    } else {
                        handles.cluster.sees_chain(*node).await
                    }
                };
                let sharing = match status {
                    Some((_, status)) if !status.is_continuous => Sharing::NoDestination,
                    Some(_) if !is_settled => match timeout(LOOKUP_TIMEOUT, lookup).await {
                        Ok(Ok(Some(true))) => Sharing::SeesChain,
                        Ok(_) | Err(_) => Sharing::LacksChain,
                    },
                    Some(_) | None => Sharing::Unknown,
                };
                Voter { node: *node, name: name.clone(), sharing }
            });
        }
        (join_all(polls).await, is_settled)
    }

    async fn report_sharing(
        &self,
        report: RecordBackupSharing,
        mode: &BackupBeforeUse,
    ) -> Result<(), Error> {
        let system = &self.service.handles.system;
        let deadline = Instant::now() + COMMIT_TIMEOUT;
        // The existing keys must be in the backup before the setting promises that all are.
        let _pause = if matches!(mode, BackupBeforeUse::Acting(_)) {
            None
        } else {
            system.pause_new_material(deadline).await?
        };
        system.commit(report, deadline).await
    }
}

#[cfg(test)]
mod tests {
    use super::Sharing::{LacksChain, NoDestination, SeesChain, Unknown};
    use super::*;

    #[test]
    fn only_a_voter_without_the_destination_or_a_missing_kit_ends_the_default() {
        let nodes = |ids: &[u64]| ids.iter().copied().map(NodeId).collect::<BTreeSet<_>>();
        let shared = |ids| Some(RecordBackupSharing::Shared(nodes(ids)));
        let ended = |name| {
            let reason = format!("the voter {name} does not have the shared backup destination");
            Some(RecordBackupSharing::Ended(reason))
        };
        let unset = BackupBeforeUse::Unset;
        let acting = BackupBeforeUse::Acting(nodes(&[1, 2]));
        for (mode, has_kit, answers, expected) in [
            (&unset, true, &[SeesChain][..], shared(&[1])),
            (&unset, false, &[SeesChain], None),
            (&unset, true, &[SeesChain, SeesChain, Unknown], shared(&[1, 2])),
            (&unset, true, &[SeesChain, Unknown, Unknown], None),
            (&unset, true, &[SeesChain, SeesChain, LacksChain], None),
            (&unset, true, &[SeesChain, SeesChain, NoDestination], None),
            (&acting, true, &[SeesChain, SeesChain, SeesChain], shared(&[1, 2, 3])),
            (&acting, true, &[SeesChain, LacksChain, Unknown], None),
            (&acting, true, &[LacksChain, LacksChain, LacksChain], None),
            (&acting, true, &[SeesChain, SeesChain, LacksChain], ended("n3")),
            (&acting, true, &[Unknown, NoDestination], ended("n2")),
            (&acting, false, &[Unknown, Unknown], Some(RecordBackupSharing::without_kit())),
        ] {
            let voter = |(id, sharing)| Voter { node: NodeId(id), name: format!("n{id}"), sharing };
            let voters: Vec<_> = (1..).zip(answers.iter().copied()).map(voter).collect();
            assert_eq!(decide(mode, has_kit, &voters), expected, "{mode:?} {answers:?}");
        }
    }
}
