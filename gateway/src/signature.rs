//! Verifies a signed request before any service sees it. If a follower computes the request, the
//! leader verifies it again before it commits the audit record.

use std::time::Duration;

use futures_util::future::join_all;
use model::{AccessKey, view};
use model_types::{AccessKeyKind, Action, Namespace};
use pipeline::{
    Credential, Error, FollowerRecords, RequestContext, SignatureFailure, SignedRequest, View,
};
use tokio::time::timeout;

use crate::node::ResponseFuture;
use crate::services::Services;

/// All records of a follower's message wait for its signatures, whose secrets may need a slow HSM.
/// After this time, the unverified ones are declined, and the follower forwards their requests.
const FOLLOWER_SIGNATURES_TIMEOUT: Duration = Duration::from_millis(250);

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
            // A follower's state may be outdated, but it forwards what it would reject, and the
            // leader checks what it accepts.
            let is_on_follower = context.progress.remote_committer.is_some();
            if !is_on_follower && (checked.is_err() || !self.local.is_leader()) {
                // This fails unless this node is the leader and has the newest access keys.
                self.local.barrier().await?;
                checked = check()?;
            }
            match checked {
                Ok(key)
                    if may_sign_for(&signed, &key, context.action, Some(&context.namespace))
                        && self.keys.verify_signature(key.id, &signed).await? =>
                {
                    context.credential = Credential::AccessKey(key.id.into());
                    Ok(())
                }
                Ok(_) | Err(_) => Err(Error::Unauthenticated),
            }
        }))
    }

    /// Like [`Self::verify_signature`], for the records of operations that a follower computed. A
    /// signature that is not replaced authenticates no caller, so its records are declined.
    ///
    /// The follower's own check is not enough: an access key's id is public, so a member could
    /// otherwise write records in the name of any caller.
    pub(crate) async fn verify_follower_signatures(&self, groups: &mut [FollowerRecords]) {
        let mut verifications = Vec::new();
        for group in groups {
            if matches!(group.credential, Credential::Signed(_)) && self.local.is_leader() {
                verifications.push(self.verify_follower_signature(group));
            }
        }
        let _ = timeout(FOLLOWER_SIGNATURES_TIMEOUT, join_all(verifications)).await;
    }

    async fn verify_follower_signature(&self, group: &mut FollowerRecords) {
        let Credential::Signed(signed) = group.credential.clone() else { return };
        let Ok(Ok(key)) = self.local.read(|view| self.check_signed(view, &signed)) else { return };
        let namespace = group.read_set.namespace.as_ref();
        let is_in_api = group
            .entries
            .iter()
            .all(|entry| may_sign_for(&signed, &key, entry.attribution.action, namespace));
        if is_in_api && matches!(self.keys.verify_signature(key.id, &signed).await, Ok(true)) {
            group.credential = Credential::AccessKey(key.id.into());
        }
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
fn may_sign_for(
    signed: &SignedRequest,
    key: &AccessKey,
    action: Action,
    namespace: Option<&Namespace>,
) -> bool {
    match signed.kind() {
        AccessKeyKind::Kms => is_in_aws_api(action),
        AccessKeyKind::Xks => {
            let is_on_key =
                matches!(action, Action::XksMetadata | Action::XksEncrypt | Action::XksDecrypt);
            action == Action::Authenticate || (is_on_key && namespace == Some(&key.namespace))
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
