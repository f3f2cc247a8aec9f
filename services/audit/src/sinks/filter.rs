//! Filters that select which audit records a sink receives.

use merkle_log::{Leaf, Outcome};
use model::{Key, SinkFilter};
use model_types::KeyId;
use model_types::limits::SINK_TEXT_MAX;
use model_types::text::is_plain_line;
use pipeline::Error;
use values::{AuditEntry, Patch};

use values::audit;

/// Looks up a key in the current state.
pub(super) type KeyLookup<'a> = &'a dyn Fn(KeyId) -> Option<Key>;

/// Returns what a sink with this filter receives of a record, if anything.
pub(super) fn select(
    filter: &SinkFilter,
    index: u64,
    encoded: &[u8],
    mut leaf: Leaf,
    find_key: KeyLookup<'_>,
) -> Option<AuditEntry> {
    if !passes(filter, &leaf) {
        return None;
    }
    if filter.keys.is_empty() {
        return Some(AuditEntry::of(index, encoded, leaf, false));
    }
    // A record that involves many keys omits their names.
    for used in leaf.keys.iter_mut().filter(|used| used.name.is_empty()) {
        if let Some(key) = used.id.map(KeyId).and_then(find_key) {
            let former = key.former_name().filter(|name| filter.keys.contains(&name.to_string()));
            used.name = former.unwrap_or(&key.name).to_string();
        }
    }
    let mut entry = passes(filter, &leaf).then(|| AuditEntry::of(index, encoded, leaf, false))?;
    entry.restrict_to_keys(|key| {
        filter.keys.contains(&key.id)
            || key.name.as_ref().is_none_or(|name| filter.keys.contains(name))
    });
    Some(entry)
}

fn passes(filter: &SinkFilter, leaf: &Leaf) -> bool {
    let has = |terms: &[String], term: &str| terms.is_empty() || terms.iter().any(|it| it == term);
    // A key whose name is unknown matches, because delivering an extra record is better than
    // missing one.
    let is_wanted = |key: &merkle_log::KeyUse| {
        key.name.is_empty()
            || has(&filter.keys, &key.name)
            || key.id.is_some_and(|id| has(&filter.keys, &hex::encode(id)))
    };
    let principal = leaf.who.to_string();
    let id = principal.strip_prefix("token:").or(principal.strip_prefix("machine:"));
    has(&filter.actions, &leaf.action)
        && has(&filter.outcomes, leaf.stamp.outcome.as_str())
        && (has(&filter.principals, &principal) || id.is_some_and(|id| has(&filter.principals, id)))
        && (filter.keys.is_empty()
            || leaf.keys.iter().any(is_wanted)
            || leaf.keys_in_details().any(|name| has(&filter.keys, name)))
}

pub(super) fn apply_patch(
    old: SinkFilter,
    patch: &Patch<audit::SinkFilter>,
) -> Result<SinkFilter, Error> {
    let patch = match patch {
        Patch::Keep => return Ok(old),
        Patch::Clear => return Ok(SinkFilter::default()),
        Patch::Set(patch) => patch,
    };
    let filter = SinkFilter {
        keys: patch_list("key", old.keys, &patch.key)?,
        principals: principals(old.principals, &patch.principal)?,
        actions: patch_list("action", old.actions, &patch.action)?,
        outcomes: patch_list("outcome", old.outcomes, &patch.outcome)?,
    };
    if filter.outcomes.iter().any(|term| !Outcome::NAMES.contains(&term.as_str())) {
        return Err(Error::invalid_field(
            "filter.outcome",
            format!("`filter.outcome`: expected some of {}", Outcome::NAMES.join(", ")),
        ));
    }
    Ok(filter)
}

