//! The table of operations.

mod agreement;
mod aliases;
mod data_keys;
mod encryption;
mod grants;
mod import;
mod keys;
mod policies;
mod rotation;
mod signing;
mod tags;

use std::pin::Pin;

use gateway::requests::Authenticate;
use model_types::Action;

use crate::call::{Call, HandlerResult};
use crate::error::Code;
use crate::reply::{Reply, XmlResult};

/// The handlers are boxed, so that a request's future is only as large as its own handler.
type Handler =
    for<'a> fn(&'a mut Call<'_>) -> Pin<Box<dyn Future<Output = HandlerResult> + Send + 'a>>;

pub(crate) struct Operation {
    pub(crate) name: &'static str,
    pub(crate) handler: Handler,
    /// What the audit log records if the request is rejected before it is dispatched.
    pub(crate) action: Action,
    /// Whether a disabled key gives `DisabledException`, and not `KMSInvalidStateException`.
    pub(crate) needs_enabled_key: bool,
}

macro_rules! operations {
    ($($name:literal $($handler:ident)::+ $action:ident $needs_enabled_key:literal;)+) => {
        [$(Operation { name: $name, handler: |call| Box::pin($($handler)::+(call)), action: Action::$action, needs_enabled_key: $needs_enabled_key }),+]
    };
}

pub(crate) static OPERATIONS: [Operation; 56] = operations! {
    "CreateKey"                           keys::create                 CreateUnnamedKey       false;
    "DescribeKey"                         keys::describe               ShowKey                false;
    "ListKeys"                            keys::list                   ListKeys               false;
    "UpdateKeyDescription"                keys::update_description     UpdateKey              false;
    "EnableKey"                           keys::enable                 EnableKey              false;
    "DisableKey"                          keys::disable                DisableKey             false;
    "ScheduleKeyDeletion"                 keys::schedule_deletion      ScheduleKeyDestruction false;
    "CancelKeyDeletion"                   keys::cancel_deletion        CancelKeyDestruction   false;
    "GetKeyLastUsage"                     keys::last_usage             ShowKey                false;
    "DescribeCustomKeyStores"             keys::list_key_stores        Authenticate           false;
    "Encrypt"                             encryption::encrypt          Encrypt                true;
    "Decrypt"                             encryption::decrypt          Decrypt                true;
    "ReEncrypt"                           encryption::reencrypt        Reencrypt              true;
    "GenerateDataKey"                     data_keys::generate          MakeDataKey            true;
    "GenerateDataKeyWithoutPlaintext"     data_keys::generate          MakeDataKey            true;
    "GenerateDataKeyPair"                 data_keys::generate_pair     MakeDataKeyPair        true;
    "GenerateDataKeyPairWithoutPlaintext" data_keys::generate_pair     MakeDataKeyPair        true;
    "GenerateRandom"                      data_keys::random            DrawRandom             false;
    "Sign"                                signing::sign                Sign                   true;
    "Verify"                              signing::verify              Verify                 true;
    "GenerateMac"                         signing::mac                 Mac                    true;
    "VerifyMac"                           signing::verify_mac          VerifyMac              true;
    "GetPublicKey"                        agreement::public_key        ShowPublicKey          true;
    "DeriveSharedSecret"                  agreement::derive            Agree                  true;
    "Encapsulate"                         agreement::encapsulate       Encapsulate            true;
    "Decapsulate"                         agreement::decapsulate       Decapsulate            true;
    "CreateAlias"                         aliases::create              PutAlias               false;
    "UpdateAlias"                         aliases::update              PutAlias               false;
    "DeleteAlias"                         aliases::delete              DeleteAlias            false;
    "ListAliases"                         aliases::list                ListAliases            false;
    "TagResource"                         tags::tag                    SetTags                false;
    "UntagResource"                       tags::untag                  SetTags                false;
    "ListResourceTags"                    tags::list                   ShowKey                false;
    "GetKeyPolicy"                        policies::get                ShowPolicyDocument     false;
    "PutKeyPolicy"                        policies::put                PutPolicyDocument      false;
    "ListKeyPolicies"                     policies::list               ShowKey                false;
    "CreateGrant"                         grants::create               CreateGrant            true;
    "ListGrants"                          grants::list                 ListGrants             false;
    "ListRetirableGrants"                 grants::list_retirable       FindGrants             false;
    "RetireGrant"                         grants::retire               RetireGrant            false;
    "RevokeGrant"                         grants::revoke               RevokeGrant            false;
    "EnableKeyRotation"                   rotation::enable             UpdateKey              true;
    "DisableKeyRotation"                  rotation::disable            UpdateKey              true;
    "GetKeyRotationStatus"                rotation::status             ShowKey                false;
    "RotateKeyOnDemand"                   rotation::rotate             RotateKey              true;
    "ListKeyRotations"                    rotation::list               ListVersions           false;
    "GetParametersForImport"              import::parameters           MakeImportParameters   false;
    "ImportKeyMaterial"                   import::import               ImportKey              false;
    "DeleteImportedKeyMaterial"           import::delete               DeleteKeyMaterial      false;
    "CreateCustomKeyStore"                unsupported                  Authenticate           false;
    "UpdateCustomKeyStore"                unsupported                  Authenticate           false;
    "DeleteCustomKeyStore"                unsupported                  Authenticate           false;
    "ConnectCustomKeyStore"               unsupported                  Authenticate           false;
    "DisconnectCustomKeyStore"            unsupported                  Authenticate           false;
    "ReplicateKey"                        unsupported                  Authenticate           false;
    "UpdatePrimaryRegion"                 unsupported                  Authenticate           false;
};

pub(crate) static GET_CALLER_IDENTITY: Operation = Operation {
    name: "GetCallerIdentity",
    handler: |call| Box::pin(caller_identity(call)),
    action: Action::Authenticate,
    needs_enabled_key: false,
};

static UNKNOWN: Operation = Operation {
    name: "",
    handler: |call| {
        Box::pin(reject(
            call,
            Code::UnknownOperation,
            "X-Amz-Target must name an operation of TrentService.",
        ))
    },
    action: Action::Authenticate,
    needs_enabled_key: false,
};

/// Finds the operation for the value of `X-Amz-Target`.
pub(crate) fn find(target: &[u8]) -> &'static Operation {
    let name = target.strip_prefix(b"TrentService.");
    OPERATIONS.iter().find(|operation| Some(operation.name.as_bytes()) == name).unwrap_or(&UNKNOWN)
}

async fn unsupported(call: &Call<'_>) -> HandlerResult {
    reject(
        call,
        Code::UnsupportedOperation,
        "There are no custom key stores and no multi-Region keys.",
    )
    .await
}

async fn reject(call: &Call<'_>, code: Code, message: &str) -> HandlerResult {
    call.dispatch(&Authenticate {}).await?;
    Err(code.with(message))
}

async fn caller_identity(call: &Call<'_>) -> HandlerResult {
    let form: Vec<(String, String)> = serde_urlencoded::from_bytes(call.body).unwrap_or_default();
    if !form.iter().any(|(name, value)| name == "Action" && value == call.operation.name) {
        return reject(
            call,
            Code::UnknownOperation,
            "STS serves only GetCallerIdentity, and AssumeRoleWithWebIdentity without a signature.",
        )
        .await;
    }
    call.dispatch(&Authenticate {}).await?;
    let principal = &call.principal;
    let account = call.account.id;
    let mut result = XmlResult::new(call.operation.name);
    result.text("Arn", &principal.arn(account));
    result.text("UserId", &principal.to_string());
    result.text("Account", &account.to_string());
    Ok(Reply::Xml(result))
}
