//! Finds the certificate authorities (CAs) that expire soon.

use model::{CaIssuer, Records, StateReadError, view};
use model_types::{Name, Namespace, Operation, Span, Time};

/// Leaves time to distribute a new root, or to get a certificate from an external CA.
const NOTICE: Span = Span::from_hours(90 * 24);

#[derive(Clone, Debug)]
pub(super) struct ExpiringCa {
    pub(super) namespace: Namespace,
    pub(super) name: Name,
    pub(super) is_external: bool,
    pub(super) not_after: Time,
}

/// Includes the CAs that have expired, and leaves out those that may not issue anyway.
pub(super) fn expiring_cas(
    records: &dyn Records,
    now: Time,
) -> Result<Vec<ExpiringCa>, StateReadError> {
    let mut expiring = Vec::new();
    for ca in view::all_cas(records)? {
        let key = view::key_by_id(records, ca.key)?;
        let Some(key) = key.filter(|key| key.state.kind().allows(Operation::Protect)) else {
            continue;
        };
        let not_after =
            view::issuing_key(records, key.id, key.primary)?.and_then(|found| found.not_after);
        if let Some(not_after) = not_after.filter(|end| *end <= now.plus(NOTICE)) {
            let is_external = ca.issuer == CaIssuer::External;
            expiring.push(ExpiringCa {
                namespace: ca.namespace,
                name: ca.name,
                is_external,
                not_after,
            });
        }
    }
    Ok(expiring)
}