fn patch_list(field: &str, old: Vec<String>, patch: &Patch<String>) -> Result<Vec<String>, Error> {
    let Patch::Set(text) = patch else { return Ok(if patch.is_keep() { old } else { Vec::new() }) };
    let terms: Vec<String> = text.split(',').map(|term| term.trim().into()).collect();
    let is_word =
        |term: &String| !term.is_empty() && term.bytes().all(|byte| byte.is_ascii_graphic());
    if text.len() > SINK_TEXT_MAX || !terms.iter().all(is_word) {
        return Err(Error::invalid_field(
            &format!("filter.{field}"),
            format!(
                "`filter.{field}` must be a comma-separated list of at most {SINK_TEXT_MAX} \
                 bytes, in printable ASCII without empty entries"
            ),
        ));
    }
    Ok(terms)
}

fn principals(old: Vec<String>, patch: &Patch<String>) -> Result<Vec<String>, Error> {
    let Patch::Set(text) = patch else { return patch_list("principal", old, patch) };
    let all = join_principals(text.split(','));
    if text.len() > SINK_TEXT_MAX || all.iter().any(|it| it.is_empty() || !is_plain_line(it)) {
        return Err(Error::invalid_field(
            "filter.principal",
            format!(
                "`filter.principal` must be principals with commas between them, at most {SINK_TEXT_MAX} bytes"
            ),
        ));
    }
    Ok(all)
}

/// Rebuilds a list of principals from text that was split at every comma. A principal may itself
/// contain commas, as in `CN=app,O=Acme`, so a piece that does not start a new principal is joined
/// to the previous piece.
pub(super) fn join_principals<'a>(pieces: impl Iterator<Item = &'a str>) -> Vec<String> {
    let has_subject = |text: &str| text.starts_with("user:") || text.starts_with("service:");
    let starts_principal = |text: &str| {
        let is_id = text.len() == 32 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        is_id
            || has_subject(text)
            || text.starts_with("token:")
            || text.starts_with("machine:")
            || matches!(text, "" | "cluster" | "stranger")
    };
    let mut all = Vec::<String>::new();
    for piece in pieces {
        match all.last_mut() {
            Some(last) if has_subject(last) && !starts_principal(piece.trim()) => {
                last.extend([",", piece]);
            }
            _ => all.push(piece.trim_start().to_owned()),
        }
    }
    all.iter().map(|principal| principal.trim_end().to_owned()).collect()
}

pub(super) fn render(filter: &SinkFilter) -> Option<audit::SinkFilter> {
    let text = |terms: &[String]| (!terms.is_empty()).then(|| terms.join(",")).into();
    (*filter != SinkFilter::default()).then(|| audit::SinkFilter {
        key: text(&filter.keys),
        principal: text(&filter.principals),
        action: text(&filter.actions),
        outcome: text(&filter.outcomes),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_filter_selects_every_principal_that_a_leaf_can_have() {
        let id = "ab".repeat(16);
        let wanted = [
            "service:pki/CN=app,O=Acme Inc",
            "user:corp/Müller, Jörg",
            "cluster",
            "user:auth0/auth0|1",
        ];
        let text = format!("{}, {id}", wanted.join(" , "));
        let filter = SinkFilter {
            principals: principals(Vec::new(), &Patch::Set(text)).unwrap(),
            ..SinkFilter::default()
        };
        let selects = |name: &str| {
            passes(
                &filter,
                &Leaf { who: merkle_log::AuditActor::Named(name.into()), ..Leaf::default() },
            )
        };
        assert_eq!(wanted.map(selects), [true; 4]);
        assert!(selects(&format!("token:{id}")) && selects(&format!("machine:{id}")));
        assert!(!selects("service:pki/CN=app") && !selects("user:corp/Müller"));
        assert_eq!(
            join_principals(filter.principals.iter().map(String::as_str)),
            filter.principals
        );
        for invalid in ["", "user:corp/a,", "user:corp/a\nb"] {
            assert!(principals(Vec::new(), &Patch::Set(invalid.into())).is_err(), "{invalid:?}");
        }
    }
}
