//! Renders a report as one printable page that loads nothing and has no script.

use std::collections::BTreeMap;
use std::fmt::Display;

use maud::{DOCTYPE, Markup, PreEscaped, html};
use model_types::{KeyFinding, Minting, Right, RightGroup};
use values::report::{KeyDestruction, Report, ReportKey, ReportRule, RotationStatus};
use values::{AuditEntry, Drill, Time};

/// Browsers cannot print much longer tables. `report.json` has every row.
const ROWS_MAX: usize = 2_000;
/// Details that only identify a record's inputs, and that `report.json` has.
const HIDDEN_DETAILS: [&str; 8] = [
    "hash",
    "idempotency_key",
    "signer_keys",
    "members",
    "from_checkpoint",
    "from_log_key",
    "from_root",
    "from_term",
];

type Section = (&'static str, fn(&Report) -> Markup);
const SECTIONS: [Section; 9] = [
    ("Summary", summary),
    ("Dual control", dual_control),
    ("Operators", operators),
    ("Access", access),
    ("Destruction", destruction),
    ("Backups", backups),
    ("HSMs", hsms),
    ("Audit log", audit_log),
    ("Key inventory", inventory),
];

pub(super) fn render(report: &Report) -> String {
    let anchor = |title: &str| title.to_lowercase().replace(' ', "-");
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'";
                title { "Strongroom report of " (report.created_at) }
                style { (PreEscaped(include_str!("style.css"))) }
            }
            body {
                h1 { "Strongroom evidence report" }
                dl {
                    dt { "Cluster" } dd { (report.cluster.id) }
                    dt { "Created" } dd { (time(report.created_at)) " for " (name(report, &report.created_by)) }
                    dt { "Period" } dd {
                        @if let Some(from) = report.period.from { (time(from)) } @else { "The start of the audit log" }
                        " to " (optional_time(report.period.to))
                        @if let Some(oldest) = report.log.oldest_record_at.filter(|it| report.period.from.is_none_or(|from| from < *it)) {
                            ". The audit log begins at " (time(oldest)) "."
                        }
                    }
                }
                p.note {
                    "Times are in UTC. Keys, access and HSMs are shown as they were when the report was created. To check this file, run "
                    code { "strongroom report verify DIR --operators FILE" } "."
                }
                nav { @for (title, _) in SECTIONS { a href={ "#" (anchor(title)) } { (title) } " " } }
                @for (title, section) in SECTIONS { "\n" h2 id=(anchor(title)) { (title) } (section(report)) }
            }
        }
    };
    page.into_string() + "\n"
}

fn warnings(Report { counts, access, cluster, log, period, .. }: &Report) -> Vec<String> {
    let finding = |it| counts.findings.get(&it).copied().unwrap_or(0);
    let counted = [
        ("Keys whose rotation is overdue", finding(KeyFinding::RotationOverdue)),
        ("Enabled keys without a rotation period", finding(KeyFinding::NoRotation)),
        ("Compromised keys", finding(KeyFinding::Compromised)),
        ("Keys that a lost HSM can unwrap", finding(KeyFinding::Exposed)),
        ("Holders of all five roles", access.holders_of_all_roles.len() as u64),
        (
            "Approvers whose holder is not known, and who could be a second identity",
            access.unattributed_approvers.len() as u64,
        ),
        (
            "Exemptions from approval rules",
            access.rules.iter().map(|it| it.exempt.len() as u64).sum(),
        ),
        (
            "Nodes that keep their keys in a file instead of an HSM",
            cluster.hsms.iter().filter(|it| it.kind.as_deref() == Some("embedded")).count() as u64,
        ),
    ];
    let stated = [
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
        ("No scheduled backup has been verified.", cluster.last_backup_at.is_none()),
        ("The last scheduled backup failed.", cluster.backup_failure.is_some()),
        ("No restore drill has been recorded.", cluster.last_drill.is_none()),
        (
            "The last restore drill failed.",
            cluster.last_drill.as_ref().is_some_and(|drill| !drill.passed),
        ),
    ];
    let stated = stated.into_iter().filter(|it| it.1).map(|(text, _)| text.to_owned());
    stated
        .chain(
            counted
                .into_iter()
                .filter(|it| it.1 > 0)
                .map(|(text, count)| format!("{text}: {count}.")),
        )
        .collect()
}

