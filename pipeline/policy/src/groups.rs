//! Cedar action groups: those that define roles, and those that collect actions with the same
//! effect.

use model_types::Right;

/// The first state format whose nodes all know [`EFFECT_GROUPS`]. An older node would match no
/// action against such a group, and so ignore a `forbid`.
pub(crate) const EFFECT_GROUPS_FORMAT: u16 = 5;

/// Actions that lead to the same result, so that forbidding only some of them protects little.
/// Changing the members of a released group changes the meaning of stored policies.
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
    // An RSA key unwraps the same ciphertexts that it decrypts.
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
