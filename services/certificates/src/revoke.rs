//! Revokes a certificate that a CA has issued.

use crypto::x509::{CertificateFacts, Chain};
use model::{CaName, CertificateAuthority, Records, RevokeIssued, view};
use model_types::{KeyId, Name, Right, Serial};
use pipeline::{AuthorizationContext, ChangeResponse, Error, RequestContext, RevokeCertificates};
use values::certificates as messages;

use crate::CertificateService;
use crate::chain::load_chain;
use crate::issuance_record::{Issuance, OWNER_SEARCH_TIME, Recipient, SEARCH_TIME};
use crate::issue::PARENT_PRINCIPAL;
use crate::service::{enabled_version, load_ca};
use crate::signer::first_certificate;

/// A certificate that the caller may revoke, as far as the state tells.
struct Target {
    key: KeyId,
    serial: Serial,
    /// Whether only the audit log can show that the certificate exists.
    is_unproven: bool,
    /// The caller, if they lack the permission and so may revoke only their own certificates.
    owner: Option<Requester>,
}

/// A caller who may request certificates from the CA.
struct Requester {
    /// For a child token, this is its first ancestor.
    principal: String,
    is_child: bool,
    /// The profiles under which the caller may request certificates.
    profiles: Vec<String>,
}

impl Requester {
    /// A child token shares its ancestor's certificates only under the profiles that it may use.
    /// The certificate of a CA belongs to no requester.
    fn owns(&self, Recipient { principal, profile }: &Recipient) -> bool {
        *principal == self.principal
            && profile.as_ref().is_some_and(|name| !self.is_child || self.profiles.contains(name))
    }
}

impl CertificateService {
    pub async fn revoke_issued(
        &self,
        request: &mut RequestContext,
        name: &Name,
        revocation: &messages::RevokeIssued,
    ) -> Result<ChangeResponse<messages::RevokedCertificate>, Error> {
        let read = |authz: &AuthorizationContext<'_>| find_target(authz, name, revocation);
        let (permit, target) =
            self.requests.decide_change::<RevokeCertificates, _>(request, read).await?;
        let mut warnings = self.check_issuance(&target).await?;
        let Target { key, serial, owner, .. } = target;
        if let Some(child) = owner.filter(|owner| owner.is_child) {
            request.progress.audit_details = vec![(PARENT_PRINCIPAL.into(), child.principal)];
        }
        let ca = CaName { namespace: request.namespace.clone(), name: name.clone() };
        let reason = revocation.reason.unwrap_or_default();
        self.requests.commit(request, permit, RevokeIssued { ca, serial, reason }).await?.try_map(
            |()| {
                // The certificate may have been revoked before.
                let stored = self.local.read(|view| view::revocation(view, key, serial))?;
                let (at, reason) =
                    stored.map_or((self.local.now(), reason), |stored| (stored.at, stored.reason));
                if revocation.reason.is_some_and(|wanted| wanted != reason) {
                    warnings.push(format!("it was revoked before, and keeps the reason {reason}"));
                }
                Ok(messages::RevokedCertificate {
                    key_id: key.to_string(),
                    serial: serial.to_string(),
                    revoked_at: values::Time(at.0),
                    reason,
                    warnings,
                })
            },
        )
    }

    /// Fails if the certificate certainly does not exist, or may not be the caller's own. Otherwise
    /// returns the warnings for the response.
    async fn check_issuance(&self, target: &Target) -> Result<Vec<String>, Error> {
        let mut warnings = Vec::new();
        if target.is_unproven || target.owner.is_some() {
            let limit = if target.owner.is_some() { OWNER_SEARCH_TIME } else { SEARCH_TIME };
            match (self.find_issuance(target.key, target.serial, limit).await, &target.owner) {
                (Issuance::To(recipient), Some(owner)) if owner.owns(&recipient) => {}
                (_, Some(_)) => {
                    let message = "without the permission `revoke_issued`, the audit log must show that you requested the certificate";
                    return Err(Error::ForbiddenBySetting(message.into()));
                }
                (Issuance::To(_), None) => {}
                (Issuance::Never, None) => {
                    let message = format!("the CA has issued no certificate with the serial number {}", target.serial);
                    return Err(Error::invalid_field("serial", message));
                }
                (Issuance::Unknown, None) => warnings.push(
                    "the audit log is incomplete, or too long to confirm that this serial number was issued: check it".into(),
                ),
            }
        }
        if target.serial.expires_at() < self.local.now() {
            warnings.push("the certificate has already expired".into());
        }
        let version = target.serial.version();
        let signer = self.local.read(|view| enabled_version(view, (target.key, version)));
        if matches!(signer, Ok(None)) {
            warnings.push(format!(
                "version {version} of the CA's key is disabled or destroyed, so it signs no revocation list: \
                 enable it, or make verifiers distrust its certificate"
            ));
        }
        Ok(warnings)
    }
}

fn find_target(
    authz: &AuthorizationContext<'_>,
    name: &Name,
    revocation: &messages::RevokeIssued,
) -> Result<Target, Error> {
    let scope = &authz.resource().scope;
    let owner = if authz.is_allowed(Right::RevokeIssued, scope)? {
        None
    } else {
        find_requester(authz, name)?
    };
    if owner.is_none() {
        authz.require(Right::RevokeIssued, scope, authz.policy_context())?;
    }
    let records = &authz.untracked();
    let ca = load_ca(records, &authz.request().namespace, name)?;
    let serial = find_serial(records, &ca, revocation)?;
    let chain = load_chain(records, (ca.key, serial.version()))?;
    if chain.first().is_some_and(|own| own.serial == serial.as_bytes()) {
        let advice = if chain.len() == 1 && chain[0].is_self_issued() {
            "a root cannot be revoked: remove it from the verifiers, and mark its key as compromised"
        } else {
            "this is the CA's own certificate: revoke it at its parent"
        };
        return Err(Error::invalid_field("serial", advice));
    }
    // The state machine rejects the serial numbers of other keys.
    let is_unproven = revocation.certificate.is_none()
        && ca.key.0.starts_with(serial.key_prefix())
        && view::revocation(records, ca.key, serial)?.is_none();
    Ok(Target { key: ca.key, serial, is_unproven, owner })
}

/// Describes the caller, if profiles of the CA list them. Those profiles join the read set.
fn find_requester(
    authz: &AuthorizationContext<'_>,
    name: &Name,
) -> Result<Option<Requester>, Error> {
    let records = &authz.untracked();
    let Some(ca) = view::ca(records, &authz.request().namespace, name)? else { return Ok(None) };
    let caller = authz.caller();
    let mut profiles = Vec::new();
    for profile in view::profiles(records, ca.key, None, usize::MAX)? {
        if authz.resource().is_requester(caller, &profile)
            && view::profile(authz, ca.key, &profile.name)?.is_some()
        {
            profiles.push(profile.name.to_string());
        }
    }
    let ancestor = &caller.first_ancestor().principal;
    Ok((!profiles.is_empty()).then(|| Requester {
        principal: ancestor.to_string(),
        is_child: *ancestor != caller.principal,
        profiles,
    }))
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
            let leaves =
                Chain::parse_pem(pem).map_err(|error| invalid(&error.to_string()))?.leaves();
            let [leaf] = &leaves[..] else {
                return Err(invalid(
                    "it must be one certificate, with at most its issuers: revoke each in its own request",
                ));
            };
            let issued = find_issued(records, ca, &leaf.der)?;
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
