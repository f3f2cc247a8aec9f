//! The report's first section: what happened in the period, and what needs attention.

use std::collections::BTreeMap;
use std::fmt::Display;

use maud::{Markup, html};
use model_types::{KeyFinding, Minting, Right, Span};
use values::KekProtection;
use values::report::{Report, RotationStatus};

use crate::report::page::{list, time, words};

/// How far the clocks of two nodes may differ.
const CLOCK_TOLERANCE: Span = Span(5 * 60 * 1000);

pub(super) fn summary(report: &Report) -> Markup {
    let Report { access, counts, records, .. } = report;
    let warnings = warnings(report);
    let requested = records.approvals.iter().filter(|record| record.action == "request_approval");
    let executed =
        records.approvals.iter().filter(|record| record.details.contains_key("approvers"));
    let link = |section: &str, count: usize, noun: &str| {
        html! {
            a href={ "#" (section) } { (count) " " (noun) @if count != 1 { "s" } }
        }
    };
    html! {
        p {
            "In this period, the audit log records " (link("incidents", records.incidents.len(), "emergency action"))
            ", " (link("access-changes", counts.access_changes.values().sum(), "access change"))
            ", " (link("operators", records.operator_actions.len(), "operator action"))
            ", " (link("destruction", records.destructions.len(), "destruction"))
            " and " (link("backups", records.backups.len(), "backup download"))
            ". Callers made " (link("dual-control", requested.count(), "approval request"))
            " and executed " (link("dual-control", executed.count(), "approved operation")) "."
        }
        p {
            @if access.enforces_dual_control { "Dual control is enforced for the operations that its rules cover, unchanged since " (time(access.dual_control_unchanged_since)) ". " }
            "A scheduled destruction waits for at least " (report.min_destruction_after) "."
        }
        @if !warnings.is_empty() { h3 { "What needs attention" } ul.warnings { @for warning in warnings { li { (warning) } } } }
        h3 { "Keys and their rotation" }
        .bar { @for (status, count) in &counts.rotation { span class=(status) style={ "flex:" (count) } {} } }
        p { @for status in RotationStatus::ALL { span class={ "swatch " (status) } {} (words(status)) ": " (counts.rotation.get(status).unwrap_or(&0)) } }
        dl {
            dt { "Keys" } dd { (counts.keys) }
            dt { "By state" } dd { (totals(&counts.states)) }
            dt { "By algorithm" } dd { (totals(&counts.algorithms)) }
            dt { "Findings" } dd { (totals(&counts.findings)) }
        }
    }
}

fn warnings(report: &Report) -> Vec<String> {
    let Report { counts, access, cluster, links, log, period, created_at, .. } = report;
    let finding = |finding| counts.findings.get(&finding).copied().unwrap_or(0);
    let counted = [
        ("Keys whose rotation is overdue", finding(KeyFinding::RotationOverdue)),
        ("Enabled keys without a rotation period", finding(KeyFinding::NoRotation)),
        ("Compromised keys", finding(KeyFinding::Compromised)),
        ("Keys that a lost HSM can unwrap", finding(KeyFinding::Exposed)),
        ("Linked key versions, whose private keys are in no backup", links.len() as u64),
        ("Holders of all five roles", access.holders_of_all_roles.len() as u64),
        (
            "Approvers whose holder is not known, and who could be a second identity",
            access.unattributed_approvers.len() as u64,
        ),
        (
            "Exemptions from approval rules",
            access.rules.iter().map(|rule| rule.exempt.len() as u64).sum(),
        ),
    ];
    let lacks_rule = |right: Right| {
        let operations = access.rules.iter().flat_map(|rule| &rule.operations);
        !access.rules.is_empty()
            && !operations.flat_map(|name| Right::covered_by(name)).any(|covered| covered == right)
    };
    let stated = [
        ("No approval rule covers destroying a key.", lacks_rule(Right::ScheduleKeyDestruction)),
        ("No approval rule covers exporting a key.", lacks_rule(Right::ExportKey)),
        ("No approval rule covers widening access.", lacks_rule(Right::CreateBinding)),
        ("Dual control is not enforced: there is no approval rule.", access.rules.is_empty()),
        (
            "Dual control is not enforced: minting is open, so one person can act as several.",
            access.minting == Minting::Open,
        ),
        (
            "The present rules of dual control may not have applied for the whole period.",
            access.enforces_dual_control && period.from < Some(access.dual_control_unchanged_since),
        ),
        (
            "One operator alone can sign for new nodes, restores and emergency access.",
            access.operator_threshold == 1,
        ),
        (
            "The audit log may have lost records of this period to pruning or a restore.",
            !log.covers_period,
        ),
        (
            "There is no recovery kit, so losing every HSM loses every key.",
            cluster.recovery_kits.is_empty(),
        ),
        ("No scheduled backup is known.", cluster.last_backup_at.is_none()),
        (
            "The last scheduled backup has a time in the future, so its age is unknown.",
            cluster.last_backup_at.is_some_and(|at| at.0 > created_at.0 + CLOCK_TOLERANCE.0),
        ),
        ("The last scheduled backup failed.", cluster.backup_failure.is_some()),
        (
            "The continuous backup is failing.",
            cluster.continuous_backup.as_ref().is_some_and(|chain| chain.failure.is_some()),
        ),
        (
            "The continuous backup is more than a minute behind.",
            cluster.continuous_backup.as_ref().is_some_and(|chain| chain.lag_seconds > 60),
        ),
        (
            "No recovery kit can open the continuous backup.",
            cluster.continuous_backup.as_ref().is_some_and(|chain| !chain.recoverable),
        ),
        ("No restore drill has been recorded.", cluster.last_drill.is_none()),
        (
            "The last restore drill failed.",
            cluster.last_drill.as_ref().is_some_and(|drill| !drill.passed),
        ),
        (
            "The last restore drill does not vouch for the present backups, so a new one is needed.",
            cluster.drill_needed.is_some()
                && cluster.last_drill.as_ref().is_some_and(|drill| drill.passed),
        ),
    ];
    let stated =
        stated.into_iter().filter(|(_, applies)| *applies).map(|(text, _)| text.to_owned());
    let outside_hardware = KekProtection::ALL.iter().filter_map(|level| {
        let nodes = cluster.hsms.iter().filter(|hsm| hsm.protection == Some(*level));
        let nodes: Vec<_> = nodes.map(|hsm| &hsm.node).collect();
        let place = match level {
            KekProtection::Software => "a software token instead of an HSM",
            KekProtection::KmsSealed => "memory and in a kms-sealed software token",
            KekProtection::AtRest => "memory, or in a device from which the PIN can extract it,",
            KekProtection::Hsm => return None,
        };
        (!nodes.is_empty()).then(|| format!("The KEK is in {place} on {}.", list(nodes)))
    });
    stated
        .chain(outside_hardware)
        .chain(
            counted
                .into_iter()
                .filter(|(_, count)| *count > 0)
                .map(|(text, count)| format!("{text}: {count}.")),
        )
        .collect()
}

fn totals(counts: &BTreeMap<impl Display, u64>) -> String {
    list(counts.iter().map(|(word, count)| format!("{count} {}", words(word))))
}
