//! The actions of AWS key policies, and the permissions that they correspond to.

use serde::{Deserialize, Serialize};

use crate::Right;

macro_rules! aws_actions {
    ($($right:ident: $($action:ident),+;)+) => {
        /// An action on one key, named as in a key policy without the prefix `kms:`.
        #[derive(Clone, Copy, Debug, Deserialize, Eq, Ord, PartialEq, PartialOrd, Serialize)]
        pub enum AwsAction {
            $($($action,)+)+
        }

        impl AwsAction {
            /// All actions. Actions that need the same permission are adjacent. The first of them
            /// applies to a request that names none, such as a native one.
            pub const ALL: &'static [Self] = &[$($(Self::$action,)+)+];

            pub const fn as_str(self) -> &'static str {
                match self {
                    $($(Self::$action => stringify!($action),)+)+
                }
            }

            /// The permission that the operation of this name needs.
            pub const fn right(self) -> Right {
                match self {
                    $($(Self::$action)|+ => Right::$right,)+
                }
            }
        }
    };
}

// No row has `export_key`, so an `Allow` of `kms:*` never exports.
aws_actions! {
    Encrypt: Encrypt;
    Decrypt: Decrypt;
    ReencryptFrom: ReEncryptFrom;
    ReencryptTo: ReEncryptTo;
    MakeDataKey: GenerateDataKey, GenerateDataKeyWithoutPlaintext;
    MakeDataKeyPair: GenerateDataKeyPair, GenerateDataKeyPairWithoutPlaintext;
    Sign: Sign;
    Verify: Verify;
    Mac: GenerateMac;
    VerifyMac: VerifyMac;
    Agree: DeriveSharedSecret;
    Encapsulate: Encapsulate;
    Decapsulate: Decapsulate;
    ShowKey: DescribeKey, GetKeyPolicy, ListKeyPolicies, ListResourceTags, GetKeyRotationStatus,
        GetKeyLastUsage;
    ListVersions: ListKeyRotations;
    ShowPublicKey: GetPublicKey;
    ListGrants: ListGrants;
    CreateGrant: CreateGrant;
    RevokeGrant: RevokeGrant;
    UpdateKey: UpdateKeyDescription, TagResource, UntagResource, EnableKeyRotation,
        DisableKeyRotation, CreateAlias, UpdateAlias, DeleteAlias;
    EnableKey: EnableKey;
    DisableKey: DisableKey;
    ScheduleKeyDestruction: ScheduleKeyDeletion;
    CancelKeyDestruction: CancelKeyDeletion;
    RotateKey: RotateKeyOnDemand;
    ImportParameters: GetParametersForImport;
    ImportKey: ImportKeyMaterial;
    ScheduleVersionDestruction: DeleteImportedKeyMaterial;
    PutPolicy: PutKeyPolicy;
}

impl AwsAction {
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|action| action.as_str() == name)
    }

    /// The actions whose operations need `right`.
    pub fn needing(right: Right) -> impl Iterator<Item = Self> {
        Self::ALL.iter().copied().filter(move |action| action.right() == right)
    }
}
