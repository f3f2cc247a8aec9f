//! Plain English for the names of actions, permissions, effects and outcomes.

use std::borrow::Cow;

/// Describes an audit action, a permission or an effect as a lower-case verb phrase, such as
/// "schedule a key's destruction". An unknown name is returned with spaces for its underscores.
pub fn action_label(name: &str) -> Cow<'static, str> {
    known_label(name).unwrap_or_else(|| name.replace('_', " ").into())
}

/// Describes the outcome of an audit record.
pub fn outcome_label(name: &str) -> Cow<'static, str> {
    match name {
        "released" | "done" => "succeeded".into(),
        "noted" => "read only".into(),
        "superseded" => "retried".into(),
        "replayed" => "already done".into(),
        "unknown" => "response lost".into(),
        _ => name.replace('_', " ").into(),
    }
}

fn known_label(name: &str) -> Option<Cow<'static, str>> {
    if let Some(label) = request_label(name).or_else(|| event_label(name)) {
        return Some(label.into());
    }
    let (verb, object) = match name {
        "derive" | "wrap" | "unwrap" | "import" | "rotate" | "activate" | "enable" | "disable"
        | "suspend" | "deactivate" | "compromise" | "destroy" | "tag" | "untag" => (name, "key"),
        _ => name.split_once('_')?,
    };
    let verb = match verb {
        "any" => return Some(format!("{} by any means", known_label(object)?).into()),
        "compromise" => return Some(format!("mark {} as compromised", noun(object)?).into()),
        "make" => "create",
        "put" => "set",
        "show" => "view",
        "drop" => "remove",
        "update" => "change",
        _ => verb,
    };
    Some(format!("{verb} {}", noun(object)?).into())
}

/// Translates the part of a name that follows its verb.
fn noun(object: &str) -> Option<String> {
    let words = object.replace('_', " ");
    let phrase = match object {
        "key" | "token" | "join_token" | "node" | "snapshot" | "backup" | "recovery_kit"
        | "data_key" | "data_key_pair" | "public_key" | "certificate" | "client_certificate"
        | "policy" | "namespace" | "principal" | "credential" | "machine" | "machine_secret"
        | "report" | "grant" | "role" | "safeguard" | "secret" | "session" | "checkpoint"
        | "description" | "destruction" | "rotation" => return Some(format!("a {words}")),
        "alias" | "access_key" | "approval_rule" | "audit_sink" | "expiry" => {
            return Some(format!("an {words}"));
        }
        "cluster" | "inventory" | "policy_schema" | "backup_recipient" | "wrapping_key"
        | "operators" | "settings" => return Some(format!("the {words}")),
        "key_destruction" => "a key's destruction",
        "version_destruction" => "a key version's destruction",
        "version" => "a key version",
        "wrapped_data_key" => "an encrypted data key",
        "wrapped_data_key_pair" => "an encrypted data key pair",
        "key_name" => "a key's name",
        "digest" => "a key's digest",
        "transit_key" | "unnamed_key" => "a key",
        "transit_version" => "a Vault key version",
        "object" => "a KMIP object",
        "material" | "key_material" => "key material",
        "binding" => "a role binding",
        "bindings" => "role bindings",
        "policy_document" => "an AWS key policy",
        "issuer" => "an identity provider",
        "issuers" | "login_issuers" => "identity providers",
        "approval" => "an approval request",
        "approvals" => "approval requests",
        "session_access_key" => "a temporary access key",
        "sign_in_link" => "a sign-in link",
        "audit" | "audit_log" => "the audit log",
        "audit_entry" => "an audit record",
        "tile" => "a part of the audit log",
        "activity" => "a summary of activity",
        "join" => "a new node",
        "joins" => "requests to join",
        "leader" => "the leadership",
        "kek" => "the key-encryption key",
        "epoch" | "escrowed_epoch" => "a key-encryption key",
        "ca" => "the cluster's CA",
        "former_ca" | "former_authority" => "the previous CA",
        "drill" => "a restore drill",
        "primary" => "the primary key version",
        "mac" => "a MAC",
        "csr" => "a certificate request",
        "jwks" => "published public keys",
        "self" => "their own identity",
        "first_token" => "the first token",
        "seen_tokens" => "recently used tokens",
        _ if object.ends_with('s') => &words,
        _ => return None,
    };
    Some(phrase.to_owned())
}

