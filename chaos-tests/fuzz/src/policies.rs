//! Fuzz target for Cedar policy text.

use model_types::{Name, Scope};
use policy::Policy;

/// Fuzzes the Cedar policy validator, and also the parser on its own, because the server parses
/// stored policies without validating them.
pub(crate) fn policy(bytes: &[u8]) -> bool {
    let text = String::from_utf8_lossy(bytes);
    let stored = Policy::parse(Scope::Cluster, Name::new("fuzzed").expect("a valid name"), &text);
    match policy::check(&Scope::Cluster, &text) {
        Ok(()) => {
            assert!(stored.is_readable(), "an accepted policy must be parseable once stored");
            policy::lint(&stored);
            true
        }
        Err(faults) => {
            assert!(!faults.is_empty(), "a rejection must give a reason");
            false
        }
    }
}
