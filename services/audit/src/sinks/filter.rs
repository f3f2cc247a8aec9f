//! Filters that select which audit records a sink receives.

use audit_search::KeyNamePeriod;
use merkle_log::{Leaf, Outcome};
use model::{Key, Records, SinkFilter, StateReadError, view};
use model_types::KeyId;
use model_types::limits::SINK_TEXT_MAX;
use model_types::text::is_plain_line;
use pipeline::Error;
use values::{AuditEntry, AuditKey, Patch};

use values::audit;

/// Looks up a key in the current state.
pub(super) type KeyLookup = Box<dyn Fn(KeyId) -> Option<Key> + Send>;

/// A sink's filter, with what it needs from the current state.
pub(super) struct RecordSelector {
    filter: SinkFilter,
    /// The names of the keys that the filter selects by id.
    key_names: Vec<KeyNamePeriod>,
    find_key: KeyLookup,
}

impl RecordSelector {
    pub(super) fn new(
        records: &dyn Records,
        mut filter: SinkFilter,
        find_key: KeyLookup,
    ) -> Result<Self, StateReadError> {
        let mut key_names = Vec::new();
        for term in &mut filter.keys {
            *term = term.trim_start_matches("id:").to_owned();
            if let Some(id) = KeyId::parse(term)
                && let Some(key) = view::key_by_id(records, id)?
            {
                key_names.push(KeyNamePeriod::of(records, &key)?);
            }
        }
        Ok(Self { filter, key_names, find_key })
    }

    /// Returns what the sink receives of a record, if anything.
    pub(super) fn select(&self, index: u64, encoded: &[u8], leaf: Leaf) -> Option<AuditEntry> {
        if !matches_request(&self.filter, &leaf) {
            return None;
        }
        let entry = if self.filter.keys.is_empty() {
            AuditEntry::of(index, encoded, leaf, false)
        } else {
            let is_wanted = |key: &AuditKey| self.is_wanted(&leaf, key);
            AuditKey::all_in(&leaf).find(is_wanted)?;
            let mut entry = AuditEntry::of(index, encoded, leaf.clone(), false);
            entry.restrict_to_keys(&is_wanted);
            for key in entry.keys.iter_mut().filter(|key| key.name.is_none()) {
                key.name = self.name_of(&key.id);
            }
            entry
        };
        allows(&self.filter.outcomes, &entry.outcome).then_some(entry)
    }

    fn is_wanted(&self, leaf: &Leaf, key: &AuditKey) -> bool {
        let terms = &self.filter.keys;
        // A key whose name is unknown matches, because delivering an extra record is better than
        // missing one.
        let name = key.name.clone().or_else(|| self.name_of(&key.id));
        terms.contains(&key.id)
            || name.is_none_or(|name| terms.contains(&name))
            || self.key_names.iter().any(|period| period.covers(leaf, key))
    }

    /// A leaf has no names for refused keys, and none at all if it has many keys.
    fn name_of(&self, id: &str) -> Option<String> {
        let key = (self.find_key)(KeyId::parse(id)?)?;
        let former =
            key.former_name().filter(|_| !self.filter.keys.contains(&key.name.to_string()));
        Some(former.unwrap_or(&key.name).to_string())
    }
}

fn matches_request(filter: &SinkFilter, leaf: &Leaf) -> bool {
    let principal = leaf.who.to_string();
    let id = principal.strip_prefix("token:").or(principal.strip_prefix("machine:"));
    allows(&filter.actions, &leaf.action)
        && (allows(&filter.principals, &principal)
            || id.is_some_and(|id| allows(&filter.principals, id)))
}

fn allows(terms: &[String], value: &str) -> bool {
    terms.is_empty() || terms.iter().any(|term| term == value)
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
            matches_request(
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
