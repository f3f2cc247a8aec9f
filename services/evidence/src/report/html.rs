//! Renders the evidence report as one printable page.

mod access;
mod dual_control;
mod events;
mod past_access;
mod requirements;
mod sentences;
mod summary;

use maud::{Markup, html};
use values::report::{KeyDestruction, Report, ReportKey};
use values::{Drill, Time};

use self::events::events;
use super::links;
use super::page::{document, list, name, optional_time, table, time, words};

/// A section's id, its title, and the function that renders it.
type Section = (&'static str, &'static str, fn(&Report) -> Markup);
const SECTIONS: &[Section] = &[
    ("summary", "Summary", summary::summary),
    ("incidents", "Incidents", events::incidents),
    ("access-changes", "Access changes", events::access_changes),
    ("access", "Access", access::access),
    ("past-access", "Who could use the keys", past_access::past_access),
    ("dual-control", "Dual control", dual_control::dual_control),
    ("operators", "Operators", operators),
    ("destruction", "Destruction", destruction),
    ("certificates", "Certificates", events::certificates),
    ("backups", "Backups", backups),
    ("hsms", "HSMs", hsms),
    ("audit-log", "Audit log", audit_log),
    ("requirements", "PCI DSS and HIPAA", requirements::requirements),
    ("key-inventory", "Key inventory", inventory),
];

pub(super) fn render(report: &Report) -> String {
    let body = html! {
        dl {
            dt { "Cluster" } dd { (report.cluster.id) }
            dt { "Created" } dd { (time(report.created_at)) " for " (name(&report.names, &report.created_by)) }
            dt { "Period" } dd {
                @if let Some(from) = report.period.from { (time(from)) } @else { "The start of the audit log" }
                " to " (optional_time(report.period.to))
                @if let Some(oldest) = report.log.oldest_record_at.filter(|oldest| report.period.from.is_none_or(|from| from < *oldest)) {
                    ". The audit log begins at " (time(oldest)) "."
                }
            }
        }
        p.note {
            "Times are in UTC. Keys, access and HSMs are shown as they were when the report was created. To check this file, run "
            code { "strongroom report verify DIR --operators FILE" } "."
        }
        nav { @for (id, title, _) in SECTIONS { a href={ "#" (id) } { (title) } " " } }
        @for (id, title, section) in SECTIONS { "\n" h2 id=(id) { (title) } (section(report)) }
    };
    document("Strongroom evidence report", report.created_at, &body)
}

fn operators(report: &Report) -> Markup {
    let access = &report.access;
    html! {
        p { "New nodes, restores and emergency access need signatures from " (access.operator_threshold) " of the operators below. An action without signatures needed only a role." }
        (table!("Operator keys", &access.operators, |(key, name)|
            "Name" => { (name.as_deref().unwrap_or("-")) }
            "Public key" => { code { (key) } }
        ))
        (events(report, "Operator actions in the period", &report.records.operator_actions))
    }
}

fn destruction(report: &Report) -> Markup {
    let keys = |title: &str, rows: &[KeyDestruction]| {
        table!(title, rows, |key|
            "Key" => { span.long { (key.namespace) "/" (key.name) } small { (key.id) } }
            "Version" => { @if let Some(version) = key.version { (version) } @else { "all" } }
            "Time of destruction" => { (time(key.at)) @if key.by_expiry { ", when it expires" } @if key.unlinked_only { ". Only the link: the private key remains in its signing token." } }
        )
    };
    html! {
        p { "A backup or increment from before a destruction still holds the key, wrapped under a key-encryption key. " code { "strongroom key erasure" } " lists the known copies of one key." }
        (keys("Scheduled for destruction, and not destroyed yet", &report.scheduled_for_destruction))
        (keys("Destroyed keys, at any time", &report.destroyed))
        (events(report, "Destructions scheduled or cancelled in the period", &report.records.scheduling))
        (events(report, "Keys and versions destroyed in the period", &report.records.destructions))
    }
}

