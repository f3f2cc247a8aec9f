//! ACME orders. The binding authorizes their names, so a new order is ready at once.

use crypto::x509::{self, CertificateFacts, CertificateRequest, RequestedName};
use model::{
    AcmeBinding, AcmeOrder, CaName, CertificateProfile, CreateAcmeOrder, FinalizeAcmeOrder, view,
};
use model_types::{MachineId, NameRules, Serial, Span, SubjectName, TokenId};
use pipeline::{AuthorizationContext, Error, RequestContext, UseAcme};
use serde::Deserialize;

use super::jws::Jws;
use super::{AcmeObject, AcmeProblem, decode, parse_payload};
use crate::issue::{CheckedOrder, certificate_details, chain_pem, profile_details};
use crate::names::{Names, check_ttl};
use crate::service::load_ca;
use crate::signer::Signer;
use crate::{CaKeys, CertificateService, ProfilePath};

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct NewOrder {
    identifiers: Vec<Identifier>,
    not_before: Option<values::Time>,
    not_after: Option<values::Time>,
}

#[derive(Deserialize)]
struct Identifier {
    r#type: String,
    value: String,
}

#[derive(Deserialize)]
struct Finalization {
    csr: String,
}

impl CertificateService {
    pub(super) async fn new_acme_order(
        &self,
        request: &mut RequestContext,
        binding: &AcmeBinding,
        jws: &Jws,
    ) -> Result<AcmeObject, Error> {
        let NewOrder { identifiers, not_before, not_after } = parse_payload(jws)?;
        if identifiers.iter().any(|identifier| identifier.r#type != "dns") {
            return Err(
                AcmeProblem::UnsupportedIdentifier.error("an identifier must have the type `dns`")
            );
        }
        let requested: Vec<_> = identifiers
            .into_iter()
            .map(|identifier| RequestedName::Dns(identifier.value))
            .collect();
        // A retry on another leader must find the same order.
        let id = TokenId(request.operation.0);
        let read = |authz: &AuthorizationContext<'_>| {
            let (_, profile) = authorize(&*self.keys, authz, binding)?;
            if not_before.is_some_and(|start| start.0 > authz.now().plus(Span(60_000)).0) {
                return Err(AcmeProblem::Malformed.error("`notBefore` must not be in the future"));
            }
            let ttl = not_after.map(|end| Span(end.0.saturating_sub(authz.now().0)));
            check_ttl(&profile, ttl).map_err(|error| {
                AcmeProblem::Malformed.caused_by(&error, format!("`notAfter`: {error}"))
            })?;
            let names = check_names(binding, &profile, &requested).map_err(|error| {
                AcmeProblem::RejectedIdentifier.caused_by(&error, error.to_string())
            })?;
            Ok(CreateAcmeOrder { binding: binding.id, id, dns_names: sorted(&names), ttl })
        };
        let (permit, change) = self.requests.decide_change::<UseAcme, _>(request, read).await?;
        self.requests.commit(request, permit, change).await?;
        self.acme_order(binding.id, id).map(AcmeObject::Order)
    }

    pub(super) async fn finalize_acme_order(
        &self,
        request: &mut RequestContext,
        binding: &AcmeBinding,
        id: TokenId,
        jws: &Jws,
    ) -> Result<AcmeObject, Error> {
        request.progress.audit_details =
            profile_details(ProfilePath { ca: &binding.ca, profile: &binding.profile });
        let bad_request = |reason: &dyn std::fmt::Display| {
            AcmeProblem::BadCsr.error(format!("`csr` cannot be used: {reason}"))
        };
        let der = decode(&parse_payload::<Finalization>(jws)?.csr).unwrap_or_default();
        let CertificateRequest { key, names } =
            CertificateRequest::parse_der(&der).map_err(|error| bad_request(&error))?;
        let order = self.acme_order(binding.id, id)?;
        if let Some(certificate) = &order.certificate {
            // The client may not have got the first response.
            let is_repeated = CertificateFacts::parse(certificate)
                .is_some_and(|(facts, _)| facts.key == key.spki());
            let message = "the order is finalized already";
            return if is_repeated {
                Ok(AcmeObject::Order(order))
            } else {
                Err(AcmeProblem::OrderNotReady.error(message))
            };
        }
        if binding.account == model::AcmeAccount::Valid(key.spki()) {
            return Err(bad_request(&"it must not have the account's key"));
        }
        let read = |authz: &AuthorizationContext<'_>| authorize(&*self.keys, authz, binding);
        let (permit, (signer, profile)) =
            self.requests.decide_change::<UseAcme, _>(request, read).await?;
        // The profile may have changed since the order was made.
        let ordered: Vec<_> = order.dns_names.iter().cloned().map(RequestedName::Dns).collect();
        check_names(binding, &profile, &ordered)?;
        let mismatch = "`csr` cannot be used: it must have exactly the names of the order";
        let names = check_names(binding, &profile, &names)
            .map_err(|error| AcmeProblem::BadCsr.caused_by(&error, mismatch))?;
        if sorted(&names) != order.dns_names {
            return Err(AcmeProblem::BadCsr.error(mismatch));
        }
        let checked = CheckedOrder { key, names, ttl: check_ttl(&profile, order.ttl)? };
        let material = self.keys.unwrap(&signer.version, request.deadline).await?;
        let signed = self.sign_order(&signer, &material, &profile, &checked)?;
        request.progress.audit_details.extend(certificate_details(&signed, &checked.names));
        let change = FinalizeAcmeOrder {
            ca: CaName { namespace: binding.namespace.clone(), name: binding.ca.clone() },
            binding: binding.id,
            id,
            signer: signer.version.id(),
            certificate: signed.der,
        };
        self.requests.commit(request, permit, change).await?;
        self.acme_order(binding.id, id).map(AcmeObject::Order)
    }

    pub(super) fn acme_order(&self, binding: MachineId, id: TokenId) -> Result<AcmeOrder, Error> {
        let order = self.local.read(|view| view::acme_order(view, binding, id))?;
        let order = order.filter(|order| order.expires_at > self.local.now());
        order.ok_or_else(|| Error::NotFound("the order".into()))
    }

    pub(super) fn list_acme_orders(&self, binding: MachineId) -> Result<AcmeObject, Error> {
        let orders = self.local.read(|view| view::acme_orders(view, binding))?;
        let current = orders.iter().filter(|order| order.expires_at > self.local.now());
        Ok(AcmeObject::Orders(current.map(|order| order.id).collect()))
    }

    pub(super) fn acme_certificate(
        &self,
        binding: &AcmeBinding,
        id: TokenId,
    ) -> Result<AcmeObject, Error> {
        let missing = || Error::NotFound("the certificate".into());
        let certificate = self.acme_order(binding.id, id)?.certificate.ok_or_else(missing)?;
        let serial = CertificateFacts::parse(&certificate)
            .and_then(|(facts, _)| Serial::from_bytes(&facts.serial));
        let version = serial.ok_or_else(missing)?.version();
        let issuers = chain_pem(&self.ca_chain(&binding.namespace, &binding.ca, Some(version))?)?;
        Ok(AcmeObject::Certificate(x509::certificate_pem(&certificate) + &issuers))
    }
}

