//! Vault's `pki` engine. A mount is a CA, and a role is one of its profiles.

use bytes::Bytes;
use crypto::key::Key;
use crypto::x509::{self, Chain};
use gateway::requests::{IssueCertificate, RevokeIssued};
use gateway::{CertificateOrder, SubjectKey};
use model_types::{Algorithm, CERTIFICATE_NAMES_MAX, Name};
use pipeline::Error;
use serde_json::json;
use values::certificates::{self as messages, IssuedCertificate, split_chain};
use zeroize::Zeroizing;

use crate::call::{Call, HandlerResult};
use crate::error::VaultError;
use crate::reply::{Datum, Object, Reply, secret_pem};

/// More than a certificate can have, because clients may list a name several times.
const LISTED_NAMES_MAX: usize = 4 * CERTIFICATE_NAMES_MAX;

#[derive(Clone, Copy, PartialEq)]
enum Format {
    Pem,
    Der,
    /// `certificate` has the private key, the certificate and its issuers.
    PemBundle,
}

pub(crate) async fn sign(call: &Call<'_>) -> HandlerResult {
    issue_for(call, SubjectKey::Request(call.fields.text("csr")?.into_owned()), None).await
}

/// Generates the key on this node, which neither stores it nor sends it to the leader.
pub(crate) async fn issue(call: &Call<'_>) -> HandlerResult {
    let key = Key::generate(Algorithm::EcdsaP256).map_err(internal)?;
    let (label, der) = match &*call.fields.text("private_key_format")? {
        "pkcs8" => ("PRIVATE KEY", key.export(model_types::KeyFormat::Pkcs8)),
        "" | "der" | "pem" => ("EC PRIVATE KEY", key.export_traditional()),
        _ => {
            return Err(VaultError::invalid(
                "`private_key_format` must be `der`, `pem` or `pkcs8`",
            ));
        }
    };
    let private = secret_pem(label, &der.ok_or_else(|| internal("a new key cannot be encoded"))?);
    issue_for(call, SubjectKey::Generated(key.public().map_err(internal)?.spki()), Some(private))
        .await
}

async fn issue_for(
    call: &Call<'_>,
    key: SubjectKey,
    private: Option<Zeroizing<String>>,
) -> HandlerResult {
    let fields = &call.fields;
    let format = match &*fields.text("format")? {
        "" | "pem" => Format::Pem,
        "der" => Format::Der,
        "pem_bundle" => Format::PemBundle,
        _ => return Err(VaultError::invalid("`format` must be `pem`, `der` or `pem_bundle`")),
    };
    let role = call.parameter(0).unwrap_or_default();
    let profile = Name::new(role).map_err(|_| VaultError::invalid("unknown role"))?;
    let mut names = Vec::new();
    for field in ["alt_names", "ip_sans", "uri_sans"] {
        add_names(&mut names, &fields.list(field)?)?;
    }
    let ttl = fields.duration("ttl")?.filter(|ttl| ttl.0 > 0);
    let common_name =
        Some(fields.text("common_name")?.into_owned()).filter(|name| !name.is_empty());
    let order = CertificateOrder { key, ttl, shortens_ttl: true, common_name, names };
    let asked_at = call.now();
    let issued = call.dispatch(&IssueCertificate { ca: ca(call)?, profile, order }).await?;
    let reply = Reply::data(render(&issued, private, format));
    // The leader's clock may be a little behind.
    let is_shortened = ttl.is_some_and(|ttl| issued.not_after.0 + 5_000 < asked_at.plus(ttl).0);
    Ok(if is_shortened {
        reply.with_warning(
            "TTL is longer than the role or the CA permits, so the maximum is being used",
        )
    } else {
        reply
    })
}

/// Splits lists of names. The caller is not authenticated yet, so this stops at the limit.
fn add_names(names: &mut Vec<String>, lists: &[impl AsRef<str>]) -> Result<(), VaultError> {
    let each = lists.iter().flat_map(|list| list.as_ref().split(',')).map(str::trim);
    for name in each.filter(|name| !name.is_empty()) {
        if names.len() == LISTED_NAMES_MAX {
            return Err(VaultError::invalid(format!(
                "a certificate may have at most {CERTIFICATE_NAMES_MAX} names"
            )));
        }
        names.push(name.to_owned());
    }
    Ok(())
}

fn render(
    issued: &IssuedCertificate,
    private: Option<Zeroizing<String>>,
    format: Format,
) -> Object {
    let encode = |pem: &str| {
        // The PEM may hold a private key, and a buffer that grew would leave a copy in freed
        // memory.
        let mut text = Zeroizing::new(String::with_capacity(pem.len()));
        if format == Format::Der {
            // Vault's `der` format is DER in Base64, which is the body of the PEM on one line.
            text.extend(pem.lines().filter(|line| !line.starts_with("-----")));
        } else {
            text.push_str(pem.trim_end());
        }
        text
    };
    let issuers: Vec<_> = split_chain(&issued.chain).map(|pem| encode(pem).to_string()).collect();
    let certificate = if format == Format::PemBundle {
        let key = private.as_deref().map_or("", String::as_str);
        encode(&Zeroizing::new([key, &issued.certificate, &issued.chain].concat()))
    } else {
        encode(&issued.certificate)
    };
    let pairs: Vec<_> = issued.serial.as_bytes().chunks(2).map(String::from_utf8_lossy).collect();
    let data = Object::from(json!({
        "issuing_ca": issuers.first(),
        "ca_chain": issuers,
        "serial_number": pairs.join(":"),
        "expiration": issued.not_after.0 / 1_000,
    }));
    let data = data.with_datum("certificate", Datum::Secret(certificate));
    match private {
        Some(pem) => data
            .with_datum("private_key", Datum::Secret(encode(&pem)))
            .with("private_key_type", "ec"),
        None => data,
    }
}

