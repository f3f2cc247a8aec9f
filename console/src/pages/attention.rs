//! Decides what needs attention, from the API's responses.

use wire::{
    AuditStatus, BackupStatus, ClientCertificate, ClusterStatus, Finding, HsmState,
    InventoryCounts, NodeStatus, Sink, Span, StorageState, Time,
};

use crate::format::{DAY, count, relative, sentence};
use crate::url::Url;

const CERTIFICATE_WARNING: u64 = 30 * DAY;
/// The threshold of the alert `StrongroomBackupBehind`.
const BACKUP_LAG_SECONDS_MAX: u64 = 60;
/// How far the clocks of two nodes may differ.
const CLOCK_TOLERANCE: Span = Span(5 * 60 * 1000);

#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(super) enum Severity {
    Urgent,
    Warning,
}

#[derive(Debug)]
pub(super) struct Item {
    pub(super) severity: Severity,
    pub(super) problem: String,
    pub(super) advice: String,
    pub(super) link: Option<Url>,
    /// The shell commands that fix the problem.
    pub(super) fix: Option<String>,
}

impl Severity {
    fn item(self, problem: impl Into<String>, advice: &str, link: Option<Url>) -> Item {
        Item { severity: self, problem: problem.into(), advice: sentence(advice), link, fix: None }
    }
}

pub(super) fn keys(counts: &InventoryCounts) -> Vec<Item> {
    let findings = [
        (
            Severity::Urgent,
            "compromised",
            "marked as compromised",
            "Move the data to another key before you destroy a compromised one",
        ),
        (
            Severity::Warning,
            "rotation_overdue",
            "overdue for rotation",
            "The leader's log says why a scheduled rotation fails",
        ),
        (
            Severity::Warning,
            "unused",
            "unused for 90 days",
            "Disable any key that is no longer needed",
        ),
    ];
    let item = |(severity, finding, text, advice): (Severity, &str, &str, &str)| {
        let problem = format!("{} {text}", count(*counts.findings.get(finding)?, "key"));
        Some(severity.item(problem, advice, Some(Url::new("/ui/keys").query("finding", finding))))
    };
    findings.into_iter().filter_map(item).collect()
}

pub(super) fn approvals(
    pending: &[wire::Approval],
    approved: &[wire::Approval],
    user: &str,
) -> Vec<Item> {
    let for_user = pending.iter().filter(|approval| approval.may_approve).count();
    let ready = approved.iter().filter(|approval| approval.requester == user).count();
    let kinds = [
        (for_user, "waiting for your approval", "pending"),
        (pending.len() - for_user, "waiting for the approval of others", "pending"),
        (ready, "of yours approved and not yet executed", "approved"),
    ];
    let item = |(number, text, state): (usize, &str, &str)| {
        Severity::Warning.item(
            format!("{} {text}", count(number as u64, "request")),
            "",
            Some(Url::new("/ui/approvals").query("state", state)),
        )
    };
    kinds.into_iter().filter(|kind| kind.0 > 0).map(item).collect()
}

/// Presents a finding of `strongroom doctor`.
pub(super) fn finding(Finding { id, severity, message, fix }: Finding) -> Item {
    let severity = match severity {
        wire::Severity::Serious | wire::Severity::Unknown => Severity::Urgent,
        wire::Severity::Warning => Severity::Warning,
    };
    let link = match id.as_str() {
        "exposed_keys" => Some(Url::new("/ui/keys").query("finding", "exposed")),
        "fault_tolerance" | "node_down" | "hsm_unavailable" | "low_disk_space" | "node_warning"
        | "backup_behind" | "hsm_mismatch" | "rewrap_blocked" | "state_mismatch" => {
            Some(Url::new("/ui/cluster"))
        }
        _ => None,
    };
    let (problem, advice) = message.split_once(". ").unwrap_or((&message, ""));
    Item { fix: Some(fix), ..severity.item(problem, advice, link) }
}

