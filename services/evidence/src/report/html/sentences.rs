//! Describes audit records in sentences, with names instead of ids.

use maud::{Markup, html};
use merkle_log::Leaf;
use model_types::action_label;
use values::report::Report;
use values::{AuditEntry, Span, Time};

use crate::report::collect::principals_in_detail;
use crate::report::page::{list, name, words};

/// Identifiers and hashes, which only `report.json` shows.
const HIDDEN_DETAILS: &str = "approval binding grant hash idempotency_key members number \
    object_id public_key_hash secret_id session signer_keys standing from_checkpoint from_log_key \
    from_root from_term backup_root";

/// An action, and what its caller did. Braces name a detail of the record, or one of the values that
/// [`placeholder`] computes. The first row for which the record has every value is used.
const TEMPLATES: &[(&str, &str)] = &[
    ("create_binding", "gave {subject} the role {role} in {scope}"),
    ("delete_binding", "took the role {removed} in {scope} from {holder}"),
    ("delete_binding", "deleted the role binding {binding} in {scope}"),
    ("create_grant", "allowed {subject} to {operations} with the key {key}, by a grant"),
    ("revoke_grant", "revoked the grant that allowed {holder} to {removed} with the key {key}"),
    ("revoke_grant", "revoked the grant {grant} on the key {key}"),
    ("retire_grant", "retired the grant that allowed {holder} to {removed} with the key {key}"),
    ("retire_grant", "retired the grant {grant} on the key {key}"),
    ("put_policy", "set the policy {policy} of {scope}"),
    ("delete_policy", "deleted the policy {policy} of {scope}"),
    ("issue_certificate", "got a certificate for {names} from the CA {ca}"),
    ("create_ca", "created the CA {ca} with a key that stays in the signing token {signing_token}"),
    ("create_ca", "created the CA {ca}, signed by the CA {parent}"),
    ("create_ca", "created the CA {ca}"),
    (
        "roll_over_ca",
        "gave the CA {ca} its key version {version}, which stays in the signing token {signing_token}",
    ),
    ("roll_over_ca", "gave the CA {ca} its key version {version}"),
    ("put_profile", "set the profile {profile} of the CA {ca}"),
    ("delete_profile", "deleted the profile {profile} of the CA {ca}"),
    (
        "create_acme_binding",
        "created the ACME binding {name} under the profile {profile} of the CA {ca}",
    ),
    ("revoke_issued", "revoked the certificate {serial} of the CA {ca}"),
    ("put_approval_rule", "set the approval rule {rule} of {scope}"),
    ("delete_approval_rule", "deleted the approval rule {rule} of {scope}"),
    ("put_issuer", "set the identity provider {issuer}"),
    ("delete_issuer", "deleted the identity provider {issuer}"),
    ("create_token", "created the token {token}"),
    ("revoke_token", "revoked the token {token}"),
    ("create_machine", "created the machine {machine}"),
    ("revoke_machine", "revoked the machine {name}"),
    ("create_machine_secret", "created a secret for the machine {machine}"),
    ("revoke_machine_secret", "revoked a secret of the machine {machine}"),
    ("register_certificate", "registered a client certificate for {subject}"),
    ("create_access_key", "created an access key for {subject}"),
    ("revoke_principal", "revoked the credentials of {subject}"),
    ("freeze_namespace", "froze the namespace {name}"),
    ("thaw_namespace", "thawed the namespace {name}"),
    ("delete_namespace", "deleted the namespace {name}"),
    ("recover_access", "created the administrator {administrator}, who has every role"),
    ("recover_access", "created the emergency token {token}, which has every role"),
    ("remove_node", "removed the node {name}, whose HSM was reported as lost at {lost_at}"),
    ("remove_node", "removed the node {name}"),
    ("approve_join", "admitted the node {name}"),
    ("admit_granted", "admitted the node {name}"),
    ("succeeded", "{cause} the cluster"),
    ("pruned", "deleted the audit records before record {before}"),
];

