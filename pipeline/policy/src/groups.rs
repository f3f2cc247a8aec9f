//! Cedar action groups: those that define roles, and those that collect actions with the same
//! effect.

use model_types::Right;

/// The state format version that a cluster needs before policies may use the action groups in
/// [`EFFECT_GROUPS`]. Nodes on older releases treat these groups as empty, and would ignore a
/// `forbid` that names one.
pub(crate) const EFFECT_GROUPS_FORMAT: u16 = 5;

/// Cedar action groups, such as `any_decrypt`, that let a policy forbid all actions with the same
/// effect at once. Changing the members of a group after its release changes the meaning of stored
/// policies.
pub(crate) const EFFECT_GROUPS: [(&str, &[Right]); 14] = [
    (
        "any_encrypt",
        &[
            Right::Encrypt,
            Right::MakeDataKey,
            Right::MakeDataKeyPair,
            Right::ReencryptTo,
            Right::Wrap,
        ],
    ),
    // `Unwrap` counts as decryption, because with an RSA key it accepts the same ciphertexts as
    // `Decrypt`.
    ("any_decrypt", &[Right::Decrypt, Right::ReencryptFrom, Right::Unwrap]),
    ("any_sign", &[Right::Sign, Right::MakeCsr, Right::SignCertificate]),
    ("any_import", &[Right::ImportKey, Right::RestoreKey]),
    ("any_rotate", &[Right::RotateKey, Right::SetPrimary]),
    ("any_activate", &[Right::ActivateKey, Right::ActivateVersion]),
    ("any_enable", &[Right::EnableKey, Right::EnableVersion]),
    ("any_disable", &[Right::DisableKey, Right::DisableVersion]),
    ("any_suspend", &[Right::SuspendKey, Right::SuspendVersion]),
    ("any_deactivate", &[Right::DeactivateKey, Right::DeactivateVersion]),
    ("any_compromise", &[Right::CompromiseKey, Right::CompromiseVersion]),
    ("any_destroy", &[Right::ScheduleKeyDestruction, Right::ScheduleVersionDestruction]),
    ("any_cancel_destruction", &[Right::CancelKeyDestruction, Right::CancelVersionDestruction]),
    (ASSIGN_ROLE, &[Right::CreateToken, Right::CreateBinding]),
];

pub(crate) const ASSIGN_ROLE: &str = "any_assign_role";

/// The names of all groups that contain the action.
pub(crate) fn groups_of(right: Right) -> impl Iterator<Item = &'static str> {
    let by_effect = EFFECT_GROUPS.into_iter().filter(move |(_, members)| members.contains(&right));
    right.groups().iter().map(|group| group.as_str()).chain(by_effect.map(|(name, _)| name))
}

/// Whether `action in Action::"<name>"` is true for the action.
pub(crate) fn is_in(right: Right, name: &str) -> bool {
    right.as_str() == name || groups_of(right).any(|group| group == name)
}

pub(crate) fn is_effect_group(name: &str) -> bool {
    EFFECT_GROUPS.iter().any(|(group, _)| *group == name)
}