/// Lists the unfinished rotations, which are not among the findings.
pub(super) fn rotations(status: &ClusterStatus) -> impl Iterator<Item = Item> {
    let keys = (!status.keys_to_rotate.is_empty()).then(|| {
        Severity::Warning.item(
            "Some keys were not rotated after a recovery",
            "`strongroom status` lists them",
            None,
        )
    });
    pending_kek(status).into_iter().chain(keys)
}

pub(super) fn pending_kek(status: &ClusterStatus) -> Option<Item> {
    Some(Severity::Warning.item("A KEK rotation is waiting", &status.describe_pending_kek()?, None))
}

/// Lists what is wrong with the backups, as far as the cluster's status shows it.
pub(super) fn backups(backups: &BackupStatus, now: Time) -> Vec<Item> {
    const ADVICE: &str = "`strongroom doctor` shows the cause";
    let mut items = Vec::new();
    let mut add = |problem: &str, advice: &str| {
        items.push(Severity::Urgent.item(problem, advice, None));
    };
    if let Some(cause) = &backups.failure {
        add("The last full backup failed", cause);
    }
    if backups.last_verified_at.is_some_and(|at| at.0 > now.0 + CLOCK_TOLERANCE.0) {
        add("The last full backup has a time in the future", "Check the nodes' clocks");
    }
    if let Some(chain) = &backups.continuous {
        if let Some(cause) = &chain.failure {
            add("The continuous backup is failing", cause);
        }
        if chain.lag_seconds > BACKUP_LAG_SECONDS_MAX {
            add(&format!("The continuous backup is {} s behind", chain.lag_seconds), ADVICE);
        }
        if chain.complete_at.is_none() {
            add("The continuous backup has no full backup yet", ADVICE);
        } else if !chain.recoverable {
            add("No recovery kit can open the continuous backup", ADVICE);
        }
    }
    items
}

pub(super) fn node(node: &NodeStatus) -> Vec<Item> {
    let item = |severity: Severity, problem: &str, advice: &str| {
        severity.item(
            format!("Node {} {problem}", node.name),
            advice,
            Some(Url::new("/ui/cluster")),
        )
    };
    let mut items = Vec::new();
    if node.phase.is_none() {
        items.push(item(
            Severity::Urgent,
            "does not respond",
            node.no_answer.as_deref().unwrap_or("Check that it is running"),
        ));
    }
    if let Some(hsm) = node.hsm.as_ref().filter(|hsm| hsm.state != HsmState::Healthy) {
        items.push(item(
            Severity::Urgent,
            "cannot use its HSM",
            hsm.reason.as_deref().unwrap_or("Check the node's log"),
        ));
    }
    if node.storage.is_some_and(|storage| storage.state != StorageState::Ok) {
        items.push(item(
            Severity::Urgent,
            "is running out of disk space",
            "Enlarge its volume, or prune the audit log",
        ));
    }
    items.extend(
        node.warnings.iter().map(|warning| item(Severity::Warning, "reports a warning", warning)),
    );
    items
}

/// A user may be allowed to see the audit log's status, its sinks, or both.
pub(super) fn sinks(status: Option<&AuditStatus>, sinks: &[Sink]) -> Vec<Item> {
    let mut failures: std::collections::BTreeMap<_, _> =
        sinks.iter().map(|sink| (&sink.id, &sink.failure)).collect();
    failures.extend(
        status.iter().flat_map(|status| &status.sinks).map(|sink| (&sink.id, &sink.failure)),
    );
    let items = failures.into_iter().filter_map(|(id, failure)| {
        Some(Severity::Urgent.item(format!("Audit sink {id} is failing"), failure.as_ref()?, None))
    });
    items.collect()
}

pub(super) fn audit_log(status: &AuditStatus) -> Option<Item> {
    (status.state != "ok").then(|| {
        let severity = if status.state == "failing" { Severity::Urgent } else { Severity::Warning };
        severity.item(
            format!("The audit log is {}", status.state),
            status.reason.as_deref().unwrap_or_default(),
            None,
        )
    })
}