fn backups(report: &Report) -> Markup {
    html! {
        dl {
            dt { "Last scheduled backup stored" } dd { (optional_time(report.cluster.last_backup_at)) }
            @if let Some(failure) = &report.cluster.backup_failure { dt { "Last failure" } dd { (failure) } }
            dt { "Continuous backup" }
            dd {
                @if let Some(chain) = &report.cluster.continuous_backup {
                    @if let Some(at) = chain.complete_at { "complete up to " (time(at)) ", " (chain.lag_seconds) " s behind" }
                    @else { "waiting for the first full backup" }
                    @if let Some(destination) = &chain.destination { ", in " (destination) }
                    @if let Some(failure) = &chain.failure { ". Last failure: " (failure) }
                } @else { "off" }
            }
            dt { "Recovery kits" } dd { (list(&report.cluster.recovery_kits)) }
            dt { "Last restore drill" } dd { @if let Some(last) = &report.cluster.last_drill { (drill(last)) } @else { "none" } }
            @if let Some(reason) = &report.cluster.drill_needed { dt { "A new drill is needed" } dd { (reason) "." } }
        }
        @if !report.links.is_empty() {
            p { b { "No backup contains the private keys of linked keys" } ", and no drill tests them. The section " a href="#hsms" { "HSMs" } " lists them." }
        }
        (events(report, "Backups downloaded in the period", &report.records.backups))
    }
}

fn drill(Drill { recorded_at, passed, result }: &Drill) -> Markup {
    html! {
        (time(*recorded_at)) ": " @if *passed { "passed" } @else { b { "failed" } }
        @if let Some(failure) = &result.failure { " (" (failure) ")" }
        ", as reported by the operator who ran it. Keys: " (result.keys) ", versions: " (result.versions)
        ", versions that could not be unwrapped: " (result.failed_versions) ". "
        small { "Backup of cluster " (result.cluster_id) " at index " (result.index) @if let Some(kit) = &result.kit { ", recovery kit " (kit) }
            @if let Some(target) = &result.target { ", in " (target.destination) ", for " (target.recipients.join(", ")) } }
    }
}

fn hsms(Report { cluster, links: linked, .. }: &Report) -> Markup {
    let protection = |level: Option<_>| level.map_or("not known", values::KekProtection::as_str);
    html! {
        dl {
            dt { "Key-encryption key (KEK)" } dd { "epoch " (cluster.kek_epoch) ", created " (optional_time(cluster.kek_made_at)) }
            dt { "Protection on the weakest node" } dd { (protection(cluster.protection)) }
            dt { "Lost HSMs" } dd { (list(&cluster.lost_hsms)) }
        }
        (table!("Slots", &cluster.hsms, |hsm|
            "Node" => { (hsm.node) }
            "Zone" => { (hsm.zone.as_deref().unwrap_or("-")) }
            "Kind" => { (hsm.kind.as_deref().unwrap_or("-")) }
            "State" => { (hsm.state.as_deref().unwrap_or("-")) }
            "Protection" => { (protection(hsm.protection)) }
            "Profile" => { (hsm.profile.as_deref().unwrap_or("-")) }
        ))
        (links::render("Linked key versions, whose private keys are in no backup", linked))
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
        (events(report, "Gaps: pruning, restores and recoveries", &report.records.gaps))
    }
}

fn inventory(report: &Report) -> Markup {
    let mut keys: Vec<&ReportKey> = report.keys.iter().collect();
    keys.sort_by_key(|key| key.findings.is_empty());
    let date = |at: Option<Time>| html! { @if let Some(at) = at { time { (at.to_string()[..10]) } } @else { "-" } };
    table!("Keys, those with findings first", keys, |key|
        "Key" => { span.long { (key.namespace) "/" (key.name) } }
        "State" => { (words(key.state)) }
        "Algorithm" => { (key.algorithm) }
        "Export" => { (key.export) }
        "Created" => { (date(Some(key.created_at))) }
        "Rotated" => { (date(key.last_rotated_at)) }
        "Period" => { @if let Some(period) = key.rotation_period { (period) } @else { "-" } }
        "Rotation" => { (words(key.rotation)) }
        "Last used" => { (date(key.last_used_at)) }
        "Findings" => { (list(key.findings.iter().map(words))) }
        "Owner" => { span.long { (key.owner.as_deref().map_or("-", |id| name(&report.names, id))) } }
    )
}
