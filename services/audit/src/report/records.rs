//! Finds the audit records that a report quotes.

use std::collections::BTreeSet;
use std::ops::Range;

use merkle_log::{Leaf, LeafHeader, LeafOf, Outcome};
use model_types::{Action, Effect, Namespace, Right, RightGroup};
use pipeline::Error;
use raft_store::{LeafBatch, LeafError};
use values::report::{QuotedRecords, ReportPeriod};
use values::{AuditEntry, Time};

use super::ReportOutput;
use crate::service::AuditService;
use crate::summary::SegmentSummary;

const APPROVALS: [&str; 6] = [
    "request_approval",
    "approve",
    "reject",
    "cancel_approval",
    "put_approval_rule",
    "delete_approval_rule",
];
const DESTRUCTIONS: [&str; 3] = ["destroy_key", "destroy_version", "expire_material"];
const GAPS: [&str; 2] = ["pruned", "succeeded"];
/// Besides a change of minting, these can change dual control. A restore brings back older rules.
const RULE_CHANGES: [&str; 3] = ["put_approval_rule", "delete_approval_rule", "succeeded"];
/// Operator actions that have no permission of their own.
const SIGNED_ACTIONS: [&str; 3] = ["recover_access", "admit_granted", "succeeded"];

struct RecordFilter {
    period: ReportPeriod,
    operator_actions: BTreeSet<&'static str>,
    /// The actions that schedule or cancel a destruction.
    scheduling: BTreeSet<&'static str>,
    /// Every action whose records may be quoted.
    actions: BTreeSet<&'static str>,
}

/// What a report takes from the audit log.
#[derive(Default)]
pub(super) struct LogContents {
    pub(super) quoted: QuotedRecords,
    pub(super) oldest_record_at: Option<Time>,
    /// The last change to an approval rule or to minting, also outside the period.
    pub(super) dual_control_changed_at: Option<Time>,
}

pub(super) fn collect(
    service: &AuditService,
    leaves: Range<u64>,
    period: ReportPeriod,
    output: &ReportOutput,
) -> Result<LogContents, Error> {
    let filter = RecordFilter::new(period);
    let mut contents = LogContents::default();
    let mut next = leaves.start;
    while next < leaves.end {
        output.progress("audit records", next - leaves.start, leaves.end - leaves.start)?;
        next = service.read_files(|files| {
            let part = next..files.segment_of(next).end.min(leaves.end);
            let summary = SegmentSummary::load(files, next, &service.shared.newest_summary);
            if summary.ok().is_none_or(|it| filter.may_match(&it)) {
                files
                    .batches(part.clone())
                    .try_for_each(|batch| filter.add(&batch?, &part, &mut contents))?;
            }
            Ok(part.end)
        })?;
    }
    let oldest = leaves
        .clone()
        .next()
        .map(|first| service.read_files(|files| files.leaf(first)))
        .transpose()?;
    let header = oldest.and_then(|bytes| LeafHeader::parse(&bytes).ok());
    Ok(LogContents { oldest_record_at: header.map(|header| Time(header.at)), ..contents })
}

impl RecordFilter {
    fn new(period: ReportPeriod) -> Self {
        let names = |is_wanted: fn(Action) -> bool| {
            Action::ALL.iter().filter(move |it| is_wanted(**it)).map(|it| it.audit_name())
        };
        let runs_cluster = |action: Action| {
            action
                .right()
                .is_some_and(|it| it.is_in(&[RightGroup::RunCluster, RightGroup::ManageAudit]))
        };
        let operator_actions: BTreeSet<_> = names(runs_cluster).chain(SIGNED_ACTIONS).collect();
        let schedules = |action: Action| {
            let effects = action.right().map_or(&[][..], Right::effects);
            effects.contains(&Effect::Destroy) || effects.contains(&Effect::CancelDestruction)
        };
        let scheduling: BTreeSet<_> = names(schedules).collect();
        let actions = names(Action::can_need_approval)
            .chain(APPROVALS)
            .chain(scheduling.clone())
            .chain(DESTRUCTIONS)
            .chain(GAPS)
            .chain(operator_actions.clone())
            .collect();
        Self { period, operator_actions, scheduling, actions }
    }

    fn overlaps(&self, (first, last): (u64, u64)) -> bool {
        self.period.from.is_none_or(|from| from.0 <= last)
            && self.period.to.is_none_or(|to| first <= to.0)
    }

    fn may_match(&self, summary: &SegmentSummary) -> bool {
        GAPS.iter().chain(&RULE_CHANGES).any(|action| summary.may_contain(action))
            || summary.may_contain(Action::UpdateSettings.audit_name())
            || (self.overlaps(summary.times)
                && self.actions.iter().any(|it| summary.may_contain(it)))
    }

    fn add(
        &self,
        batch: &LeafBatch,
        part: &Range<u64>,
        LogContents { quoted, dual_control_changed_at, .. }: &mut LogContents,
    ) -> Result<(), LeafError> {
        for (index, bytes) in batch.leaves().filter(|(index, _)| part.contains(index)) {
            let corrupt = |_| LeafError::HashMismatch(index);
            let leaf = LeafOf::<&str>::parse(bytes).map_err(corrupt)?;
            if !matches!(leaf.stamp.outcome, Outcome::Done | Outcome::Released)
                || !self.actions.contains(leaf.action)
            {
                continue;
            }
            if RULE_CHANGES.contains(&leaf.action) || leaf.detail("minting").is_some() {
                *dual_control_changed_at = Some(Time(leaf.stamp.at));
            }
            let (is_in_period, is_backup) = (
                self.overlaps((leaf.stamp.at, leaf.stamp.at)),
                leaf.action == Action::MakeBackup.as_str(),
            );
            for (list, belongs) in [
                (
                    &mut quoted.approvals,
                    is_in_period
                        && (APPROVALS.contains(&leaf.action) || leaf.detail("approvers").is_some()),
                ),
                (
                    &mut quoted.operator_actions,
                    is_in_period && !is_backup && self.operator_actions.contains(leaf.action),
                ),
                (&mut quoted.scheduling, is_in_period && self.scheduling.contains(leaf.action)),
                (
                    &mut quoted.destructions,
                    is_in_period
                        && DESTRUCTIONS.contains(&leaf.action)
                        && leaf.namespace != Namespace::system().as_str(),
                ),
                (&mut quoted.backups, is_in_period && is_backup),
                (&mut quoted.gaps, GAPS.contains(&leaf.action)),
            ] {
                if belongs {
                    list.push(AuditEntry::of(
                        index,
                        bytes,
                        Leaf::parse(bytes).map_err(corrupt)?,
                        false,
                    ));
                }
            }
        }
        Ok(())
    }
}
