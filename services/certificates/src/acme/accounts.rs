//! ACME accounts. Each binding admits one, which stores only a public key.

use crypto::key::PublicKey;
use model::{AcmeAccount, AcmeBinding, SetAcmeAccount, view};
use model_types::MachineId;
use pipeline::{Error, RequestContext, UseAcme};
use serde::Deserialize;
use serde_json::{Map, Value};

use super::jws::{Jws, parse_jwk};
use super::{AcmeObject, AcmeProblem, parse_payload};
use crate::CertificateService;

const UNCHANGED: AcmeObject = AcmeObject::Account { is_new: false, is_deactivated: false };

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct NewAccount {
    #[serde(default)]
    only_return_existing: bool,
    external_account_binding: Option<Value>,
}

#[derive(Deserialize)]
struct AccountUpdate {
    status: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct KeyChange {
    account: String,
    old_key: Map<String, Value>,
}

impl CertificateService {
    pub(super) async fn new_acme_account(
        &self,
        request: &mut RequestContext,
        directory: MachineId,
        jws: &Jws,
    ) -> Result<(MachineId, AcmeObject), Error> {
        let key =
            jws.key.as_ref().filter(|key| jws.is_signed_by(key)).ok_or(Error::Unauthenticated)?;
        let new: NewAccount = parse_payload(jws).map_err(|_| Error::Unauthenticated)?;
        let proof = new.external_account_binding.map(|proof| proof.to_string());
        let proof = proof.and_then(|proof| Jws::parse_with_any_algorithm(proof.as_bytes()).ok());
        let id = proof
            .as_ref()
            .and_then(|proof| MachineId::parse(proof.kid.as_ref()?))
            .unwrap_or(directory);
        let binding =
            self.local.read(|view| view::acme_binding(view, id))?.ok_or(Error::Unauthenticated)?;
        let account = AcmeAccount::Valid(key.spki());
        if binding.account == account {
            self.act_as(request, &binding, jws)?;
            return Ok((id, UNCHANGED));
        }
        let proof = proof.filter(|proof| !new.only_return_existing && binds(proof, jws, key));
        let proof = proof.ok_or(Error::Unauthenticated)?;
        if !proof.has_mac_of(self.acme_binding_secret(id, request.deadline).await?) {
            return Err(Error::Unauthenticated);
        }
        self.act_as(request, &binding, jws)?;
        if binding.account != AcmeAccount::Unused {
            let message = "the binding has admitted an account already: create another binding";
            return Err(Error::ForbiddenBySetting(message.into()));
        }
        self.set_acme_account(request, id, account).await?;
        Ok((id, AcmeObject::Account { is_new: true, is_deactivated: false }))
    }

    /// Contacts are not stored, so only a deactivation changes anything.
    pub(super) async fn update_acme_account(
        &self,
        request: &mut RequestContext,
        binding: &AcmeBinding,
        jws: &Jws,
    ) -> Result<AcmeObject, Error> {
        if jws.payload.is_empty()
            || parse_payload::<AccountUpdate>(jws)?.status.as_deref() != Some("deactivated")
        {
            return Ok(UNCHANGED);
        }
        self.set_acme_account(request, binding.id, AcmeAccount::Deactivated).await?;
        Ok(AcmeObject::Account { is_new: false, is_deactivated: true })
    }

    /// RFC 8555, section 7.3.5.
    pub(super) async fn change_acme_key(
        &self,
        request: &mut RequestContext,
        binding: &AcmeBinding,
        jws: &Jws,
    ) -> Result<AcmeObject, Error> {
        let verified_key = || {
            let inner = Jws::parse(&jws.payload).ok().filter(|inner| inner.url == jws.url)?;
            let KeyChange { account, old_key } = parse_payload(&inner).ok()?;
            let is_this_account = Some(account) == jws.kid
                && AcmeAccount::Valid(parse_jwk(&old_key)?.spki()) == binding.account;
            inner.key.clone().filter(|key| is_this_account && inner.is_signed_by(key))
        };
        let message = "the new key must sign this URL, this account and its present key";
        let key = verified_key().ok_or_else(|| AcmeProblem::Malformed.error(message))?;
        self.set_acme_account(request, binding.id, AcmeAccount::Valid(key.spki())).await?;
        Ok(UNCHANGED)
    }

    async fn set_acme_account(
        &self,
        request: &mut RequestContext,
        binding: MachineId,
        account: AcmeAccount,
    ) -> Result<(), Error> {
        let (permit, ()) = self.requests.decide_change::<UseAcme, _>(request, |_| Ok(())).await?;
        self.requests.commit(request, permit, SetAcmeAccount { binding, account }).await.map(drop)
    }
}

/// Whether `proof` is about this request and this account key (RFC 8555, section 7.3.4).
fn binds(proof: &Jws, request: &Jws, key: &PublicKey) -> bool {
    let bound = parse_payload(proof).ok().and_then(|jwk| parse_jwk(&jwk));
    proof.url == request.url
        && proof.nonce.is_none()
        && bound.is_some_and(|bound| bound.spki() == key.spki())
}