fn summary(report: &Report) -> Markup {
    let Report { counts, records, .. } = report;
    let (warnings, mut executed) = (warnings(report), BTreeMap::new());
    for record in records.approvals.iter().filter(|it| it.details.contains_key("approvers")) {
        *executed.entry(&record.action).or_default() += 1;
    }
    html! {
        @if !warnings.is_empty() { ul.warnings { @for it in warnings { li { (it) } } } }
        h3 { "Rotation compliance" }
        .bar { @for (status, count) in &counts.rotation { span class=(status) style={ "flex:" (count) } {} } }
        p { @for status in RotationStatus::ALL { span class={ "swatch " (status) } {} (words(status)) ": " (counts.rotation.get(status).unwrap_or(&0)) } }
        dl {
            dt { "Keys" } dd { (counts.keys) }
            dt { "By state" } dd { (totals(&counts.states)) }
            dt { "By algorithm" } dd { (totals(&counts.algorithms)) }
            dt { "Findings" } dd { (totals(&counts.findings)) }
            dt { "Dual control" } dd { @if report.access.enforces_dual_control { "enforced, with its present rules since " (time(report.access.dual_control_unchanged_since)) } @else { "not enforced" } }
            dt { "Shortest wait before a destruction" } dd { (report.min_destruction_after) }
            dt { "Approvals requested in the period" } dd { (records.approvals.iter().filter(|it| it.action == "request_approval").count()) }
            dt { "Operations executed with approval" } dd { (totals(&executed)) }
            dt { "Operator actions" } dd { (records.operator_actions.len()) }
            dt { "Destructions" } dd { (records.destructions.len()) }
            dt { "Backups downloaded" } dd { (records.backups.len()) }
        }
    }
}

fn dual_control(report: &Report) -> Markup {
    let approvers = |ReportRule { approvals, from, .. }: &ReportRule| {
        html! {
            (approvals) " besides the requester"
            @if let Some(group) = &from.group { ", from the group " (group) }
            @if let Some(role) = from.role { ", with the role " (role) }
            @if let Some(method) = from.method { ", signed in by " (method) }
            @if from.mfa { ", with MFA" }
        }
    };
    let exemptions: Vec<_> = report
        .access
        .rules
        .iter()
        .flat_map(|rule| rule.exempt.iter().map(move |it| (rule, it)))
        .collect();
    let unattributed: Vec<_> = report.access.unattributed_approvers.iter().collect();
    let rule_changes: Vec<_> = report
        .records
        .approvals
        .iter()
        .filter(|it| it.action.ends_with("_approval_rule"))
        .cloned()
        .collect();
    html! {
        p { @if report.access.enforces_dual_control { "Dual control has been enforced for the operations below since " (time(report.access.dual_control_unchanged_since)) "." } @else { "Dual control is not enforced." } }
        (table("Approval rules", &["Rule", "Scope", "Operations", "Approvers"], &report.access.rules, |it| html! {
            td { (it.id) } td { (it.scope) } td { (it.operations.join(", ")) } td { (approvers(it)) }
        }))
        (table("Exemptions", &["Principal", "Needs no approval for", "Rule"], &exemptions, |(rule, it)| html! {
            td { (principal(report, &it.principal)) } td { (it.keys.join(", ")) } td { (rule.id) " in " (rule.scope) }
        }))
        (table("Approvers whose holder is not known", &["Principal"], &unattributed, |it| html! { td { (principal(report, it)) } }))
        (requests(report))
        (records(report, "Changes to rules in the period", &rule_changes))
    }
}

