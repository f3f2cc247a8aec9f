//! How many items a record stands for.

use wire::AuditKey;

/// Whether the list of keys alone would hide how much was processed.
pub(super) fn is_batch(keys: &[AuditKey]) -> bool {
    keys.iter().any(|key| key.items > 1 || (key.failed > 0 && keys.len() > 1))
}

/// Such as `orders v2 (20 items, 1 failed)`.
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
