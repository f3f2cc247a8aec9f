//! The leader's side of ACME (RFC 8555): it verifies a request's signature and serves it.
//!
//! The receiving node passes the signed body on unchanged, so the leader takes the resource from the
//! signed URL. A wrong signature or an unknown account gives [`Error::Unauthenticated`].

mod accounts;
pub(crate) mod jws;
pub(crate) mod nonce;
mod orders;
pub(crate) mod renewal;
mod revoke;

use crypto::SecretBytes;
use model::{AcmeAccount, AcmeBinding, AcmeOrder, AcmeOrderDetails, view};
use model_types::{Algorithm, MachineId, TokenId, ca_key_name};
use pipeline::{AcmeProblem, Credential, Error, RequestAttributes, RequestContext};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use self::jws::{AcmeResource, Jws};
use crate::CertificateService;
use crate::service::enabled_version;

/// The result of an ACME request. The protocol adds the URLs.
#[derive(Debug, Deserialize, Serialize)]
pub enum AcmeObject {
    Account {
        is_new: bool,
        is_deactivated: bool,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        contact: Vec<String>,
    },
    Orders(Vec<TokenId>),
    Order(AcmeOrder),
    /// The certificate and its issuers, in PEM.
    Certificate(String),
    Revoked,
    /// An order that has details, which exist only from state format 7 on.
    DetailedOrder(AcmeOrder, AcmeOrderDetails),
}

impl CertificateService {
    /// Verifies and serves an ACME request. Returns the id of the sender's external account binding,
    /// which the response's URLs contain, and the result.
    pub async fn serve_acme(
        &self,
        request: &mut RequestContext,
        body: &str,
    ) -> Result<(MachineId, AcmeObject), Error> {
        let jws = Jws::parse(body.as_bytes()).map_err(|_| Error::Unauthenticated)?;
        let (directory, resource) = AcmeResource::parse(&jws.url).ok_or(Error::Unauthenticated)?;
        // The node that received the request chose `request.action`, which selects the guards. It must
        // match the URL that the client signed.
        if jws.action(resource) != request.action {
            return Err(Error::Unauthenticated);
        }
        // This node must be the leader, and know every account, before it rejects one.
        self.local.barrier().await?;
        if resource == AcmeResource::NewAccount {
            return self.new_acme_account(request, directory, &jws).await;
        }
        if resource == AcmeResource::RevokeCertificate && jws.key.is_some() {
            return Ok((directory, self.revoke_with_certified_key(request, &jws).await?));
        }
        let binding = self.find_signer(&jws)?.ok_or(Error::Unauthenticated)?;
        self.act_as(request, &binding, &jws)?;
        let object = match resource {
            AcmeResource::Account | AcmeResource::Orders if directory != binding.id => {
                Err(Error::ForbiddenBySetting("this URL belongs to another account".into()))
            }
            AcmeResource::Account => self.update_acme_account(request, &binding, &jws).await,
            AcmeResource::KeyChange => self.change_acme_key(request, &binding, &jws).await,
            AcmeResource::NewOrder => self.new_acme_order(request, &binding, &jws).await,
            AcmeResource::Finalize(id) => {
                self.finalize_acme_order(request, &binding, id, &jws).await
            }
            AcmeResource::RevokeCertificate => {
                self.revoke_as_account(request, &binding, &jws).await
            }
            AcmeResource::Orders => self.list_acme_orders(binding.id),
            AcmeResource::Authorization(id, position) if jws.deactivates() => {
                self.deactivate_authorization(request, binding.id, id, position).await
            }
            AcmeResource::Order(id) | AcmeResource::Authorization(id, _) => {
                self.order_object(binding.id, id)
            }
            AcmeResource::Certificate(id) => self.acme_certificate(&binding, id),
            AcmeResource::Directory
            | AcmeResource::NewNonce
            | AcmeResource::NewAccount
            | AcmeResource::RenewalInfo => {
                Err(AcmeProblem::Malformed.error("this resource takes no signed request"))
            }
        };
        Ok((binding.id, object?))
    }

    /// Derives the secret with which a binding admits an account. It is never stored.
    pub async fn acme_binding_secret(
        &self,
        id: MachineId,
        deadline: Instant,
    ) -> Result<SecretBytes, Error> {
        let version = self.local.read(|view| match view::acme_binding(view, id)? {
            Some(binding) => enabled_version(view, binding.secret_from),
            None => Ok(None),
        })?;
        let material =
            self.keys.binding_key(&version.ok_or(Error::Unauthenticated)?, deadline).await?;
        let context = format!("strongroom acme binding {id}");
        let secret = material.mac_as(Algorithm::HmacSha256, context.as_bytes());
        Ok(SecretBytes::from_zeroizing(secret.map_err(wrapping::internal)?.into()))
    }

    /// Returns the binding whose account has signed the request.
    fn find_signer(&self, jws: &Jws) -> Result<Option<AcmeBinding>, Error> {
        let Some((id, AcmeResource::Account)) = jws.kid.as_deref().and_then(AcmeResource::parse)
        else {
            return Ok(None);
        };
        let binding = self.local.read(|view| view::acme_binding(view, id))?;
        Ok(binding.filter(|binding| {
            let AcmeAccount::Valid(spki) = &binding.account else { return false };
            crypto::x509::certifiable_key(spki).is_some_and(|key| jws.is_signed_by(&key))
        }))
    }

    /// Makes the binding's machine the caller of a request whose signature has been verified.
    fn act_as(
        &self,
        request: &mut RequestContext,
        binding: &AcmeBinding,
        jws: &Jws,
    ) -> Result<(), Error> {
        request.credential = Credential::AcmeBinding { id: binding.id, revision: binding.revision };
        request.namespace = binding.namespace.clone();
        request.attributes = RequestAttributes::from(&ca_key_name(&binding.ca));
        // This fails if the machine has been revoked, or may not connect from this address.
        self.requests.read_authenticated_locally(request, |_| Ok(()))?;
        self.check_nonce(request, jws)
    }

    fn check_nonce(&self, request: &RequestContext, jws: &Jws) -> Result<(), Error> {
        let leader = *self.local.watch_leader().borrow();
        let (term, _) = leader.ok_or(Error::NotLeader { leader: None })?;
        let nonce = jws.nonce.as_deref().unwrap_or_default();
        if self.nonces.accept(nonce, term, self.local.now(), request.operation) {
            return Ok(());
        }
        Err(AcmeProblem::BadNonce
            .error("the nonce was used, has expired or is from before a new leader"))
    }
}

fn parse_payload<T: DeserializeOwned>(jws: &Jws) -> Result<T, Error> {
    serde_json::from_slice(&jws.payload).map_err(|error| {
        let message: String = error.to_string().chars().take(200).collect();
        AcmeProblem::Malformed.error(format!("the payload is not valid: {message}"))
    })
}

fn decode(text: &str) -> Option<Vec<u8>> {
    base64::Engine::decode(&base64::engine::general_purpose::URL_SAFE_NO_PAD, text).ok()
}