pub(super) fn certificates(namespace: &str, all: &[ClientCertificate], now: Time) -> Option<Item> {
    let is_lasting =
        |certificate: &ClientCertificate| end_of(certificate).0 > now.0 + CERTIFICATE_WARNING;
    let renewed: std::collections::BTreeSet<_> = all
        .iter()
        .filter(|certificate| is_lasting(certificate))
        .map(|certificate| &certificate.principal)
        .collect();
    let expiring: Vec<_> = all
        .iter()
        .filter(|certificate| {
            end_of(certificate) > now && !renewed.contains(&certificate.principal)
        })
        .collect();
    let first = expiring.iter().min_by_key(|certificate| end_of(certificate))?;
    Some(Severity::Warning.item(
        format!(
            "{} in {namespace} will expire within 30 days",
            count(expiring.len() as u64, "client certificate")
        ),
        &format!("The first is {}, {}", first.name, relative(end_of(first), now)),
        Some(Url::new("/ui/access").query("namespace", namespace).query("view", "certificates")),
    ))
}

pub(super) fn end_of(certificate: &ClientCertificate) -> Time {
    certificate.expires_at.map_or(certificate.not_after, |expiry| expiry.min(certificate.not_after))
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    const NOW: Time = Time(1000 * DAY);

    #[test]
    fn a_healthy_node_needs_nothing_and_each_fault_is_named() {
        let hsm = json!({"hsm": {"kind": "pkcs11", "state": "unhealthy", "profile": ""}});
        for (fault, expected) in [
            (json!({}), None),
            (json!({"phase": null}), Some((Severity::Urgent, "Node n1 does not respond"))),
            (hsm, Some((Severity::Urgent, "Node n1 cannot use its HSM"))),
        ] {
            let mut member = json!({"id": 1, "name": "n1", "address": "", "cordoned": false, "phase": "serving"});
            member.as_object_mut().unwrap().extend(fault.as_object().unwrap().clone());
            let items = node(&from_value(member).unwrap());
            let found: Vec<_> = items.iter().map(|item| (item.severity, &*item.problem)).collect();
            assert_eq!(found, expected.as_slice());
        }
    }

    #[test]
    fn each_fault_of_the_backups_is_named() {
        for (pointer, value, expected) in [
            ("/continuous/lag_seconds", json!(2), None),
            ("/continuous/lag_seconds", json!(61), Some("61 s behind")),
            ("/continuous/failure", json!("403"), Some("is failing")),
            ("/continuous/recoverable", json!(false), Some("No recovery kit")),
            ("/continuous/complete_at", json!(null), Some("no full backup")),
            ("/failure", json!("403"), Some("full backup failed")),
            ("/last_verified_at", json!(Time(NOW.0 + DAY)), Some("in the future")),
        ] {
            let chain = wire::ContinuousBackup {
                complete_at: Some(NOW),
                recoverable: true,
                ..Default::default()
            };
            let mut status = json!({"last_verified_at": NOW, "failure": null, "continuous": chain});
            status["continuous"]["failure"] = json!(null);
            *status.pointer_mut(pointer).unwrap() = value;
            let items = backups(&from_value(status).unwrap(), NOW);
            assert_eq!(items.len(), expected.iter().len(), "{items:?}");
            assert!(expected.is_none_or(|text| items[0].problem.contains(text)), "{items:?}");
        }
    }

    #[test]
    fn a_certificate_that_was_renewed_needs_no_attention() {
        let certificate = |principal: &str, days: u64| -> ClientCertificate {
            let not_after = Time(NOW.0 + days * DAY);
            from_value(json!({"id": "", "name": principal, "principal": principal, "roles": [], "fingerprint": "", "created_at": NOW, "not_after": not_after})).unwrap()
        };
        let all = [certificate("array", 3), certificate("array", 300), certificate("database", 10)];
        assert!(certificates("default", &all[..2], NOW).is_none());
        assert_eq!(
            certificates("default", &all, NOW).unwrap().advice,
            "The first is database, in 10 days."
        );
    }
}
