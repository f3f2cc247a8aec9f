//! Puts a destruction certificate into words, and renders it as one printable page.

use maud::{Markup, html};
use model_types::{Origin, State, action_label};

use super::{Certificate, NodeState};
use crate::report::links;
use crate::report::page::{document, list, name, optional_time, principal, table, time, words};

pub(super) const LIMITS: &[&str] = &[
    "This certificate states what the cluster recorded. It cannot show that no other copy exists.",
    "Requesters and approvers are principals. The evidence report shows whether one person could \
     act as several.",
    "Each node reports on its own files. It deletes them without overwriting them, so the disk, and \
     any snapshot or copy of it, may still hold the wrapped key.",
    "The cluster does not learn when a backup is copied or deleted. A backup contains the KEK, so \
     rotating the KEK does not remove the key from it.",
    "The operators can return the key to the cluster for as long as a backup holds it.",
    "An entry of the kind \"increments\" is a folder with the changes since a full backup. It is \
     listed if the key may have existed while that folder was written.",
    "Backups from before state format 6 are known only if a node found them in its backup folder. \
     A restore loses the records of later backups, and a crash can lose the record of a download.",
    "A backup that its node reported as failed may still have been stored, without a record. A bucket \
     with versioning keeps a deleted backup as an older version.",
    "Imported material, exports, backups of this key alone, and the data keys and derived keys \
     that applications received are outside the cluster's control.",
    "Destroying a CA's key ends no certificate that it has signed. Its intermediate CAs, including \
     external ones, can still issue.",
    "A KMIP Digest counts as an export, because it can replace a long HMAC key or confirm a guess.",
    "The cluster does not compare material. If it was imported or restored as another key too, that \
     key still has it.",
];

pub(super) const LINK_LIMITS: &[&str] = &[
    "This certificate does not show that a private key was erased. The cluster cannot destroy it, \
     and does not learn when the device's own tools do.",
    "Anyone with the token's PIN can still sign with the key, without an audit record.",
    "Requesters and approvers are principals. The evidence report shows whether one person could \
     act as several.",
    "The cluster does not learn when a backup is copied or deleted.",
    "Unlinking a CA's key ends no certificate that it has signed. Its intermediate CAs, including \
     external ones, can still issue.",
];

/// Returns the findings as sentences, most important first.
pub(super) fn summary(certificate: &Certificate) -> Vec<String> {
    let mut sentences = if certificate.unlinked_only {
        link_summary(certificate)
    } else {
        erasure_summary(certificate)
    };
    for recovery in &certificate.recoveries {
        let loss = recovery.destroyed_at.map_or_else(
            || "Versions of the key had been lost before".to_owned(),
            |at| format!("The key had been destroyed before, at {at}"),
        );
        sentences.push(format!(
            "{loss}, and the operators returned it from a backup at {}.",
            recovery.at
        ));
    }
    if !certificate.key.namesakes.is_empty() {
        sentences.push(format!(
            "Earlier keys of this name need their own certificates: {}.",
            list(&certificate.key.namesakes)
        ));
    }
    sentences
}

fn link_summary(Certificate { key, links, backups, .. }: &Certificate) -> Vec<String> {
    let mut sentences = vec![format!(
        "The key {}/{} was only unlinked, at {}. No private key was erased.",
        key.namespace,
        key.former_name.as_ref().unwrap_or(&key.name),
        key.destroyed_at
    )];
    for link in links {
        sentences.push(format!(
            "Unless the device's own tools have destroyed it, the private key of version {} remains \
             in the signing token {} (serial number {}). It was linked as the object {:?}.",
            link.version, link.token, link.device_serial, link.object
        ));
    }
    sentences.push(format!(
        "No node or backup has had the private key through this link. Known backups that may still \
         contain the link: {}. Restore them only with a current tombstone list.",
        backups.len()
    ));
    sentences
}