/// Renders an audit record as a sentence, followed by the fields that the sentence does not
/// mention.
pub(super) fn describe(report: &Report, record: &AuditEntry) -> Markup {
    let (template, predicate) = (TEMPLATES.iter())
        .filter(|(action, _)| *action == record.action)
        .find_map(|(_, template)| {
            Some((*template, fill(template, &|name| placeholder(report, record, name))?))
        })
        .unwrap_or_else(|| ("", past_tense(&operation(&record.action, record))));
    let actor = match record.principal.as_str() {
        "cluster" if record.details.contains_key("signers") => "The operators",
        "cluster" => "The cluster",
        principal => name(&report.names, principal),
    };
    html! { b { (actor) } " " (predicate) "." (details(report, record, template)) }
}

/// Returns the label of `action`, with the keys of `record` as its object.
pub(super) fn operation(action: &str, record: &AuditEntry) -> String {
    let label = action_label(action);
    let Some(first) = record.keys.first() else { return label.into_owned() };
    let names = record.keys.iter().map(|key| key.name.as_ref().unwrap_or(&key.id));
    let keys = list(names.map(|name| format!("{}/{name}", record.namespace)));
    with_key(&label, &keys, first.version)
}

fn with_key(label: &str, key: &str, version: u32) -> String {
    let key = format!("the key {key}");
    let (generic, specific) = match (label.contains("a key version"), version) {
        (true, 0) => ("a key version", format!("a version of {key}")),
        (true, _) => ("a key version", format!("version {version} of {key}")),
        (false, _) => ("a key", key),
    };
    match label.split_once(generic) {
        Some((verb, rest)) => match rest.strip_prefix("'s") {
            Some(property) => format!("{verb}the{property} of {specific}"),
            None => format!("{verb}{specific}{rest}"),
        },
        None if version > 0 => format!("{label} for version {version} of {specific}"),
        None => format!("{label} for {specific}"),
    }
}

fn past_tense(phrase: &str) -> String {
    let (verb, rest) = phrase.split_at(phrase.find(' ').unwrap_or(phrase.len()));
    match verb {
        "set" => phrase.to_owned(),
        "withdraw" => format!("withdrew{rest}"),
        "give" => format!("gave{rest}"),
        "cancel" | "pin" | "transfer" => format!("{verb}{}ed{rest}", &verb[verb.len() - 1..]),
        _ => format!("{}ed{rest}", verb.trim_end_matches('e')),
    }
}

/// Replaces each `{name}` in the template. Returns `None` if a value is missing.
fn fill(template: &str, value: &dyn Fn(&str) -> Option<String>) -> Option<String> {
    let parts = template.split(['{', '}']).enumerate();
    parts
        .map(|(index, part)| if index % 2 == 0 { Some(part.into()) } else { value(part) })
        .collect()
}

fn placeholder(report: &Report, record: &AuditEntry, placeholder: &str) -> Option<String> {
    let removed = report.removed_access.get(&record.leaf);
    Some(match placeholder {
        "holder" => name(&report.names, &removed?.holder).to_owned(),
        "removed" => list(removed?.allowed.iter().map(|allowed| action_label(allowed))),
        "cause" => record.reason.clone()?,
        "lost_at" => report.hsms_lost_at.get(&record.node_in_detail("node")?)?.to_string(),
        detail => detail_value(report, record, detail, record.details.get(detail)?),
    })
}

/// Lists the details of a record, except those that `template` names in braces.
pub(super) fn details(report: &Report, record: &AuditEntry, template: &str) -> Markup {
    let has = |detail: &str| record.details.contains_key(detail);
    let is_shown = |detail: &str| match detail {
        "name" if has("machine") => false,
        "token" if has("administrator") => false,
        "constrained" => record.details[detail] == "true",
        "node" => !has("name"),
        "roles" => !has("bindings"),
        "text" => false,
        _ => {
            !HIDDEN_DETAILS.split(' ').any(|hidden| hidden == detail)
                && !template.contains(&format!("{{{detail}}}"))
        }
    };
    let shown: Vec<_> = (record.details.iter().filter(|(detail, _)| is_shown(detail)))
        .filter(|(_, value)| !is_keyed_hash(value))
        .map(|(detail, value)| {
            format!("{}: {}", detail_label(detail), detail_value(report, record, detail, value))
        })
        .collect();
    html! {
        @if !shown.is_empty() { .note.long { (shown.join("; ")) } }
        @if let Some(text) = record.details.get("text") { pre { (text) } }
    }
}

