//! Prepares the key policy of a request for the leader.

use gateway::{AwsAccount, TranslatedPolicy};
use model_types::{Algorithm, Purpose};
use policy::{Document, InvalidKeyPolicy, KeyPolicy, Translation};
use serde_json::json;

use crate::arn;
use crate::call::Call;
use crate::error::{AwsError, Code};

pub(crate) fn default_document(account: &AwsAccount) -> String {
    let statement = json!({"Sid": "Enable IAM User Permissions", "Effect": "Allow", "Principal": {"AWS": arn::root_arn(account)}, "Action": "kms:*", "Resource": "*"});
    json!({"Version": "2012-10-17", "Id": "key-default-1", "Statement": [statement]}).to_string()
}

/// Whether a document can be translated and enforced for the account 1. For fuzzing.
pub fn is_translatable(text: &str) -> bool {
    let kind = (Algorithm::Aes256Gcm, Purpose::EncryptDecrypt);
    Document::parse(text, kind, Some(1)).and_then(|document| document.translate()).is_ok()
        && KeyPolicy::load(&model_types::Scope::Cluster, text, kind).is_ok()
}

/// Translates a document for a key of this kind. The caller is not authorized yet, so the work is
/// linear in the document's size.
pub(crate) fn translate(
    call: &Call<'_>,
    document: String,
    kind: (Algorithm, Purpose),
    allows_lockout: Option<bool>,
) -> Result<TranslatedPolicy, AwsError> {
    let translate = || {
        let parsed = Document::parse(&document, kind, Some(call.account.id))?;
        if allows_lockout != Some(true) {
            parsed.check_lockout(&call.principal)?;
        }
        parsed.translate()
    };
    match translate() {
        Ok(Translation { policies, is_policy_only }) => {
            Ok(TranslatedPolicy { document, policies, is_policy_only })
        }
        Err(InvalidKeyPolicy::Malformed(reason)) => {
            Err(Code::MalformedPolicyDocument.invalid(reason))
        }
        Err(limit @ (InvalidKeyPolicy::TooLong | InvalidKeyPolicy::TooLarge)) => {
            Err(Code::LimitExceeded.invalid(limit.to_string()))
        }
    }
}

/// Reports what the leader found wrong with a document as AWS does.
pub(crate) fn explain(error: AwsError) -> AwsError {
    error.for_fields(&["policy"], Code::MalformedPolicyDocument)
}

#[test]
fn a_policy_can_name_every_operation() {
    let names = crate::operations::OPERATIONS.iter().map(|operation| operation.name);
    for name in names.filter(|name| *name != "ReEncrypt") {
        let statement = json!({"Effect": "Deny", "Principal": "*", "Action": format!("kms:{name}"), "Resource": "*"});
        let document = json!({"Version": "2012-10-17", "Statement": statement});
        assert!(is_translatable(&document.to_string()), "{name}");
    }
}
