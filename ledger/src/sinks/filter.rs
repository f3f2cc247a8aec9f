//! Which leaves a sink gets.

use audit::{Leaf, Outcome};
use decision::Error;
use domain::SinkFilter;
use terms::limits::SINK_TEXT_MAX;
use wire::Patch;

pub(super) fn passes(filter: &SinkFilter, leaf: &Leaf) -> bool {
    let has = |words: &[String], word: &str| words.is_empty() || words.iter().any(|it| it == word);
    // A leaf of many keys has no names. One too many is the lesser harm.
    let is_wanted = |key: &audit::KeyUse| {
        key.name.is_empty()
            || has(&filter.keys, &key.name)
            || key.id.is_some_and(|id| has(&filter.keys, &hex::encode(id)))
    };
    has(&filter.actions, &leaf.action)
        && has(&filter.outcomes, leaf.stamp.outcome.as_str())
        && has(&filter.principals, &leaf.who.to_string())
        && (filter.keys.is_empty() || leaf.keys.iter().any(is_wanted))
}

pub(super) fn patched(
    old: SinkFilter,
    patch: &Patch<wire::SinkFilter>,
) -> Result<SinkFilter, Error> {
    let patch = match patch {
        Patch::Keep => return Ok(old),
        Patch::Clear => return Ok(SinkFilter::default()),
        Patch::Set(patch) => patch,
    };
    let filter = SinkFilter {
        keys: words("key", old.keys, &patch.key)?,
        principals: words("principal", old.principals, &patch.principal)?,
        actions: words("action", old.actions, &patch.action)?,
        outcomes: words("outcome", old.outcomes, &patch.outcome)?,
    };
    if filter.outcomes.iter().any(|word| !Outcome::WORDS.contains(&word.as_str())) {
        return Err(Error::Invalid(format!(
            "`filter.outcome`: expected some of {}",
            Outcome::WORDS.join(", ")
        )));
    }
    Ok(filter)
}

fn words(field: &str, old: Vec<String>, patch: &Patch<String>) -> Result<Vec<String>, Error> {
    let Patch::Set(text) = patch else { return Ok(if patch.is_keep() { old } else { Vec::new() }) };
    let words: Vec<String> = text.split(',').map(|word| word.trim().into()).collect();
    let is_word =
        |word: &String| !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_graphic());
    if text.len() > SINK_TEXT_MAX || !words.iter().all(is_word) {
        return Err(Error::Invalid(format!(
            "`filter.{field}` must be words with commas between them, at most {SINK_TEXT_MAX} bytes"
        )));
    }
    Ok(words)
}

pub(super) fn shown(filter: &SinkFilter) -> Option<wire::SinkFilter> {
    let text = |words: &[String]| (!words.is_empty()).then(|| words.join(",")).into();
    (*filter != SinkFilter::default()).then(|| wire::SinkFilter {
        key: text(&filter.keys),
        principal: text(&filter.principals),
        action: text(&filter.actions),
        outcome: text(&filter.outcomes),
    })
}
