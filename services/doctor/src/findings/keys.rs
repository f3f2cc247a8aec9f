//! The findings about keys that applications need, and that are about to be erased.

use model::{BlockedUse, ErasureCause, Key, PendingErasure};
use values::Finding;

use super::{counted, serious, time, warning};
use crate::facts::Facts;
use crate::fixes;

pub(super) fn endangered(facts: &Facts) -> Vec<Finding> {
    let unnamed = |id, count, text| {
        let message =
            format!("{} not named here {text}. Ask an auditor which.", counted(count, "key"));
        (count > 0).then(|| warning(id, &message, "strongroom inventory"))
    };
    let (blocked_uses, unnamed_blocked) = &facts.blocked_uses;
    let (expiring_keys, unnamed_expiring) = &facts.expiring_keys;
    let mut all: Vec<_> = blocked_uses.iter().map(blocked).collect();
    all.extend(unnamed(
        "blocked_key_use",
        *unnamed_blocked,
        "will be destroyed, but had failing calls",
    ));
    all.extend(expiring_keys.iter().map(expiring));
    all.extend(unnamed(
        "expiring_key",
        *unnamed_expiring,
        "will expire within 30 days while in use",
    ));
    all
}

fn blocked(BlockedUse { key, version, at, destroy_at }: &BlockedUse) -> Finding {
    let subject = version.map_or_else(String::new, |version| format!("version {version} of "));
    let message = format!(
        "A call failed at {}, because {subject}the key {} in {} waits for its destruction. It will be \
         erased at {}. If an application still needs it, cancel the destruction.",
        time(*at),
        key.name,
        key.namespace,
        time(*destroy_at)
    );
    let cause = ErasureCause::Destruction;
    let erasure = PendingErasure { key: key.clone(), version: *version, cause, at: *destroy_at };
    serious("blocked_key_use", &message, &fixes::cancel_erasure(&erasure))
}

fn expiring(key: &Key) -> Finding {
    let at = key.lifecycle.expires_at.unwrap_or_default();
    let message = format!(
        "The key {} in {} is in use, and expires at {}. All calls then fail. If you still need its \
         data, remove the expiry.",
        key.name,
        key.namespace,
        time(at)
    );
    let erasure =
        PendingErasure { key: key.clone(), version: None, cause: ErasureCause::KeyExpiry, at };
    warning("expiring_key", &message, &fixes::cancel_erasure(&erasure))
}