/// One row for each request, from all its records in the period.
fn requests(report: &Report) -> Markup {
    let mut by_id = BTreeMap::<&String, Vec<&AuditEntry>>::new();
    for record in &report.records.approvals {
        if let Some(id) = record.details.get("approval") {
            by_id.entry(id).or_default().push(record);
        }
    }
    let mut requests: Vec<_> = by_id.into_iter().collect();
    requests.sort_by_key(|(_, steps)| steps[0].leaf);
    let step = |it: &AuditEntry| {
        html! {
            (name(report, &it.principal)) @if let Some(comment) = it.details.get("comment") { ": " i { (comment) } }
            small { (time(it.at)) ", record " (it.leaf) }
        }
    };
    table(
        "Requests in the period",
        &["Operation", "Target", "Requested by", "Approved by", "Outcome"],
        &requests,
        |(id, steps)| {
            let request = steps.iter().find(|it| it.action == "request_approval");
            let end = steps
                .iter()
                .find(|it| !["request_approval", "approve"].contains(&it.action.as_str()));
            let execution = end.filter(|it| it.details.contains_key("approvers"));
            let operation = request
                .and_then(|it| it.details.get("operation"))
                .or(execution.map(|it| &it.action));
            html! {
                td { (operation.map_or("-", String::as_str)) small { (id) } }
                td.long { @if let Some(it) = execution.or(request) { (keys(it)) } @if let Some(it) = execution { (details(report, it, &["approval", "approvers"])) } }
                td { @if let Some(it) = request { (step(it)) } @else { "before the period" } }
                td { @for it in steps.iter().filter(|it| it.action == "approve") { (step(it)) } }
                td { @if let Some(it) = end {
                    @match it.action.as_str() { "reject" => "rejected by ", "cancel_approval" => "cancelled by ", _ => "executed by " } (step(it))
                } @else { "open or expired" } }
            }
        },
    )
}

fn operators(report: &Report) -> Markup {
    let operators: Vec<_> = report.access.operators.iter().collect();
    let title = format!(
        "Operator keys ({} of {} must sign)",
        report.access.operator_threshold,
        operators.len()
    );
    html! {
        (table(&title, &["Name", "Public key"], &operators, |(key, name)| html! { td { (name.as_deref().unwrap_or("-")) } td { code { (key) } } }))
        (records(report, "Operator actions in the period", &report.records.operator_actions))
        p.note { "An action without signers needed only a role. recover_access creates a token with every role: a named administrator's, or else one for emergencies." }
    }
}

fn access(report: &Report) -> Markup {
    let (access, roles) = (&report.access, report.access.roles.iter().collect::<Vec<_>>());
    html! {
        (table("Holders of all five roles", &["Holder"], &access.holders_of_all_roles, |it| html! { td { (principal(report, it)) } }))
        (table("Role bindings", &["Holder", "Role", "Scope", "Since", "Expires", "Binding"], &access.bindings, |it| html! {
            td { (principal(report, &it.holder)) } td { (it.role) } td { (it.scope) } td { (time(it.created_at)) } td { (optional_time(it.expires_at)) } td { code { (it.id) } }
        }))
        (table("Policies", &["Policy", "Scope", "Effect", "Text"], &access.policies, |it| html! {
            td { (it.id) } td { (it.scope) }
            td { @for it in &it.statements { p { b { (it.effect) } " " (name(report, &it.principals)) ": " (permissions(&it.permissions)) @if it.has_conditions { ", under conditions" } } } }
            td { pre { (it.text) } }
        }))
        (table("Grants", &["Grantee", "Key", "May", "Grantor", "Since", "Expires", "Grant"], &access.grants, |grant| html! {
            td { (principal(report, &grant.grantee)) } td.long { (grant.namespace) "/" (grant.key) }
            td { (grant.operations.join(", ")) @if grant.has_constraints { ", under conditions" } }
            td { (principal(report, &grant.grantor)) } td { (optional_time(grant.not_before.max(Some(grant.created_at)))) }
            td { (optional_time(grant.expires_at)) } td { code { (grant.id) } }
        }))
        (table("What each role permits", &["Role", "Permissions"], &roles, |(role, all)| html! { td { (role) } td { (all.join(", ")) } }))
    }
}

