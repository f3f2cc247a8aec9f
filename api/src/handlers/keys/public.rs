//! Handlers for public keys, the JWKS and X.509 certificates.

use crypto::key::PublicKey;
use crypto::x509::Chain;
use gateway::requests::{
    ListCertificates, MakeCsr, ShowPublicKey, SignCertificate, StoreCertificate,
};
use gateway::{CertificateItem, CsrItem, Dispatcher, Services, StoredChain};
use model_types::{Action, Version};

use crate::parse::pagination;
use crate::parse::request::RestRequest;
use crate::parse::request::number;
use crate::problem::ApiError;
use crate::response::json::HandlerResult;
use crate::response::reply::Reply;
use crate::response::{jwk, render};
use crate::routes::route::Parameter;

pub(crate) const VERSION: Parameter = Parameter {
    name: "version",
    values: &[],
    description: "The key version; the default is the primary version",
};

/// How long clients may cache the JWKS.
const JWKS_SECONDS: u32 = 300;

pub(crate) async fn public_key(
    dispatcher: Dispatcher<Services>,
    call: RestRequest,
) -> HandlerResult {
    let version = call.parameter(VERSION.name).map(|text| {
        number(text)
            .filter(|it| *it > 0)
            .ok_or_else(|| ApiError::malformed("`version` must be a positive integer"))
    });
    let name = call.key_name()?;
    let version = version.transpose()?.map(Version);
    Reply::from_read(
        dispatcher.dispatch(&call.request, &ShowPublicKey { name, version }).await?,
        |it| {
            Reply::json(&wire::PublicKey {
                version: it.version.0,
                algorithm: it.algorithm.into(),
                pem: PublicKey::new(it.algorithm, it.raw.clone()).pem(),
                jwk: jwk::render(&it),
                raw: it.raw.into(),
            })
        },
    )
}

pub(crate) async fn jwks(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let keys = dispatcher
        .published_keys(&call.request.namespace)?
        .iter()
        .flat_map(jwk::set_entries)
        .collect();
    Ok(Reply { max_age: Some(JWKS_SECONDS), ..Reply::json(&wire::Jwks { keys })? })
}

pub(crate) async fn csr(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let (name, wire::CsrRequest { subject, san }) = (call.key_name()?, call.json()?);
    let result = dispatcher
        .dispatch(&call.request, &MakeCsr { name, item: CsrItem { subject, san } })
        .await?;
    let csr = String::from_utf8_lossy(&result.bytes).into_owned();
    Reply::json(&wire::Csr { csr, key: result.key, version: result.version.0 })
}

pub(crate) async fn certificate(
    dispatcher: Dispatcher<Services>,
    call: RestRequest,
) -> HandlerResult {
    let (name, wire::CertificateRequest { self_signed, pem }) = (call.key_name()?, call.json()?);
    match (self_signed, pem) {
        (None, Some(pem)) => {
            let stored =
                dispatcher.dispatch(&call.request, &StoreCertificate { name, pem }).await?;
            Reply::from_change(stored, |chain| Reply::json(&to_response(chain)))
        }
        (Some(wire::SelfSigned { subject, san, ttl, ca }), None) => {
            let item = CertificateItem {
                names: CsrItem { subject, san },
                ttl: render::span(ttl),
                is_ca: ca,
            };
            let result = dispatcher.dispatch(&call.request, &SignCertificate { name, item }).await;
            let result =
                result.map_err(|it| ApiError::from(it).for_action(Action::SignCertificate))?;
            let chain = Chain::parse_pem(&String::from_utf8_lossy(&result.bytes));
            let chain = chain.map_err(|error| ApiError::internal(error.to_string()))?;
            Reply::json(&to_response(StoredChain::new(result.version, &chain)))
        }
        (None, None) | (Some(_), Some(_)) => {
            Err(ApiError::malformed("expected one of `self_signed` and `pem`"))
        }
    }
}

pub(crate) async fn certificates(
    dispatcher: Dispatcher<Services>,
    call: RestRequest,
) -> HandlerResult {
    let name = call.key_name()?;
    let page = pagination::page(&call)?;
    Reply::from_read(
        dispatcher.dispatch(&call.request, &ListCertificates { name, page }).await?,
        |(chains, last)| {
            let certificates = chains.into_iter().map(to_response).collect();
            Reply::json(&wire::Certificates {
                certificates,
                next_page_token: pagination::token(last),
            })
        },
    )
}

fn to_response(StoredChain { version, pem, subject, not_after }: StoredChain) -> wire::Certificate {
    wire::Certificate {
        certificate: pem,
        version: version.0,
        subject,
        not_after: render::time(not_after),
    }
}
