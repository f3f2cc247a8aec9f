//! The report's section on approval rules and requests.

use std::collections::BTreeMap;

use maud::{Markup, html};
use model_types::{ApprovalState, action_label};
use values::AuditEntry;
use values::report::{Report, ReportRule};

use super::events::events;
use super::sentences::{details, operation, scope};
use crate::report::page::{list, name, principal, table, time};

/// The audit records of one approval request that fall into the period.
#[derive(Default)]
struct RequestSteps<'a> {
    first_leaf: u64,
    request: Option<&'a AuditEntry>,
    approvals: Vec<&'a AuditEntry>,
    execution: Option<&'a AuditEntry>,
    /// A rejection or a cancellation.
    refusal: Option<&'a AuditEntry>,
}

pub(super) fn dual_control(report: &Report) -> Markup {
    let Report { access, names, records, .. } = report;
    let exemptions: Vec<_> = (access.rules.iter())
        .flat_map(|rule| rule.exempt.iter().map(move |exemption| (rule, exemption)))
        .collect();
    let rule_changes: Vec<_> = (records.approvals.iter())
        .filter(|record| record.action.ends_with("_approval_rule"))
        .cloned()
        .collect();
    html! {
        p { @if access.enforces_dual_control { "Dual control has been enforced for the operations below since " (time(access.dual_control_unchanged_since)) "." } @else { "Dual control is not enforced." } }
        (table!("Approval rules", &access.rules, |rule|
            "Rule" => { (rule.id) }
            "Applies to" => { (scope(&rule.scope)) }
            "Approval is needed to" => { (list(rule.operations.iter().map(|name| action_label(name)))) }
            "Approvers" => { (approvers(rule)) }
        ))
        (table!("Exemptions", exemptions, |(rule, exemption)|
            "Principal" => { (principal(names, &exemption.principal)) }
            "Needs no approval for" => { (list(exemption.keys.iter().map(|key| scope(key)))) }
            "Rule" => { (rule.id) " of " (scope(&rule.scope)) }
        ))
        (table!("Approvers whose holder is not known", &access.unattributed_approvers, |id|
            "Principal" => { (principal(names, id)) }
        ))
        (requests(report))
        (events(report, "Changes to rules in the period", &rule_changes))
    }
}

fn approvers(ReportRule { approvals, from, .. }: &ReportRule) -> Markup {
    html! {
        (approvals) " besides the requester"
        @if let Some(group) = &from.group { ", from the group " (group) }
        @if let Some(role) = from.role { ", with the role " (role) }
        @if let Some(method) = from.method { ", signed in by " (method) }
        @if from.mfa { ", with MFA" }
    }
}

fn requests(report: &Report) -> Markup {
    let mut by_id = BTreeMap::new();
    for record in &report.records.approvals {
        let Some(id) = record.details.get("approval") else { continue };
        let new = || RequestSteps { first_leaf: record.leaf, ..RequestSteps::default() };
        let steps = by_id.entry(id).or_insert_with(new);
        match record.action.as_str() {
            "request_approval" => steps.request = Some(record),
            "approve" => steps.approvals.push(record),
            "reject" | "cancel_approval" => steps.refusal = Some(record),
            _ => steps.execution = steps.execution.or(Some(record)),
        }
    }
    let mut requests: Vec<_> = by_id.into_iter().collect();
    requests.sort_by_key(|(_, steps)| steps.first_leaf);
    table!("Requests in the period", &requests, |(id, steps)|
        "Request to" => { (subject(report, steps)) small { (id) } }
        "Requested by" => { @if let Some(request) = steps.request { (step(report, request)) } @else { "before the period" } }
        "Approved by" => { @for approval in &steps.approvals { (step(report, approval)) } }
        "Outcome" => { (outcome(report, id, steps)) }
    )
}

fn subject(report: &Report, steps: &RequestSteps<'_>) -> Markup {
    let requested = steps.request.and_then(|request| request.details.get("operation"));
    html! {
        @if let Some(execution) = steps.execution {
            (operation(&execution.action, execution)) (details(report, execution, "{reason}"))
        } @else if let Some((action, request)) = requested.zip(steps.request) {
            (operation(action, request))
        } @else { "-" }
    }
}

fn step(report: &Report, record: &AuditEntry) -> Markup {
    let is_request = record.action == "request_approval";
    let comment = record.details.get(if is_request { "reason" } else { "comment" });
    html! {
        (name(&report.names, &record.principal)) @if let Some(comment) = comment { ": " i.long { (comment) } }
        small { (time(record.at)) ", record " (record.leaf) }
    }
}

fn outcome(report: &Report, id: &str, steps: &RequestSteps<'_>) -> Markup {
    html! {
        @if let Some(execution) = steps.execution {
            "executed by " (step(report, execution))
        } @else if let Some(refusal) = steps.refusal {
            @if refusal.action == "reject" { "rejected by " } @else { "cancelled by " } (step(report, refusal))
        } @else if let Some(outcome) = report.request_outcomes.get(id) {
            @if outcome.state == ApprovalState::Pending { "still open, until" } @else { (outcome.state) }
            @if let Some(by) = &outcome.by { " by " (name(&report.names, by)) }
            @if !outcome.comment.is_empty() { ": " i.long { (outcome.comment) } }
            small { (time(outcome.at)) }
        } @else { "not executed in the period, and no longer open" }
    }
}