fn authorize(
    keys: &dyn CaKeys,
    authz: &AuthorizationContext<'_>,
    binding: &AcmeBinding,
) -> Result<(Signer, CertificateProfile), Error> {
    let ca = load_ca(authz, &binding.namespace, &binding.ca)?;
    let profile = view::profile(authz, ca.key, &binding.profile)?.ok_or(Error::Unauthenticated)?;
    Ok((Signer::load(keys, authz, ca)?, profile))
}

/// Fails unless both the binding and its profile allow every name.
fn check_names(
    binding: &AcmeBinding,
    profile: &CertificateProfile,
    requested: &[RequestedName],
) -> Result<Names, Error> {
    let names = Names::check(profile, requested)?;
    match names.all.iter().find(|name| !binding_allows(binding, name)) {
        Some(name) => Err(Error::ForbiddenBySetting(format!(
            "the account's binding does not allow the name {name}"
        ))),
        None => Ok(names),
    }
}

/// The profile alone decides whether there may be wildcard certificates.
pub(super) fn binding_allows(binding: &AcmeBinding, name: &SubjectName) -> bool {
    NameRules { dns_names: binding.dns_names.clone(), wildcards: true, ..NameRules::default() }
        .allows(name)
}

fn sorted(names: &Names) -> Vec<String> {
    let mut texts: Vec<_> = names.all.iter().map(ToString::to_string).collect();
    texts.sort_unstable();
    texts
}
