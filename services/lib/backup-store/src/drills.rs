//! Decides whether a recorded restore drill vouches for the cluster's present backups.

use model::{
    BackupKind, BackupTarget, Drill, FORMAT_8, Records, StateReadError, TargetDrill, view,
};
use model_types::{ClusterId, KitId, Span, Time};

use crate::messages::BackupView;
use crate::names::format_time;

const DRILL_AGE_MAX: Span = Span::from_hours(90 * 24);
/// How far the clock that dated a drill may be ahead of this node's.
const CLOCK_SKEW_MAX: Span = Span::from_hours(1);

/// The recorded drills, and what they must match to count.
#[derive(Clone, Debug, Default)]
pub struct Drills {
    pub cluster: Option<ClusterId>,
    /// This node's own clock, because a wrong clock can leave the replicated one in the future.
    pub now: Time,
    pub last: Option<Drill>,
    pub last_of_target: Option<TargetDrill>,
    /// The members' targets, starting with that of the newest backup.
    pub targets: Vec<BackupTarget>,
    /// Set if backups are scheduled in state format 7, which does not record a drill's target.
    /// Says whether the last drill read the newest chain, which has only one target.
    pub has_read_newest: Option<bool>,
}

/// Why the cluster needs a new drill.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
pub enum DrillGap {
    #[error("No restore drill is recorded")]
    Missing,
    #[error("The restore drill of {} failed", format_time(*.0))]
    Failed(Time),
    #[error("The last restore drill is from {}", format_time(*.0))]
    Old(Time),
    #[error("The last restore drill is dated {}, which is in the future, so a clock is or was wrong", format_time(*.0))]
    Future(Time),
    #[error(
        "The last restore drill tested the cluster from which this one was restored or recovered"
    )]
    OtherCluster,
    #[error("The last restore drill used a recovery kit that was removed, or names none")]
    OtherKit,
    #[error("The backup recipients have changed since the last restore drill")]
    OtherRecipients,
    #[error("The backup destination has changed since the last restore drill")]
    OtherDestination,
    #[error(
        "No restore drill is known to have read the backup destination with a current backup key"
    )]
    TargetUntested,
    #[error(
        "The last restore drill did not read the newest scheduled backup, and state format 7 does not \
         record which destination and recipients it tested"
    )]
    TargetUnknown,
}

impl Drills {
    /// Reads the drills from the state. `backups` is the leader's status.
    pub fn read(
        records: &dyn Records,
        backups: Option<&BackupView>,
        now: Time,
    ) -> Result<Self, StateReadError> {
        let cluster = view::cluster(records)?;
        let last = view::last_drill(records)?;
        let newest = backups.and_then(|backups| backups.last);
        let mut groups = backups.map_or_default(|backups| backups.targets.clone());
        groups.sort_by_key(|(_, nodes)| newest.is_none_or(|(node, _)| !nodes.contains(&node)));
        let mut has_read_newest = None;
        if let Some(Drill { result, .. }) = &last
            && backups.is_some()
            && cluster.as_ref().is_some_and(|cluster| cluster.format < FORMAT_8)
        {
            let same_state = view::backups_at(records, result.index)?;
            let is_download = same_state.iter().any(|backup| backup.kind == BackupKind::Download);
            let is_recent = newest.is_some_and(|(_, newest)| newest.index <= result.index);
            has_read_newest = Some(is_recent && !is_download);
        }
        Ok(Self {
            cluster: cluster.map(|cluster| cluster.id),
            now,
            last,
            last_of_target: view::last_target_drill(records)?,
            targets: groups.into_iter().map(|(target, _)| target).collect(),
            has_read_newest,
        })
    }

    /// Checks that a drill has passed for this cluster, one of `kits`, and the present target.
    pub fn check(&self, kits: &[KitId]) -> Result<(), DrillGap> {
        let drill = self.select()?;
        if !drill.result.has_passed() {
            Err(DrillGap::Failed(drill.at))
        } else if Some(drill.result.cluster) != self.cluster {
            Err(DrillGap::OtherCluster)
        } else if drill.at > self.now.plus(CLOCK_SKEW_MAX) {
            Err(DrillGap::Future(drill.at))
        } else if self.now > drill.at.plus(DRILL_AGE_MAX) {
            Err(DrillGap::Old(drill.at))
        } else if !drill.result.kit.is_some_and(|kit| kits.contains(&kit)) {
            Err(DrillGap::OtherKit)
        } else {
            Ok(())
        }
    }

