//! The actions of key policies, and the native permissions that they map to.

use std::collections::BTreeSet;

use super::InvalidPolicy;

use model_types::Right;

use crate::operations::OPERATIONS;

/// The actions on a key that need each permission. No row has `export_key`, so `kms:*` never exports.
const ACTIONS: [(Right, &[&str]); 29] = [
    (Right::Encrypt, &["Encrypt"]),
    (Right::Decrypt, &["Decrypt"]),
    (Right::ReencryptFrom, &["ReEncryptFrom"]),
    (Right::ReencryptTo, &["ReEncryptTo"]),
    (Right::MakeDataKey, &["GenerateDataKey", "GenerateDataKeyWithoutPlaintext"]),
    (Right::MakeDataKeyPair, &["GenerateDataKeyPair", "GenerateDataKeyPairWithoutPlaintext"]),
    (Right::Sign, &["Sign"]),
    (Right::Verify, &["Verify"]),
    (Right::Mac, &["GenerateMac"]),
    (Right::VerifyMac, &["VerifyMac"]),
    (Right::Agree, &["DeriveSharedSecret"]),
    (Right::Encapsulate, &["Encapsulate"]),
    (Right::Decapsulate, &["Decapsulate"]),
    (
        Right::ShowKey,
        &[
            "DescribeKey",
            "GetKeyPolicy",
            "ListKeyPolicies",
            "ListResourceTags",
            "GetKeyRotationStatus",
            "GetKeyLastUsage",
        ],
    ),
    (Right::ListVersions, &["ListKeyRotations"]),
    (Right::ShowPublicKey, &["GetPublicKey"]),
    (Right::ListGrants, &["ListGrants"]),
    (Right::CreateGrant, &["CreateGrant"]),
    (Right::RevokeGrant, &["RevokeGrant"]),
    (
        Right::UpdateKey,
        &[
            "UpdateKeyDescription",
            "TagResource",
            "UntagResource",
            "EnableKeyRotation",
            "DisableKeyRotation",
            "CreateAlias",
            "UpdateAlias",
            "DeleteAlias",
        ],
    ),
    (Right::EnableKey, &["EnableKey"]),
    (Right::DisableKey, &["DisableKey"]),
    (Right::ScheduleKeyDestruction, &["ScheduleKeyDeletion"]),
    (Right::CancelKeyDestruction, &["CancelKeyDeletion"]),
    (Right::RotateKey, &["RotateKeyOnDemand"]),
    (Right::ImportParameters, &["GetParametersForImport"]),
    (Right::ImportKey, &["ImportKeyMaterial"]),
    (Right::ScheduleVersionDestruction, &["DeleteImportedKeyMaterial"]),
    (Right::PutPolicy, &["PutKeyPolicy"]),
];

/// The actions that a statement names.
pub(super) struct ActionSet(BTreeSet<&'static str>);

/// How many of the operations that share one native permission a statement covers.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum Coverage {
    None,
    All,
    WithPlaintext,
    WithoutPlaintext,
}

pub(super) fn rights() -> impl Iterator<Item = Right> {
    ACTIONS.iter().map(|(right, _)| *right)
}

fn actions_of(right: Right) -> &'static [&'static str] {
    ACTIONS.iter().find(|(it, _)| *it == right).map_or(&[], |(_, names)| names)
}

impl ActionSet {
    /// Operations that are not about one key, such as `ListKeys`, are accepted and have no effect, as in AWS.
    pub(super) fn parse(patterns: &[&str]) -> Result<Self, InvalidPolicy> {
        let known = || {
            OPERATIONS
                .iter()
                .map(|it| it.name)
                .chain(["ReEncryptFrom", "ReEncryptTo"])
                .filter(|it| *it != "ReEncrypt")
        };
        let mut all = BTreeSet::new();
        for pattern in patterns {
            let lower = if *pattern == "*" { "kms:*".into() } else { pattern.to_ascii_lowercase() };
            let matches = |name: &&str| {
                let name = format!("kms:{}", name.to_ascii_lowercase());
                lower.strip_suffix('*').map_or(name == lower, |prefix| name.starts_with(prefix))
            };
            if !known().any(|it| matches(&it)) {
                return Err(format!(
                    "The action {pattern} is unknown. Write kms: and the name of an operation, which may end in *."
                ).into());
            }
            all.extend(known().filter(matches));
        }
        Ok(Self(all))
    }

    /// Rejects an `Allow` for only some of the actions that share `update_key`, because it would allow all of them.
    pub(super) fn check_allowable(&self) -> Result<(), InvalidPolicy> {
        let names = actions_of(Right::UpdateKey);
        if self.coverage(Right::UpdateKey) == Coverage::None
            || names.iter().all(|it| self.0.contains(it))
        {
            return Ok(());
        }
        Err(format!(
            "These actions share one permission, so a statement must allow all or none of them: {}.",
            names.join(", ")
        ).into())
    }

    pub(super) fn coverage(&self, right: Right) -> Coverage {
        let has = |name: &&str| self.0.contains(name);
        match actions_of(right) {
            [plain, wrapped] if has(plain) && !has(wrapped) => Coverage::WithPlaintext,
            [plain, wrapped] if !has(plain) && has(wrapped) => Coverage::WithoutPlaintext,
            names if names.iter().any(has) => Coverage::All,
            _ => Coverage::None,
        }
    }
}