fn erasure_summary(certificate: &Certificate) -> Vec<String> {
    let Certificate { key, nodes, backups, exports, .. } = certificate;
    let key_name = key.former_name.as_ref().unwrap_or(&key.name);
    let mut sentences = vec![format!(
        "The key {}/{key_name} was destroyed at {}.",
        key.namespace, key.destroyed_at
    )];
    for base in &certificate.derived_from {
        let consequence = if base.state == State::Destroyed {
            "That key is destroyed too, but any copy of it can derive this key again"
        } else {
            "That key still exists, so the cluster can derive this key again"
        };
        sentences.push(format!(
            "It was derived from the key {} ({}). {consequence}.",
            base.name, base.id
        ));
    }
    if certificate.nodes_clean {
        sentences.push(
            "The nodes are clean: every member has confirmed that its files hold no copy.".into(),
        );
    }
    for node in nodes.iter().filter(|node| node.state != NodeState::Clean) {
        let finding = if node.removed {
            "was removed and never confirmed. Its disk may hold copies until you wipe it"
        } else if node.state == NodeState::OldData {
            "may hold copies until you delete the old replica (replica.before-*) in its data directory"
        } else {
            "has never confirmed, and may hold copies. A running member purges them within a day"
        };
        sentences.push(format!("{} (id {}) {finding}.", node.name, node.id));
    }
    for cluster in &certificate.earlier_clusters {
        sentences.push(format!(
            "This cluster replaced the cluster {} at {}. That cluster's disks may hold copies.",
            cluster.id, cluster.replaced_at
        ));
    }
    let certain = backups.iter().filter(|backup| backup.certain).count();
    let count = match backups.len() - certain {
        0 => certain.to_string(),
        possible => format!("{certain} for certain, and possibly {possible} more"),
    };
    sentences.push(format!("Known backups that still contain the key: {count}."));
    if !backups.is_empty() {
        sentences.push("The certificate lists them. Delete every copy of each, but only once a newer full backup is stored.".into());
    }
    sentences.push(format!("Recorded exports, digests, and backups of this key alone: {exports}."));
    if !certificate.records.derivations.is_empty() {
        sentences.push(
            "Other keys were derived from it. They need their own certificates, and one of them may \
             reveal it."
                .into(),
        );
    }
    if key.origin == Origin::External.as_str() {
        // A client can link an imported object to any base.
        let sentence = if certificate.derived_from.is_empty() {
            "Its material was imported, so its source may still have a copy."
        } else {
            "If a client set that link by hand, the material came from outside, where a copy may exist."
        };
        sentences.push(sentence.into());
    }
    if !certificate.log_covers_key {
        sentences.push(
            "The audit log does not cover the key's whole life, so exports may be missing.".into(),
        );
    }
    sentences
}

