//! Finds out whether the voters share one destination, as `backup_before_use` requires.

use std::collections::BTreeSet;
use std::time::Duration;

use backup_store::BackupName;
use backup_store::messages::ChainBase;
use futures_util::future::join_all;
use model::{Member, view};
use model_types::NodeId;
use pipeline::Error;
use tokio::time::{Instant, sleep, timeout_at};

use crate::config::BackupSchedule;
use crate::increments::chain_name;
use crate::member::MemberBackups;
use crate::schedule::ScheduledBackups;
use crate::step::Failure;

/// Shorter than the timeout of the request that asks for the lookup.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(4);
/// The destination counts as not shared if a chain does not appear in it within this time.
const SHARING_TIMEOUT: Duration = Duration::from_secs(3);
const RETRY_DELAY: Duration = Duration::from_millis(500);

impl ScheduledBackups {
    /// Checks that every node that can lead writes increments, and that all writers find the current
    /// chain in their destination. Otherwise a restore from one destination could lack keys.
    pub async fn check_shared_destination(&self, deadline: Instant) -> Result<(), Error> {
        let handles = &self.service.handles;
        let deadline = deadline.min(Instant::now() + SHARING_TIMEOUT);
        let members = handles.local.read(|view| view::present_members(view))?;
        for member in members.iter().filter(|member| member.role.serves_clients()) {
            let mut problem = "it cannot list its destination in time".to_owned();
            let check = async {
                loop {
                    let sees_chain = if member.node == handles.local.node_id() {
                        self.sees_chain().await
                    } else {
                        handles.cluster.sees_chain(member.node).await
                    };
                    problem = match &sees_chain {
                        Ok(Some(true)) => return true,
                        Ok(None) if member.is_standby() => return true,
                        Ok(None) => "it has no [backup] section, or `continuous = false`".into(),
                        Ok(Some(false)) => "its destination lacks the newest backup. If the first \
                                            backup is still running, try again later"
                            .into(),
                        Err(error) => error.to_string(),
                    };
                    if sees_chain != Ok(Some(false)) {
                        return false;
                    }
                    sleep(RETRY_DELAY).await;
                }
            };
            if timeout_at(deadline, check).await != Ok(true) {
                let failure = self.view().await.and_then(|view| view.continuous?.failure);
                let problem =
                    failure.map_or(problem, |cause| format!("the backup is failing: {cause}"));
                let message = format!(
                    "`backup_before_use` needs a bucket or a shared folder as the backup destination \
                     of every voter. The check failed for {}: {problem}",
                    member.name
                );
                return Err(Error::WrongState(message.into()));
            }
        }
        Ok(())
    }

    /// Returns `None` if this node writes no increments.
    pub(crate) async fn sees_chain(&self) -> Result<Option<bool>, Error> {
        let Some(member) = self.continuous_member() else { return Ok(None) };
        self.service.handles.cluster.catch_up(Instant::now() + SHARING_TIMEOUT).await?;
        member.sees_current_chain().await.map(Some)
    }
}

impl MemberBackups {
    /// Fails if a new chain would move the backup to a destination or to recipients that most voters
    /// do not have. One node with a missing mount or a wrong key could otherwise take the chain with
    /// it, and a restore would lack keys that were used.
    pub(crate) async fn check_sharing(&self, base: BackupName) -> Result<(), Error> {
        let local = &self.service.handles.local;
        // Only a restored cluster's first chain shows whether the default can go on acting.
        let mode = local.read(|view| view::backup_before_use_mode(view))?;
        if mode != model::BackupBeforeUse::On && self.service.state()?.chain.is_none() {
            return Ok(());
        }
        let mut voters = local.read(|view| view::present_members(view))?;
        voters.retain(|member| member.has_vote() && member.role.may_lead());
        let new = ChainBase { file: base.to_string(), recipients: self.config.recipients };
        let with_new = self.voters_sharing(&voters, &new).await;
        if with_new.len() * 2 > voters.len() {
            return Ok(());
        }
        // Voters that are down or broken must not block a chain that stays where the current one is.
        if let Some(chain) = self.service.state()?.chain {
            let file = chain_name(&chain.record)?.base.to_string();
            let current = ChainBase { file, recipients: chain.record.recipients };
            if self.shares(&current).await
                && self.voters_sharing(&voters, &current).await.is_subset(&with_new)
            {
                return Ok(());
            }
        }
        voters.retain(|voter| !with_new.contains(&voter.node));
        let others: Vec<_> = voters.into_iter().map(|voter| voter.name).collect();
        Err(Error::Internal(format!(
            "`backup_before_use` needs a shared destination, so no chain starts in {} until most \
             voters use it with the same recipients. These do not: {}",
            self.config.destination,
            others.join(", ")
        )))
    }

    /// Returns the voters that [share](Self::shares) a full backup, which this node is known to do.
    async fn voters_sharing(&self, voters: &[Member], base: &ChainBase) -> BTreeSet<NodeId> {
        let handles = &self.service.handles;
        let mut responses = Vec::new();
        for &Member { node, .. } in voters {
            responses.push(async move {
                let is_own = node == handles.local.node_id();
                (is_own || handles.cluster.shares(node, base.clone()).await == Ok(true))
                    .then_some(node)
            });
        }
        join_all(responses).await.into_iter().flatten().collect()
    }

    /// Whether this node has the same recipients, and finds the full backup in its destination. An
    /// error counts as `false`.
    pub(crate) async fn shares(&self, base: &ChainBase) -> bool {
        if base.recipients != self.config.recipients {
            return false;
        }
        let name = base.file.as_str();
        let stem = name.trim_end_matches(".age").to_owned();
        let list = move |schedule: &BackupSchedule| schedule.destination.list("", Some(&stem));
        let listing = self.schedule.run_within(LOOKUP_TIMEOUT, list).await;
        listing.into_iter().flatten().any(|entry| entry.path == name)
    }

    /// Whether this node's destination has the whole current chain.
    async fn sees_current_chain(&self) -> Result<bool, Error> {
        let Some(chain) = self.service.state()?.chain else { return Ok(false) };
        if chain.record.recipients != self.config.recipients {
            let message = "its recipients differ from those of the newest backup";
            return Err(Error::Internal(message.into()));
        }
        match self.increments.check(&chain.record, chain.head).await {
            Ok(_) => Ok(true),
            Err(Failure::Missing) => Ok(false),
            Err(failure) => Err(Error::WrongState(failure.reason().to_owned().into())),
        }
    }
}
