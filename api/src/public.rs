//! Public keys, the JWKS, and X.509.

use crypto::key::PublicKey;
use crypto::x509::Chain;
use gateway::asks::{ListCertificates, MakeCsr, ShowPublicKey, SignCertificate, StoreCertificate};
use gateway::{CertificateItem, CsrItem, Edge, Services, StoredChain};
use model_types::{Action, Version};

use crate::answer::Answer;
use crate::call::Call;
use crate::call::number;
use crate::problem::Refusal;
use crate::reply::Reply;
use crate::route::Parameter;
use crate::{jwk, page, render};

pub(crate) const VERSION: Parameter =
    Parameter { name: "version", words: &[], describe: "the primary version when absent" };

/// How long others may keep the JWKS.
const JWKS_SECONDS: u32 = 300;

pub(crate) async fn public_key(edge: Edge<Services>, call: Call) -> Answer {
    let version = call.parameter(VERSION.name).map(|text| {
        number(text)
            .filter(|it| *it > 0)
            .ok_or_else(|| Refusal::malformed("`version` is a number from 1"))
    });
    let (name, version) = (call.key_name()?, version.transpose()?.map(Version));
    Reply::seen(edge.ask(&call.request, &ShowPublicKey { name, version }).await?, |it| {
        Reply::json(&wire::PublicKey {
            version: it.version.0,
            algorithm: it.algorithm.into(),
            pem: PublicKey::new(it.algorithm, it.raw.clone()).pem(),
            jwk: jwk::render(&it),
            raw: it.raw.into(),
        })
    })
}

pub(crate) async fn jwks(edge: Edge<Services>, call: Call) -> Answer {
    let keys = edge.published(&call.request.namespace)?.iter().flat_map(jwk::set_entries).collect();
    Ok(Reply { max_age: Some(JWKS_SECONDS), ..Reply::json(&wire::Jwks { keys })? })
}

pub(crate) async fn csr(edge: Edge<Services>, call: Call) -> Answer {
    let (name, wire::CsrRequest { subject, san }) = (call.key_name()?, call.json()?);
    let used = edge.ask(&call.request, &MakeCsr { name, item: CsrItem { subject, san } }).await?;
    let csr = String::from_utf8_lossy(&used.bytes).into_owned();
    Reply::json(&wire::Csr { csr, key: used.key, version: used.version.0 })
}

pub(crate) async fn certificate(edge: Edge<Services>, call: Call) -> Answer {
    let (name, wire::CertificateRequest { self_signed, pem }) = (call.key_name()?, call.json()?);
    match (self_signed, pem) {
        (None, Some(pem)) => {
            let stored = edge.ask(&call.request, &StoreCertificate { name, pem }).await?;
            Reply::changed(stored, |chain| Reply::json(&rendered(chain)))
        }
        (Some(wire::SelfSigned { subject, san, ttl, ca }), None) => {
            let item = CertificateItem {
                names: CsrItem { subject, san },
                ttl: render::span(ttl),
                is_ca: ca,
            };
            let used = edge.ask(&call.request, &SignCertificate { name, item }).await;
            let used = used.map_err(|it| Refusal::from(it).of(Action::SignCertificate))?;
            let chain = Chain::parse_pem(&String::from_utf8_lossy(&used.bytes));
            let chain = chain.map_err(|error| Refusal::internal(error.to_string()))?;
            Reply::json(&rendered(StoredChain::of(used.version, &chain)))
        }
        (None, None) | (Some(_), Some(_)) => {
            Err(Refusal::malformed("expected one of `self_signed` and `pem`"))
        }
    }
}

pub(crate) async fn certificates(edge: Edge<Services>, call: Call) -> Answer {
    let (name, page) = (call.key_name()?, page::page(&call)?);
    Reply::seen(
        edge.ask(&call.request, &ListCertificates { name, page }).await?,
        |(chains, last)| {
            let certificates = chains.into_iter().map(rendered).collect();
            Reply::json(&wire::Certificates { certificates, next_page_token: page::token(last) })
        },
    )
}

fn rendered(StoredChain { version, pem, subject, not_after }: StoredChain) -> wire::Certificate {
    wire::Certificate {
        certificate: pem,
        version: version.0,
        subject,
        not_after: render::time(not_after),
    }
}
