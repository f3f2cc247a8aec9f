//! Verifies a signed request on the leader, before any service sees it.

use model::{AccessKey, view};
use model_types::{AccessKeyKind, Action};
use pipeline::{Credential, Error, RequestContext, SignatureFailure, SignedRequest, View};

use crate::node::ResponseFuture;
use crate::services::Services;

impl Services {
    /// Verifies a signed request, and replaces the signature in `context` with the access key that
    /// made it. Other kinds of credential are left unchanged.
    pub(crate) fn verify_signature<'a>(
        &'a self,
        context: &'a mut RequestContext,
    ) -> Option<ResponseFuture<'a, ()>> {
        let Credential::Signed(signed) = context.credential.clone() else { return None };
        Some(Box::pin(async move {
            let check = || self.local.read(|view| self.check_signed(view, &signed));
            let mut checked = check()?;
            if checked.is_err() || !self.local.is_leader() {
                // This fails unless this node is the leader and has the newest access keys.
                self.local.barrier().await?;
                checked = check()?;
            }
            match checked {
                Ok(key)
                    if may_sign_for(&signed, &key, context)
                        && self.keys.verify_signature(key.id, &signed).await? =>
                {
                    context.credential = Credential::AccessKey(key.id.into());
                    Ok(())
                }
                Ok(_) | Err(_) => Err(Error::Unauthenticated),
            }
        }))
    }

    /// Finds a request's access key, and makes the checks that need no secret.
    pub(crate) fn check_signed(
        &self,
        view: &View<'_>,
        signed: &SignedRequest,
    ) -> Result<Result<AccessKey, SignatureFailure>, Error> {
        let key = signed.handle().map(|it| view::access_key(view, it)).transpose()?.flatten();
        let Some(key) = key else { return Ok(Err(SignatureFailure::UnknownCredential)) };
        let is_for_xks = view::xks_scope(view, key.id.into())?.is_some();
        if is_for_xks != (signed.kind() == AccessKeyKind::Xks) {
            return Ok(Err(SignatureFailure::UnknownCredential));
        }
        Ok(signed.check(&key, &self.access.aws_region(view)?, self.local.now()).map(|()| key))
    }
}

/// Whether the signed API has an operation for this request. The receiving node translates a signed
/// request, so this check limits what a compromised node can do with a client's signature.
fn may_sign_for(signed: &SignedRequest, key: &AccessKey, request: &RequestContext) -> bool {
    let action = request.action;
    match signed.kind() {
        AccessKeyKind::Kms => is_in_aws_api(action),
        AccessKeyKind::Xks => {
            let is_on_key =
                matches!(action, Action::XksMetadata | Action::XksEncrypt | Action::XksDecrypt);
            action == Action::Authenticate || (is_on_key && request.namespace == key.namespace)
        }
    }
}

fn is_in_aws_api(action: Action) -> bool {
    use Action as A;
    matches!(
        action,
        A::Authenticate
            | A::CreateUnnamedKey
            | A::ShowKey
            | A::ListKeys
            | A::UpdateKey
            | A::EnableKey
            | A::DisableKey
            | A::ScheduleKeyDestruction
            | A::CancelKeyDestruction
            | A::RotateKey
            | A::ListVersions
            | A::Encrypt
            | A::Decrypt
            | A::Reencrypt
            | A::MakeDataKey
            | A::MakeDataKeyPair
            | A::DrawRandom
            | A::Mac
            | A::VerifyMac
            | A::Sign
            | A::Verify
            | A::ShowPublicKey
            | A::Agree
            | A::Encapsulate
            | A::Decapsulate
            | A::PutAlias
            | A::DeleteAlias
            | A::ListAliases
            | A::SetTags
            | A::ShowPolicyDocument
            | A::PutPolicyDocument
            | A::CreateGrant
            | A::ListGrants
            | A::ShowGrant
            | A::FindGrants
            | A::RetireGrant
            | A::RevokeGrant
            | A::MakeImportParameters
            | A::ImportKey
            | A::DeleteKeyMaterial
    )
}
