//! Per-namespace rate limits. They are tracked in the leader's memory, so a new leader starts
//! afresh.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};

use model::Quotas;
use model_types::{Namespace, Right, RightGroup, Time};

use crate::{Error, ErrorDetail};

/// A leaky-bucket (GCRA) limiter. Each namespace has one bucket for cryptographic operations and
/// one for changes; the value is the time, in microseconds, at which the bucket will be empty.
#[derive(Debug, Default)]
pub(crate) struct RateLimiter(Mutex<HashMap<(Namespace, bool), u64>>);

const MICROS_PER_SECOND: u64 = 1_000_000;

impl RateLimiter {
    /// Charges one request to the namespace's rate limit. Bursts of up to one second's quota are
    /// allowed.
    pub(crate) fn charge(
        &self,
        namespace: &Namespace,
        quotas: Quotas,
        right: Right,
        now: Time,
    ) -> Result<(), Error> {
        let is_operation = right.is_in(&[RightGroup::UseKeys, RightGroup::ExportKeys]);
        // Exempt namespace updates and incident response, such as revocations, from the rate limit.
        // A tenant that uses up its limit must not prevent an admin from raising it or from
        // revoking access.
        let is_exempt = || right.is_allowed_when_frozen() || right == Right::UpdateNamespace;
        let (quota, name) = if is_operation {
            (quotas.uses_per_second, "uses_per_second")
        } else {
            (quotas.changes_per_second.filter(|_| !is_exempt()), "changes_per_second")
        };
        let Some(quota) = quota else { return Ok(()) };
        let now = now.0 * 1_000;
        let mut buckets = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let empty_at = buckets.entry((namespace.clone(), is_operation)).or_default();
        let next_empty_at = MICROS_PER_SECOND
            .checked_div(quota.into())
            .map(|cost| (*empty_at).clamp(now, now + MICROS_PER_SECOND) + cost);
        *empty_at = next_empty_at
            .filter(|next_empty_at| *next_empty_at <= now + MICROS_PER_SECOND)
            .ok_or_else(|| {
                Error::RateLimited(format!("the namespace has a quota of {quota} `{name}`").into())
                    .with_detail(ErrorDetail::Quota { name: name.into(), max: quota.into() })
            })?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_are_rate_limited_but_revocations_are_not() {
        let quotas =
            Quotas { uses_per_second: Some(10), changes_per_second: Some(0), ..Quotas::default() };
        let rates = RateLimiter::default();
        let passed = |right, at| {
            let take =
                |_: &u32| rates.charge(&Namespace::default(), quotas, right, Time(at)).is_ok();
            (0..100).filter(take).count()
        };
        assert_eq!(passed(Right::Encrypt, 5_000), 10);
        assert_eq!(passed(Right::Decrypt, 5_500), 5);
        assert_eq!(passed(Right::Encrypt, 60_000), 10);
        assert_eq!(passed(Right::CreateKey, 60_000), 0);
        assert_eq!(passed(Right::DisableKey, 60_000), 100);
        assert_eq!(passed(Right::ShowKey, 60_000), 100);
    }
}
