//! Enforces what a KMIP object's own attributes allow, in every protocol.

use model::{Key, KmipProperties, Records, view};
use model_types::{Export, KeyUse, Operation};
use pipeline::{AuthorizationContext, Error, ErrorDetail};

fn properties(records: &dyn Records, key: &Key) -> Result<Option<KmipProperties>, Error> {
    Ok(if key.traits.is_kmip_object { view::key_attributes(records, key.id)?.kmip } else { None })
}

/// Checks an operation against the object's usage mask and dates.
pub(crate) fn check_use(
    authz: &AuthorizationContext<'_>,
    key: &Key,
    key_use: KeyUse,
) -> Result<(), Error> {
    let properties = properties(authz, key)?.filter(|_| key_use != KeyUse::Export);
    let Some(KmipProperties { usage_mask, restrictions, .. }) = properties else { return Ok(()) };
    if !usage_mask.allows(key_use) {
        let message = format!("the key's usage mask does not allow it to {key_use}");
        return Err(Error::WrongState(message.into()).with_detail(ErrorDetail::UsageMask));
    }
    if key_use.operation() == Operation::Protect {
        if restrictions.protect_until.is_some_and(|end| end <= authz.now()) {
            return Err(Error::WrongState("the key's Protect Stop Date has passed".into()));
        }
        authz.expire_at(restrictions.protect_until);
    } else if restrictions.process_from.is_some_and(|start| start > authz.now()) {
        return Err(Error::WrongState("the key's Process Start Date has not been reached".into()));
    }
    Ok(())
}

/// The key's `export` setting, or a stricter one that a KMIP client has set since.
pub(crate) fn export_limit(records: &dyn Records, key: &Key) -> Result<Export, Error> {
    let limit = properties(records, key)?.map(|it| it.restrictions.export_limit());
    Ok(limit.map_or(key.traits.export, |limit| limit.min(key.traits.export)))
}

/// Checks that a compromised key may be used. KMIP has no field like `accept_compromised`, so a
/// cluster setting decides for its clients.
pub(crate) fn check_compromised(authz: &AuthorizationContext<'_>) -> Result<(), Error> {
    if !authz.caller().has_registered_certificate
        || view::protocol_settings(authz)?.processes_compromised
    {
        return Ok(());
    }
    let message =
        "the key is compromised, and the cluster setting `kmip.process_compromised` is off";
    Err(Error::WrongState(message.into()))
}