/// The labels of the requests and effects whose names are not a verb and its object.
fn request_label(name: &str) -> Option<&'static str> {
    Some(match name {
        "create_ca" => "create a CA",
        "list_cas" => "list CAs",
        "show_certificate_authority" => "view a CA",
        "show_ca_csr" => "view a CA's certificate request",
        "set_ca_certificate" => "store a CA's certificate",
        "roll_over_ca" => "give a CA a new key",
        "show_ca_certificate" => "fetch a CA's certificate",
        "show_crl" => "fetch a revocation list",
        "put_profile" => "set a certificate profile",
        "list_profiles" => "list certificate profiles",
        "show_profile" => "view a certificate profile",
        "delete_profile" => "delete a certificate profile",
        "issue_certificate" | "finalize_acme_order" => "issue a certificate",
        "revoke_issued" | "revoke_through_acme" => "revoke an issued certificate",
        "create_acme_binding" => "create an ACME binding",
        "list_acme_bindings" => "list ACME bindings",
        "delete_acme_binding" => "delete an ACME binding",
        "read_acme" => "view an ACME account or order",
        "change_acme_account" => "register or change an ACME account",
        "create_acme_order" => "order a certificate through ACME",
        "xks_metadata" => "describe a key to AWS",
        "xks_encrypt" => "encrypt for AWS",
        "xks_decrypt" => "decrypt for AWS",
        "live" | "ready" | "settled" | "health" => "check a node's health",
        "openapi" => "view the API description",
        "encrypt" | "raw_encrypt" => "encrypt",
        "decrypt" | "decrypt_any" | "raw_decrypt" => "decrypt",
        "reencrypt" => "re-encrypt",
        "reencrypt_from" => "re-encrypt from a key",
        "reencrypt_to" => "re-encrypt to a key",
        "sign" => "sign",
        "verify" => "verify a signature",
        "mac" => "compute a MAC",
        "hash" => "compute a hash",
        "agree" => "agree on a shared secret",
        "encapsulate" => "encapsulate a secret",
        "decapsulate" => "decapsulate a secret",
        "draw_random" => "generate random bytes",
        "back_up_key" => "back up a key",
        "import_parameters" | "make_import_parameters" => "prepare an import",
        "authenticate" => "authenticate",
        "login" => "sign in",
        "logout" => "sign out",
        "record" => "record a request",
        "catch_up" => "catch up with the leader",
        "explain" => "explain an access decision",
        "who_can" => "list who has access",
        "who_could" => "list who had access",
        "purge_copies" => "request a purge of destroyed keys",
        "certify_destruction" => "write a destruction certificate",
        "request_approval" => "request approval",
        "approve" => "approve a request",
        "reject" => "reject a request",
        "grant_joins" => "approve new nodes in advance",
        "tail_audit" => "follow the audit log",
        "prove_consistency" => "prove the audit log's consistency",
        "tag_text" => "hash a text for an audit search",
        _ => return None,
    })
}

/// The labels of what the cluster does by itself.
fn event_label(name: &str) -> Option<&'static str> {
    Some(match name {
        "began" | "begin_audit" => "start the audit log",
        "log_key" | "add_audit_key" => "create a key for the audit log",
        "pruned" => "delete old audit records",
        "succeeded" => "restore or recover the cluster",
        "strangers" => "count unauthenticated requests",
        "term_began" => "elect a leader",
        "answers_lost" => "record lost responses",
        "switch_format" => "finish an upgrade",
        "begin_access" => "start access control",
        "begin_certificate_names" => "record the cluster's host names",
        "record_founding" => "record the cluster's creation",
        "request_join" | "apply_to_join" => "ask to join the cluster",
        "admit_granted" => "admit a new node",
        "set_standing" | "set_role" | "move_member" => "change a node's membership",
        "advance_authority" => "continue a CA rotation",
        "record_purge" => "confirm a purge of destroyed keys",
        "publish_crl" => "sign a revocation list",
        "rewrap" => "rewrap keys",
        "rotate_exposed" => "rotate exposed keys",
        "rotate_succeeded" => "rotate keys after a restore",
        "note_groups" => "record a user's groups",
        "note_keys" => "record an identity provider's keys",
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Action, Effect, GrantOperation, Right, RightGroup};

    #[test]
    fn every_action_permission_and_effect_has_a_label() {
        let names = (Action::ALL.iter().map(|action| action.as_str()))
            .chain(Right::ALL.iter().map(|right| right.as_str()))
            .chain(RightGroup::ALL.iter().map(|group| group.as_str()))
            .chain(GrantOperation::ALL.iter().map(|operation| operation.as_str()))
            .chain(Effect::ALL.iter().map(|effect| effect.as_str()));
        let missing: Vec<_> = names.filter(|name| known_label(name).is_none()).collect();
        assert!(missing.is_empty(), "these names need a label: {missing:?}");
    }

    #[test]
    fn labels_are_verb_phrases() {
        for (name, label) in [
            ("schedule_key_destruction", "schedule a key's destruction"),
            ("put_issuer", "set an identity provider"),
            ("list_access_keys", "list access keys"),
            ("compromise", "mark a key as compromised"),
            ("any_destroy", "destroy a key by any means"),
            ("from_a_later_release", "from a later release"),
        ] {
            assert_eq!(action_label(name), label);
        }
    }
}