fn destruction(report: &Report) -> Markup {
    let row = |it: &KeyDestruction| html! { td { (it.namespace) "/" (it.name) } td { @if let Some(version) = it.version { (version) } @else { "all" } } td { (time(it.at)) } td { code { (it.id) } } };
    html! {
        (table("Scheduled for destruction, and not destroyed yet", &["Key", "Version", "Due", "Id"], &report.scheduled_for_destruction, row))
        (table("Destroyed keys, at any time", &["Key", "Version", "Destroyed", "Id"], &report.destroyed, row))
        (records(report, "Destructions scheduled or cancelled in the period", &report.records.scheduling))
        (records(report, "Keys and versions destroyed in the period", &report.records.destructions))
        p.note { "A backup from before a destruction still holds the key, wrapped under a KEK." }
    }
}

fn backups(report: &Report) -> Markup {
    html! {
        dl {
            dt { "Last scheduled backup, verified" } dd { (optional_time(report.cluster.last_backup_at)) }
            @if let Some(failure) = &report.cluster.backup_failure { dt { "Last failure" } dd { (failure) } }
            dt { "Recovery kits" } dd { (list(&report.cluster.recovery_kits)) }
            dt { "Last restore drill" } dd { @if let Some(last) = &report.cluster.last_drill { (drill(last)) } @else { "none" } }
        }
        (records(report, "Backups downloaded in the period", &report.records.backups))
    }
}

fn drill(Drill { recorded_at, passed, result }: &Drill) -> Markup {
    html! {
        (time(*recorded_at)) ": " @if *passed { "passed" } @else { b { "failed" } }
        @if let Some(failure) = &result.failure { " (" (failure) ")" }
        ", as reported by the operator who ran it. Keys: " (result.keys) ", versions: " (result.versions)
        ", versions that could not be unwrapped: " (result.failed_versions) ". "
        small { "Backup of cluster " (result.cluster_id) " at index " (result.index) @if let Some(kit) = &result.kit { ", recovery kit " (kit) } }
    }
}

fn hsms(Report { cluster, .. }: &Report) -> Markup {
    html! {
        dl {
            dt { "Key-encryption key (KEK)" } dd { "epoch " (cluster.kek_epoch) ", created " (optional_time(cluster.kek_made_at)) }
            dt { "Lost HSMs" } dd { (list(&cluster.lost_hsms)) }
        }
        (table("Slots", &["Node", "Zone", "Kind", "State", "Profile"], &cluster.hsms, |it| html! {
            td { (it.node) } @for value in [&it.zone, &it.kind, &it.state, &it.profile] { td { (value.as_deref().unwrap_or("-")) } }
        }))
    }
}

fn audit_log(report: &Report) -> Markup {
    let log = &report.log;
    html! {
        dl {
            dt { "Records searched" } dd { (log.minimum) " to " (log.size.saturating_sub(1)) }
            dt { "Oldest record" } dd { (optional_time(log.oldest_record_at)) }
            dt { "No longer available" } dd { @if log.minimum == 0 { "none" } @else { "records 0 to " (log.minimum - 1) } }
            dt { "Checkpoint" } dd { pre { (log.checkpoint) } }
        }
        (records(report, "Gaps: pruning, restores and recoveries", &report.records.gaps))
    }
}

fn inventory(report: &Report) -> Markup {
    let mut keys: Vec<&ReportKey> = report.keys.iter().collect();
    keys.sort_by_key(|it| it.findings.is_empty());
    let header = [
        "Key",
        "State",
        "Algorithm",
        "Export",
        "Created",
        "Rotated",
        "Period",
        "Rotation",
        "Last used",
        "Findings",
        "Owner",
    ];
    let date = |at: Option<Time>| html! { @if let Some(at) = at { time { (at.to_string()[..10]) } } @else { "-" } };
    table("Keys, those with findings first", &header, &keys, |it| {
        html! {
            td.long { (it.namespace) "/" (it.name) } td { (words(it.state)) } td { (it.algorithm) } td { (it.export) }
            td { (date(Some(it.created_at))) } td { (date(it.last_rotated_at)) }
            td { @if let Some(period) = it.rotation_period { (period) } @else { "-" } } td { (words(it.rotation)) }
            td { (date(it.last_used_at)) } td { (list(it.findings.iter().map(words))) }
            td.long { (it.owner.as_deref().map_or("-", |it| name(report, it))) }
        }
    })
}

