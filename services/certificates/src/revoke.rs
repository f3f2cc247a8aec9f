//! Revokes a certificate that a CA has issued.

use crypto::x509::{CertificateFacts, Chain};
use model::{CaName, CertificateAuthority, Records, RevokeIssued, view};
use model_types::{Name, Serial};
use pipeline::{AuthorizationContext, ChangeKeys, ChangeResponse, Error, RequestContext};
use values::certificates as messages;

use crate::CertificateService;
use crate::service::load_ca;
use crate::signer::first_certificate;

impl CertificateService {
    pub async fn revoke_issued(
        &self,
        request: &mut RequestContext,
        name: &Name,
        revocation: &messages::RevokeIssued,
    ) -> Result<ChangeResponse<messages::RevokedCertificate>, Error> {
        let read = |authz: &AuthorizationContext<'_>| {
            let ca = load_ca(authz, &authz.request().namespace, name)?;
            Ok((ca.key, find_serial(authz, &ca, revocation)?))
        };
        let (permit, (key, serial)) =
            self.requests.decide_change::<ChangeKeys, _>(request, read).await?;
        let ca = CaName { namespace: request.namespace.clone(), name: name.clone() };
        let reason = revocation.reason.unwrap_or_default();
        self.requests.commit(request, permit, RevokeIssued { ca, serial, reason }).await?.try_map(
            |()| {
                // The certificate may have been revoked before.
                let stored = self.local.read(|view| view::revocation(view, key, serial))?;
                let (at, reason) =
                    stored.map_or((self.local.now(), reason), |stored| (stored.at, stored.reason));
                let key_id = key.to_string();
                let serial = serial.to_string();
                Ok(messages::RevokedCertificate {
                    key_id,
                    serial,
                    revoked_at: values::Time(at.0),
                    reason,
                })
            },
        )
    }
}

fn find_serial(
    records: &dyn Records,
    ca: &CertificateAuthority,
    revocation: &messages::RevokeIssued,
) -> Result<Serial, Error> {
    match (&revocation.certificate, &revocation.serial) {
        (Some(pem), None) => {
            let invalid = |reason: &str| {
                Error::invalid_field("certificate", format!("`certificate`: {reason}"))
            };
            let chain = Chain::parse_pem(pem).map_err(|error| invalid(&error.to_string()))?;
            let issued = find_issued(records, ca, &chain.der)?;
            Ok(issued.ok_or_else(|| invalid("this CA has not issued it"))?.0)
        }
        (None, Some(text)) => Serial::parse(text).ok_or_else(|| {
            Error::invalid_field(
                "serial",
                "`serial` must be the 40 hexadecimal digits of a certificate of this CA",
            )
        }),
        (None, None) | (Some(_), Some(_)) => {
            Err(Error::invalid_field("serial", "give either `certificate` or `serial`"))
        }
    }
}

/// Parses the first certificate of `der`, if one of the CA's keys has signed it.
pub(crate) fn find_issued(
    records: &dyn Records,
    ca: &CertificateAuthority,
    der: &[u8],
) -> Result<Option<(Serial, CertificateFacts)>, Error> {
    let Some((facts, _)) = CertificateFacts::parse(der) else { return Ok(None) };
    let Some(serial) = Serial::from_bytes(&facts.serial) else { return Ok(None) };
    let Some(chain) = view::chain(records, ca.key, serial.version())? else { return Ok(None) };
    Ok(first_certificate(&chain)?.has_issued(der).then_some((serial, facts)))
}