    /// Returns the drill that decides. A passed drill of a download says nothing about the target,
    /// so it replaces neither a passed nor a failed drill of the target.
    fn select(&self) -> Result<&Drill, DrillGap> {
        let last = self.last.as_ref().ok_or(DrillGap::Missing)?;
        match self.has_read_newest {
            _ if !last.result.has_passed() => return Ok(last),
            Some(true) => return Ok(last),
            Some(false) => return Err(DrillGap::TargetUnknown),
            None => {}
        }
        let Some(current) = self.targets.first() else { return Ok(last) };
        let TargetDrill { drill, target } =
            self.last_of_target.as_ref().ok_or(DrillGap::TargetUntested)?;
        if self.targets.iter().any(|other| other.recipients != target.recipients) {
            Err(DrillGap::OtherRecipients)
        } else if current != target {
            Err(DrillGap::OtherDestination)
        } else {
            Ok(drill)
        }
    }
}

#[cfg(test)]
mod tests {
    use model::RecordDrill;

    use super::*;

    const KIT: KitId = KitId([1; 16]);
    const AT: Time = Time(1 << 40);

    fn passed() -> Drills {
        let cluster = ClusterId([2; 16]);
        let result = RecordDrill {
            cluster,
            index: 9,
            state_digest: [0; 32],
            kit: Some(KIT),
            keys: 1,
            versions: 1,
            failed_versions: 0,
            failure: None,
        };
        let drill = Drill { at: AT, result };
        Drills {
            cluster: Some(cluster),
            now: AT,
            last: Some(drill.clone()),
            last_of_target: Some(TargetDrill { drill, target: BackupTarget::default() }),
            targets: vec![BackupTarget::default(); 2],
            has_read_newest: None,
        }
    }

    fn of_target(drills: &mut Drills) -> &mut RecordDrill {
        &mut drills.last_of_target.as_mut().unwrap().drill.result
    }

    #[test]
    fn a_drill_counts_only_for_what_it_tested() {
        type Case = (Option<DrillGap>, fn(&mut Drills));
        #[rustfmt::skip]
        let cases: [Case; _] = [
            (None, |_| {}),
            (Some(DrillGap::Missing), |drills| drills.last = None),
            (Some(DrillGap::Failed(AT)), |drills| drills.last.as_mut().unwrap().result.failed_versions = 1),
            (Some(DrillGap::Failed(AT)), |drills| of_target(drills).failed_versions = 1),
            (None, |drills| drills.now = AT.plus(DRILL_AGE_MAX)),
            (Some(DrillGap::Old(AT)), |drills| drills.now.0 += DRILL_AGE_MAX.0 + 1),
            (None, |drills| drills.now.0 -= CLOCK_SKEW_MAX.0),
            (Some(DrillGap::Future(AT)), |drills| drills.now.0 -= CLOCK_SKEW_MAX.0 + 1),
            (Some(DrillGap::OtherCluster), |drills| drills.cluster = Some(ClusterId([3; 16]))),
            (Some(DrillGap::OtherKit), |drills| of_target(drills).kit = Some(KitId([3; 16]))),
            (Some(DrillGap::OtherKit), |drills| of_target(drills).kit = None),
            (Some(DrillGap::OtherRecipients), |drills| drills.targets[1].recipients = ["new".into()].into()),
            (Some(DrillGap::OtherDestination), |drills| drills.targets[0].destination = "/new".into()),
            (Some(DrillGap::OtherDestination), |drills| drills.targets[0].endpoint = Some("new".into())),
            (Some(DrillGap::TargetUntested), |drills| drills.last_of_target = None),
            (None, |drills| { drills.last_of_target = None; drills.targets.clear(); }),
            (None, |drills| { drills.last_of_target = None; drills.has_read_newest = Some(true); }),
            (Some(DrillGap::TargetUnknown), |drills| drills.has_read_newest = Some(false)),
        ];
        for (expected, change) in cases {
            let mut drills = passed();
            change(&mut drills);
            assert_eq!(drills.check(&[KIT]).err(), expected, "{drills:?}");
        }
    }
}