/// The audit log replaces sensitive texts by a keyed hash, which tells a reader nothing.
fn is_keyed_hash(value: &str) -> bool {
    let parts = value.strip_prefix('v').and_then(|rest| rest.split_once(':'));
    value == "untagged"
        || parts.is_some_and(|(version, hash)| {
            version.parse::<u32>().is_ok() && hex::decode_to_slice(hash, &mut [0; 16]).is_ok()
        })
}

fn detail_label(detail: &str) -> String {
    if let Some(attribute) = detail.strip_prefix("device_claims.") {
        return format!("the device claims \"{}\"", words(attribute));
    }
    words(match detail {
        "ttl" => "valid for",
        "session_ttl" => "sessions last",
        "after" => "waiting period",
        "bindings" => "roles",
        "approvers" => "approved by",
        "signers" => "signed by",
        _ => detail,
    })
}

fn detail_value(report: &Report, record: &AuditEntry, detail: &str, value: &str) -> String {
    let principals = principals_in_detail(detail, value);
    let readable = match detail {
        _ if !principals.is_empty() => {
            Some(list(principals.iter().map(|id| name(&report.names, id))))
        }
        // The caller's own credential is a later detail of the same name, which replaces the
        // affected credential in `record.details`.
        "certificate" | "access_key" => {
            Leaf::parse(&record.bytes.0).ok().and_then(|leaf| leaf.detail(detail).map(Into::into))
        }
        "roles" | "signers" => Some(list(value.split(','))),
        "scope" => Some(scope(value)),
        "key" => Some(format!("{}/{value}", record.namespace)),
        "operations" => Some(list(value.split(',').map(action_label))),
        "bindings" => {
            let bindings = value.split(',').filter_map(|binding| binding.split_once('@'));
            Some(list(bindings.map(|(role, place)| format!("{role} in {}", scope(place)))))
        }
        "expires_at" | "not_before" | "until" => value.parse().ok().map(|ms| Time(ms).to_string()),
        _ if detail.ends_with("ttl") || detail.ends_with("after") => {
            value.parse::<Span>().ok().map(|span| span.to_string())
        }
        _ => None,
    };
    readable.unwrap_or_else(|| value.to_owned())
}

/// Turns a scope such as `namespace:billing` into "the namespace billing".
pub(super) fn scope(scope: &str) -> String {
    format!("the {}", scope.replacen(':', " ", 1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_label_becomes_a_sentence_about_one_key() {
        for (action, version, sentence) in [
            ("schedule_key_destruction", 3, "scheduled the destruction of the key a/b"),
            (
                "cancel_version_destruction",
                2,
                "cancelled the destruction of version 2 of the key a/b",
            ),
            ("compromise_version", 2, "marked version 2 of the key a/b as compromised"),
            ("destroy_version", 0, "destroyed a version of the key a/b"),
            ("delete_key_material", 1, "deleted key material for version 1 of the key a/b"),
            ("set_tags", 0, "set tags for the key a/b"),
            ("link_key", 0, "linked the key a/b in a signing token"),
            ("link_version", 2, "linked version 2 of the key a/b in a signing token"),
        ] {
            assert_eq!(past_tense(&with_key(&action_label(action), "a/b", version)), sentence);
        }
    }

    #[test]
    fn a_claim_is_attributed_to_the_device() {
        let label = detail_label("device_claims.never_extractable");
        assert_eq!(label, "the device claims \"never extractable\"");
    }

    #[test]
    fn a_template_needs_every_value_and_does_not_expand_it() {
        let value = |name: &str| (name == "token").then(|| "{role}".to_owned());
        assert_eq!(fill("revoked {token} today", &value).unwrap(), "revoked {role} today");
        assert_eq!(fill("gave {token} {role}", &value), None);
    }
}