fn records(report: &Report, title: &str, entries: &[AuditEntry]) -> Markup {
    table(title, &["Record", "Time", "By", "Action", "Key", "Details"], entries, |it| {
        html! {
            td { (it.leaf) } td { (time(it.at)) } td { (principal(report, &it.principal)) }
            td { (it.action) @if let Some(reason) = &it.reason { " (" (reason) ")" } }
            td { (keys(it)) } td.long { (details(report, it, &[])) }
        }
    })
}

fn keys(record: &AuditEntry) -> Markup {
    html! { @for key in &record.keys { (record.namespace) "/" (key.name.as_ref().unwrap_or(&key.id)) @if key.version > 0 && !record.action.ends_with("_key_destruction") { " v" (key.version) } " " } }
}

fn details(report: &Report, record: &AuditEntry, hidden: &[&str]) -> Markup {
    let is_shown = |detail: &str| !HIDDEN_DETAILS.contains(&detail) && !hidden.contains(&detail);
    html! { @for (detail, value) in record.details.iter().filter(|it| is_shown(it.0)) {
        b { (detail) } " " @if detail == "approvers" { (list(value.split(',').map(|it| name(report, it)))) } @else { (value) } " "
    } }
}

fn table<T>(title: &str, header: &[&str], rows: &[T], cells: impl Fn(&T) -> Markup) -> Markup {
    html! {
        h3 { (title) }
        @if rows.len() > ROWS_MAX { p { b { "These are the first " (ROWS_MAX) " of " (rows.len()) " rows. report.json has all of them." } } }
        @if rows.is_empty() { p.note { "None." } } @else {
            table {
                thead { tr { @for it in header { th { (it) } } } }
                tbody { @for row in rows.iter().take(ROWS_MAX) { "\n" tr { (cells(row)) } } }
            }
        }
    }
}

/// Lists permissions, with each complete group of them as its name.
fn permissions(all: &[&str]) -> String {
    let members = |group| Right::ALL.iter().filter(move |it| it.is_in(&[group]));
    let groups: Vec<_> = RightGroup::ALL
        .iter()
        .copied()
        .filter(|group| members(*group).all(|it| all.contains(&it.as_str())))
        .collect();
    let others = Right::ALL.iter().filter(|it| all.contains(&it.as_str()) && !it.is_in(&groups));
    list(groups.iter().map(|it| it.as_str()).chain(others.map(|it| it.as_str())))
}

fn name<'a>(report: &'a Report, principal: &'a str) -> &'a str {
    report.names.get(principal).map_or(principal, String::as_str)
}

fn principal(report: &Report, id: &str) -> Markup {
    html! { (name(report, id)) @if report.names.contains_key(id) { small { (id) } } }
}

fn time(at: Time) -> Markup {
    html! { time { (at.to_string()[..19].replace('T', " ")) } }
}

fn optional_time(at: Option<Time>) -> Markup {
    at.map_or_else(|| html! { "-" }, time)
}

fn words(word: impl Display) -> String {
    word.to_string().replace('_', " ")
}

fn list(items: impl IntoIterator<Item: Display>) -> String {
    let items: Vec<_> = items.into_iter().map(|it| it.to_string()).collect();
    if items.is_empty() { "none".into() } else { items.join(", ") }
}

fn totals(counts: &BTreeMap<impl Display, u64>) -> String {
    list(counts.iter().map(|(word, count)| format!("{count} {}", words(word))))
}
