//! Effects: what a request does, whatever its route.
//!
//! A permission allows a request by its name. Prohibitions and safeguards read its effects instead,
//! so that they also cover other routes to the same result.

use crate::{AwsAction, Right, words};

macro_rules! effects {
    ($(
        $(#[$meta:meta])*
        $effect:ident = $name:literal, group [$($group:literal)?], like [$($right:ident)?],
        aws [$($aws:ident)?];
    )+) => {
        words! {
            /// Something that a request does to a key, a key version or access, now or at a
            /// scheduled time.
            Effect { $($(#[$meta])* $effect = $name,)+ }
        }

        impl Effect {
            /// The action group with which a policy forbids this effect.
            pub const fn policy_group(self) -> Option<&'static str> {
                match self {
                    $(Self::$effect => [$($group)?].first().copied(),)+
                }
            }

            /// The permission of the operation whose purpose is this effect, such as `rotate_key`
            /// for a rotation. Guards treat any request with the effect as a use of that
            /// permission.
            pub const fn direct_right(self) -> Option<Right> {
                match self {
                    $(Self::$effect => [$(Right::$right)?].first().copied(),)+
                }
            }

            /// The action with which an AWS key policy denies this effect.
            pub const fn aws_action(self) -> Option<AwsAction> {
                match self {
                    $(Self::$effect => [$(AwsAction::$aws)?].first().copied(),)+
                }
            }
        }
    };
}

effects! {
    Encrypt = "encrypt", group ["any_encrypt"], like [Encrypt], aws [Encrypt];
    /// Lets the caller learn the plaintext of an existing ciphertext.
    Decrypt = "decrypt", group ["any_decrypt"], like [Decrypt], aws [Decrypt];
    /// Returns a secret that the request generates or derives, such as a data key.
    ReturnSecret = "return_secret", group [], like [], aws [];
    /// Lets the caller learn the material of a stored key.
    ReleaseMaterial = "release_material", group [], like [ExportKey], aws [];
    Sign = "sign", group ["any_sign"], like [Sign], aws [Sign];
    Import = "import", group ["any_import"], like [ImportKey], aws [ImportKeyMaterial];
    /// Adds a version, changes the primary version or replaces the key.
    Rotate = "rotate", group ["any_rotate"], like [RotateKey], aws [RotateKeyOnDemand];
    ScheduleRotation = "schedule_rotation", group ["any_rotate"], like [RotateKey],
        aws [EnableKeyRotation];
    StopRotation = "stop_rotation", group [], like [], aws [DisableKeyRotation];
    Activate = "activate", group ["any_activate"], like [ActivateKey], aws [EnableKey];
    Enable = "enable", group ["any_enable"], like [EnableKey], aws [EnableKey];
    Disable = "disable", group ["any_disable"], like [DisableKey], aws [DisableKey];
    Suspend = "suspend", group ["any_suspend"], like [SuspendKey], aws [DisableKey];
    Deactivate = "deactivate", group ["any_deactivate"], like [DeactivateKey], aws [DisableKey];
    Compromise = "compromise", group ["any_compromise"], like [CompromiseKey], aws [DisableKey];
    /// Deletes key material, or makes its deletion happen sooner.
    Destroy = "destroy", group ["any_destroy"], like [ScheduleKeyDestruction],
        aws [ScheduleKeyDeletion];
    /// Sets an expiry date, even a later one or one that deletion protection overrides.
    SetExpiry = "set_expiry", group [], like [ScheduleKeyDestruction], aws [];
    /// Cancels or postpones the deletion of key material.
    CancelDestruction = "cancel_destruction", group ["any_cancel_destruction"],
        like [CancelKeyDestruction], aws [CancelKeyDeletion];
    AssignRole = "assign_role", group ["any_assign_role"], like [CreateBinding], aws [];
    /// Lets a principal or a new credential do more.
    WidenAccess = "widen_access", group [], like [CreateBinding], aws [PutKeyPolicy];
    /// Turns off deletion protection, or relaxes another limit on a key.
    RemoveSafeguard = "remove_safeguard", group [], like [UpdateKey], aws [];
    SetDescription = "set_description", group [], like [], aws [UpdateKeyDescription];
    /// Sets a tag or a label.
    Tag = "tag", group [], like [], aws [TagResource];
    /// Removes a tag or a label.
    Untag = "untag", group [], like [], aws [UntagResource];
    CreateAlias = "create_alias", group [], like [], aws [CreateAlias];
    MoveAlias = "move_alias", group [], like [], aws [UpdateAlias];
    DeleteAlias = "delete_alias", group [], like [], aws [DeleteAlias];
}

impl Effect {
    /// Whether an approval rule can cover this effect.
    pub fn can_need_approval(self) -> bool {
        self.direct_right().is_some_and(Right::can_need_approval)
    }
}
