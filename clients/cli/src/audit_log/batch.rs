//! Formats the keys that an audit record names and, for a batch request, how many items used each
//! key.

use wire::AuditKey;

/// Returns whether the audit record describes a batch, whose item counts must be shown next to the
/// key names.
pub(super) fn is_batch(keys: &[AuditKey]) -> bool {
    keys.iter().any(|key| key.items > 1 || (key.failed > 0 && keys.len() > 1))
}

/// Formats the keys of an audit record, for example `orders v2 (20 items, 1 failed)`.
pub(super) fn describe_keys(keys: &[AuditKey]) -> String {
    let is_batch = is_batch(keys);
    let describe = |AuditKey { name, id, version, items, failed }: &AuditKey| {
        let name = name.as_ref().unwrap_or(id);
        let key = if *version == 0 { name.clone() } else { format!("{name} v{version}") };
        let noun = if *items == 1 { "item" } else { "items" };
        match failed {
            _ if !is_batch || *items == 0 => key,
            0 => format!("{key} ({items} {noun})"),
            _ => format!("{key} ({items} {noun}, {failed} failed)"),
        }
    };
    keys.iter().map(describe).collect::<Vec<_>>().join(", ")
}
