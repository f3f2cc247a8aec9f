//! The `key update` command.

use std::collections::BTreeMap;

use clap::{ArgAction, Args};
use client::{Client, Place};
use wire::{LimitsPatch, Patch, RotationPatch, Span, Time, UpdateKey};

use super::show;
use crate::display::output::notice;
use crate::{CliError, GlobalOptions, input::values};

#[derive(Args, Debug)]
pub struct Update {
    /// The name of the key
    name: String,
    /// The new description
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,
    /// A label to add or replace; repeat it for each
    #[arg(long = "label", value_name = "NAME=VALUE", value_parser = values::label)]
    labels: Vec<(String, String)>,
    /// A label to remove; repeat it for each
    #[arg(long = "remove-label", value_name = "NAME")]
    removed: Vec<String>,
    /// Rotate the key automatically, at this interval
    #[arg(long, value_name = "DURATION")]
    rotation_period: Option<Span>,
    /// Run each automatic rotation early by a random amount, up to this duration; or `none`
    #[arg(long, value_name = "DURATION", value_parser = values::span_or_none)]
    rotation_jitter: Option<Patch<Span>>,
    /// Disable a key version this long after a rotation replaced it; or `none`
    #[arg(long, value_name = "DURATION", value_parser = values::span_or_none)]
    retire_after: Option<Patch<Span>>,
    /// Stop the automatic rotation
    #[arg(long, conflicts_with_all = ["rotation_period", "rotation_jitter", "retire_after"])]
    no_rotation: bool,
    /// Reject all operations before this time: RFC 3339, a duration from now, or `none` to wait for
    /// `key activate`
    #[arg(long, value_name = "TIME", value_parser = values::ahead_or_none)]
    activate_at: Option<Patch<Time>>,
    /// Allow only decrypting and verifying after this time: RFC 3339, a duration from now, or
    /// `none`
    #[arg(long, value_name = "TIME", value_parser = values::ahead_or_none)]
    deactivate_at: Option<Patch<Time>>,
    /// Postpone the expiry of an ephemeral key: a later time, a duration from now, or `none`
    #[arg(long, value_name = "TIME", value_parser = values::ahead_or_none)]
    expires_at: Option<Patch<Time>>,
    /// Postpone the deletion of imported material: a later time, a duration from now, or `none`
    #[arg(long, value_name = "TIME", value_parser = values::ahead_or_none)]
    material_expires_at: Option<Patch<Time>>,
    /// The oldest version that may decrypt and verify
    #[arg(long, value_name = "VERSION")]
    decrypt_from: Option<u32>,
    /// The oldest version that may encrypt and sign
    #[arg(long, value_name = "VERSION")]
    protect_from: Option<u32>,
    /// The maximum number of encrypt or sign operations, across all versions; or `none`
    #[arg(long, value_name = "NUMBER", value_parser = values::number_or_none)]
    max_uses: Option<Patch<u64>>,
    /// The maximum number of bytes to encrypt or sign, across all versions, or `none`; for a file,
    /// only its data key or digest counts
    #[arg(long, value_name = "NUMBER", value_parser = values::number_or_none)]
    max_bytes: Option<Patch<u64>>,
    /// Whether the key is protected from destruction
    #[arg(long, value_name = "true|false", action = ArgAction::Set)]
    deletion_protection: Option<bool>,
    /// Require `--force` to destroy the key or a version if it was used within this period; or
    /// `none`
    #[arg(long, value_name = "DURATION", value_parser = values::span_or_none)]
    destruction_unused_for: Option<Patch<Span>>,
    /// Whether using or changing the key requires a policy attached to the key itself; roles still
    /// permit reading its metadata, revoking it and managing access to it
    #[arg(long, value_name = "true|false", num_args = 0..=1, default_missing_value = "true")]
    policy_only: Option<bool>,
    /// Change the key only if it still has this `ETag`
    #[arg(long, value_name = "ETAG")]
    if_match: Option<String>,
}

impl Update {
    pub(super) async fn run(self, client: &Client, global: &GlobalOptions) -> Result<(), CliError> {
        let conditional_client = match &self.if_match {
            Some(etag) => client.with_header("If-Match", etag)?,
            None => client.clone(),
        };
        let name = self.name.clone();
        let is_policy_only = self.policy_only == Some(true);
        show::key(global, &conditional_client.update_key(&name, &self.patch()).await?)?;
        if is_policy_only {
            warn_if_unusable(client, &name).await;
        }
        Ok(())
    }

    /// Builds a JSON merge patch from the options. Omitted options leave their field of the key
    /// unchanged.
    fn patch(self) -> UpdateKey {
        let set = self.labels.into_iter().map(|(name, value)| (name, Some(value)));
        let removed = self.removed.into_iter().map(|name| (name, None));
        let labels: BTreeMap<_, _> = set.chain(removed).collect();
        let rotation = RotationPatch {
            period: self.rotation_period.into(),
            jitter: self.rotation_jitter.unwrap_or_default(),
            retire_after: self.retire_after.unwrap_or_default(),
            next_at: None,
        };
        let limits = LimitsPatch {
            uses: self.max_uses.unwrap_or_default(),
            bytes: self.max_bytes.unwrap_or_default(),
        };
        UpdateKey {
            description: self.description.into(),
            labels: unless_empty(labels),
            rotation: if self.no_rotation { Patch::Clear } else { unless_empty(rotation) },
            deletion_protection: self.deletion_protection.into(),
            activate_at: self.activate_at.unwrap_or_default(),
            deactivate_at: self.deactivate_at.unwrap_or_default(),
            expires_at: self.expires_at.unwrap_or_default(),
            material_expires_at: self.material_expires_at.unwrap_or_default(),
            decrypt_from: self.decrypt_from.into(),
            protect_from: self.protect_from.into(),
            limits: unless_empty(limits),
            destruction_unused_for: self.destruction_unused_for.unwrap_or_default(),
            policy_only: self.policy_only.into(),
        }
    }
}

async fn warn_if_unusable(client: &Client, name: &str) {
    let cause = match client.policies(&Place::Key(name.to_owned())).await {
        Ok(all) if all.iter().any(|policy| policy.text.contains("permit")) => return,
        Ok(_) => format!("no policy at {name} permits anything:"),
        // The key's access policies could not be listed (the `officer` role, for example, may not
        // list them), so phrase the warning conditionally.
        Err(_) => format!("unless a policy at {name} permits it,"),
    };
    notice(format!(
        "warning: {cause} nobody can use or change it, or undo this, until an admin puts one with \
         `strongroom policy put ID FILE --key {name}`"
    ));
}

fn unless_empty<T: Default + PartialEq>(patch: T) -> Patch<T> {
    if patch == T::default() { Patch::Keep } else { Patch::Set(patch) }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::testing::parse_args;

    #[test]
    fn patch_omits_unset_options() {
        for (args, patch) in [
            ("a", json!({})),
            ("a --policy-only", json!({"policy_only": true})),
            ("a --policy-only false", json!({"policy_only": false})),
            (
                "a --no-rotation --label b=c --remove-label d",
                json!({"rotation": null, "labels": {"b": "c", "d": null}}),
            ),
            ("a --rotation-jitter none", json!({"rotation": {"jitter": null}})),
            ("a --max-uses none --max-bytes 9", json!({"limits": {"uses": null, "bytes": 9}})),
            (
                "a --expires-at never --decrypt-from 2",
                json!({"expires_at": null, "decrypt_from": 2}),
            ),
        ] {
            assert_eq!(json!(parse_args::<Update>(args).patch()), patch, "{args}");
        }
    }
}