pub(crate) async fn revoke(call: &Call<'_>) -> HandlerResult {
    let text = |name| {
        Ok::<_, VaultError>(
            Some(call.fields.text(name)?.into_owned()).filter(|text| !text.is_empty()),
        )
    };
    let revocation = messages::RevokeIssued {
        certificate: text("certificate")?,
        serial: text("serial_number")?,
        reason: None,
    };
    let at = call.dispatch(&RevokeIssued { ca: ca(call)?, revocation }).await?.value.revoked_at;
    Ok(Reply::data(
        json!({"revocation_time": at.0 / 1_000, "revocation_time_rfc3339": at, "state": "revoked"}),
    ))
}

pub(crate) async fn read_ca(call: &Call<'_>) -> HandlerResult {
    let der = call.gateway.dispatcher().ca_chain(&call.request, &ca(call)?, None).await?;
    let chain = Chain::parse_der(&der).map_err(internal)?.pem();
    let own = split_chain(&chain).next().unwrap_or_default();
    // As in Vault, PEM has no final line break.
    let own = own.trim_end();
    let chain = chain.trim_end();
    Ok(match call.matched.route.pattern {
        "ca" => Reply::file("application/pkix-cert", Chain::parse_pem(own).map_err(internal)?.der),
        "ca/pem" => Reply::file("application/pem-certificate-chain", own.to_owned()),
        "ca_chain" => Reply::file("application/pkix-cert", chain.to_owned()),
        "cert/ca" => Reply::data(as_certificate(own)),
        _ => Reply::data(as_certificate(chain).with("ca_chain", chain)),
    })
}

pub(crate) async fn read_crl(call: &Call<'_>) -> HandlerResult {
    let der = call.gateway.dispatcher().revocation_list(&call.request, &ca(call)?, None).await?;
    let pem = || x509::revocation_list_pem(&der).trim_end().to_owned();
    Ok(match call.matched.route.pattern {
        "crl" => Reply::file("application/pkix-crl", Bytes::from_owner(der)),
        "crl/pem" => Reply::file("application/x-pem-file", pem()),
        _ => Reply::data(as_certificate(&pem())),
    })
}

/// Vault's routes below `cert/` return their PEM in the field `certificate`, even if it is a CRL.
fn as_certificate(pem: &str) -> Object {
    json!({"certificate": pem, "revocation_time": 0, "revocation_time_rfc3339": ""}).into()
}

fn ca(call: &Call<'_>) -> Result<Name, VaultError> {
    Name::new(call.location.mount).map_err(|_| VaultError::absent())
}

#[expect(clippy::needless_pass_by_value, reason = "`map_err` passes the error by value")]
fn internal(error: impl ToString) -> VaultError {
    Error::Internal(error.to_string()).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pem(label: &str, body: &str) -> String {
        format!("-----BEGIN {label}-----\n{body}\n-----END {label}-----\n")
    }

    #[test]
    fn an_issued_certificate_is_rendered_in_each_of_vaults_formats() {
        let [leaf, issuer, root] =
            ["le\naf", "issuer", "root"].map(|body| pem("CERTIFICATE", body));
        let key = pem("EC PRIVATE KEY", "key");
        let issued = IssuedCertificate {
            certificate: leaf.clone(),
            chain: format!("{issuer}{root}"),
            serial: "0a1b2c".into(),
            not_after: values::Time(5_999),
        };
        let bundle = format!("{key}{leaf}{issuer}{root}");
        for (format, texts) in [
            (Format::Pem, [&*leaf, &*issuer, &*root, &*key]),
            (Format::Der, ["leaf", "issuer", "root", "key"]),
            (Format::PemBundle, [&*bundle, &*issuer, &*root, &*key]),
        ] {
            let [certificate, issuer, root, private_key] = texts.map(str::trim_end);
            let expected = json!({
                "certificate": certificate, "issuing_ca": issuer, "ca_chain": [issuer, root],
                "private_key": private_key, "private_key_type": "ec",
                "serial_number": "0a:1b:2c", "expiration": 5,
            });
            assert_eq!(json!(render(&issued, Some(key.clone().into()), format)), expected);
        }
        assert_eq!(json!(render(&issued, None, Format::Pem)).get("private_key"), None);
    }
}

#[test]
fn lists_of_names_are_split_only_up_to_the_limit() {
    let mut names = Vec::new();
    assert!(add_names(&mut names, &["a, b,,", "c"]).is_ok());
    assert_eq!(names, ["a", "b", "c"]);
    assert!(add_names(&mut names, &["a,".repeat(500_000)]).is_err());
    assert_eq!(names.len(), LISTED_NAMES_MAX);
}