pub(super) fn render(certificate: &Certificate) -> String {
    let Certificate { key, names, records, .. } = certificate;
    let mut quoted: Vec<_> = records.all().collect();
    quoted.sort_by_key(|entry| entry.leaf);
    quoted.dedup_by_key(|entry| entry.leaf);
    let is_link = certificate.unlinked_only;
    let backups_title =
        format!("Known backups that still contain the {}", if is_link { "link" } else { "key" });
    let body = html! {
        ul { @for sentence in &certificate.summary { li { (sentence) } } }
        p.note {
            "The cluster " (certificate.cluster) " wrote this page at " (time(certificate.created_at)) " for "
            (name(names, &certificate.created_by)) ". Times are in UTC. To check it, run "
            code { "strongroom report verify DIR --operators FILE" } "."
        }
        "\n" h2 { "Destruction" }
        dl {
            dt { "Key" } dd { (key.namespace) "/" (key.former_name.as_ref().unwrap_or(&key.name)) small { (key.id) } }
            dt { "Material" } dd { (key.algorithm) ", " (words(&key.origin)) }
            dt { "Versions" } dd { (key.versions) }
            dt { "Created" } dd { (time(key.created_at)) }
            (request(certificate))
            dt { @if is_link { "Unlinked" } @else { "Destroyed" } } dd {
                (time(key.destroyed_at))
                @if key.destroyed_by_restore {
                    ". A restore repeated the destruction from the operators' tombstone list. If that list had no times, this is the time of the restore."
                }
            }
        }
        (links::render("Private keys that remain in their signing tokens", &certificate.links))
        "\n" h2 { "Copies" }
        @if is_link { p { "These tables concern only the link and its public key, not the private key." } }
        (table!("Nodes", &certificate.nodes, |node|
            "Node" => { (node.name) " (id " (node.id) ")" }
            "Role" => { (node.role) @if node.removed { ", removed" } }
            "State" => { @match node.state {
                NodeState::Clean => { "clean" }
                NodeState::OldData => { b { "keeps an old replica" } }
                NodeState::NeverConfirmed => { b { "never confirmed" } }
            } }
            "Finished" => { (optional_time(node.finished_at)) }
        ))
        (table!(&backups_title, &certificate.backups, |backup|
            "File" => { (backup.file.as_deref().unwrap_or("not known")) small { (backup.id) } }
            "Kind" => { (words(backup.kind)) }
            "Made" => { @if let Some(at) = backup.restored_at { "before " (time(at)) } @else { (optional_time(backup.made_at)) } }
            "Recorded by" => { (backup.node) }
            "Log index" => { (backup.index) }
            "Contains the key" => { @if backup.certain { "yes" } @else { "possibly" } }
        ))
        "\n" h2 { "What this certificate does not show" }
        ul { @for limit in certificate.limits { li { (limit) } } }
        "\n" h2 { "Evidence" }
        (table!("Audit records, including exports", quoted, |entry|
            "Time" => { (time(entry.at)) }
            "Who" => {
                @if let Some(node) = certificate.nodes.iter().find(|node| entry.node_in_detail("node") == Some(node.id)) {
                    (node.name)
                } @else { (principal(names, &entry.principal)) }
            }
            "Action" => { (action_label(&entry.action)) }
            "Record" => { (entry.leaf) }
        ))
    };
    document("Strongroom destruction certificate", certificate.created_at, &body)
}

fn request(Certificate { request, names, .. }: &Certificate) -> Markup {
    let Some(request) = request else {
        return html! { dt { "Requested by" } dd { "Not known: this cluster has no record of the request." } };
    };
    html! {
        dt { "Requested by" } dd { (principal(names, &request.by)) }
        dt { "Requested" } dd { (time(request.at)) @if request.by_expiry { ", through the key's expiry date" } }
        @if let Some(reason) = &request.reason { dt { "Reason given" } dd { (reason) } }
        dt { "Approved by" } dd {
            @match request.approvers.as_deref() {
                None => { "Not known: the audit log no longer has the request." }
                Some([]) => { "No approval was required." }
                Some(approvers) => { @for approver in approvers { div { (principal(names, approver)) } } }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use values::Time;

    use super::super::{DestroyedKey, KeyRecords};
    use super::*;

    #[test]
    fn the_certificate_of_a_linked_key_claims_no_erasure() {
        let key = DestroyedKey {
            id: String::new(),
            namespace: "default".into(),
            name: "release".into(),
            former_name: None,
            namesakes: Vec::new(),
            algorithm: "rsa-3072".into(),
            origin: Origin::Linked.to_string(),
            versions: 1,
            created_at: Time(1),
            destroyed_at: Time(2),
            destroyed_by_restore: false,
        };
        let mut certificate = Certificate {
            version: 1,
            created_at: Time(3),
            created_by: String::new(),
            cluster: String::new(),
            summary: Vec::new(),
            key,
            unlinked_only: true,
            links: vec![links::example()],
            request: None,
            recoveries: Vec::new(),
            nodes_clean: true,
            nodes: Vec::new(),
            earlier_clusters: Vec::new(),
            backups: Vec::new(),
            exports: 0,
            derived_from: Vec::new(),
            log_covers_key: true,
            limits: LINK_LIMITS,
            names: BTreeMap::new(),
            records: KeyRecords::default(),
        };
        certificate.summary = summary(&certificate);
        for text in [render(&certificate), serde_json::to_string(&certificate).unwrap()] {
            for part in ["only unlinked", "remains in the signing token vault-room", "SN-7"] {
                assert!(text.contains(part), "{part}: {text}");
            }
            for part in ["was destroyed", "Destroyed", "nodes are clean"] {
                assert!(!text.contains(part), "{part}: {text}");
            }
        }
    }
}
