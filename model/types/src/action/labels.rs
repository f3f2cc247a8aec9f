//! Plain English for the names of actions, permissions, effects and outcomes.

use std::borrow::Cow;

use crate::Action;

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
    if let Some(effect) = name.strip_prefix("any_") {
        return Some(format!("{} by any means", known_label(effect)?).into());
    }
    let action = Action::ALL.iter().find(|action| action.as_str() == name);
    let label = action.map(|action| action.label());
    label.or_else(|| permission_label(name)).or_else(|| event_label(name)).map(Cow::Borrowed)
}

/// The labels of the permissions, groups, grant operations and effects that no action is named after.
fn permission_label(name: &str) -> Option<&'static str> {
    Some(match name {
        "use_keys" => "use keys",
        "delegate_keys" => "delegate keys",
        "export_keys" => "export keys",
        "manage_keys" => "manage keys",
        "revoke_keys" => "revoke keys",
        "read_keys" => "read keys",
        "manage_access" => "manage access",
        "revoke_access" => "revoke access",
        "read_access" => "read access",
        "approve_changes" => "approve changes",
        "run_cluster" => "run the cluster",
        "read_cluster" => "read the cluster",
        "read_audit_log" | "read_audit" => "read the audit log",
        "manage_audit" => "manage the audit log",
        "reencrypt_from" => "re-encrypt from a key",
        "reencrypt_to" => "re-encrypt to a key",
        "import_parameters" => "prepare an import",
        "export_audit" => "export the audit log",
        "put_audit_sink" => "set an audit sink",
        "return_secret" => "return a secret",
        "release_material" => "release key material",
        "import" => "import a key",
        "rotate" => "rotate a key",
        "schedule_rotation" => "schedule a rotation",
        "stop_rotation" => "stop a rotation",
        "activate" => "activate a key",
        "enable" => "enable a key",
        "disable" => "disable a key",
        "suspend" => "suspend a key",
        "deactivate" => "deactivate a key",
        "compromise" => "mark a key as compromised",
        "destroy" => "destroy a key",
        "set_expiry" => "set an expiry",
        "cancel_destruction" => "cancel a destruction",
        "assign_role" => "assign a role",
        "widen_access" => "widen access",
        "remove_safeguard" => "remove a safeguard",
        "set_description" => "set a description",
        "tag" => "tag a key",
        "untag" => "untag a key",
        "create_alias" => "create an alias",
        "move_alias" => "move an alias",
        "make_wrapped_data_key" => "create an encrypted data key",
        "make_wrapped_data_key_pair" => "create an encrypted data key pair",
        _ => return None,
    })
}

/// The labels of what the cluster does by itself, unless the name says it well enough.
fn event_label(name: &str) -> Option<&'static str> {
    Some(match name {
        "switch_format" => "finish an upgrade",
        "begin_audit" | "began" => "start the audit log",
        "begin_access" => "start access control",
        "begin_certificate_names" => "record the cluster's host names",
        "propose_epoch" | "propose_escrowed_epoch" => "propose a key-encryption key",
        "acknowledge_epoch" => "acknowledge a key-encryption key",
        "rewrap" => "rewrap keys",
        "retire_epoch" => "retire a key-encryption key",
        "forget_epoch" => "forget a key-encryption key",
        "advance_authority" => "continue a CA rotation",
        "rotate_exposed" => "rotate exposed keys",
        "rotate_succeeded" => "rotate keys after a restore",
        "request_join" | "apply_to_join" => "ask to join the cluster",
        "admit_granted" => "admit a new node",
        "move_member" | "set_standing" | "set_role" => "change a node's membership",
        "claim_first_token" => "claim the first token",
        "replace_first_token" => "replace the first token",
        "note_keys" => "record an identity provider's keys",
        "note_groups" => "record a user's groups",
        "record_backup" => "record a backup",
        "record_purge" => "confirm a purge of destroyed keys",
        "publish_crl" => "sign a revocation list",
        "add_audit_key" | "log_key" => "create a key for the audit log",
        "pruned" => "delete old audit records",
        "succeeded" => "restore or recover the cluster",
        "strangers" => "count unauthenticated requests",
        "term_began" => "elect a leader",
        "answers_lost" => "record lost responses",
        "record_founding" => "record the cluster's creation",
        "promote_version" => "promote a key version",
        "destroy_key" => "destroy a key",
        "destroy_version" => "destroy a key version",
        "retire_version" => "retire a key version",
        "expire_material" => "expire key material",
        "expire_key" => "expire a key",
        "stage_version" => "stage a key version",
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Effect, GrantOperation, Right, RightGroup};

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
