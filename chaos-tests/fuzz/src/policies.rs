//! The text of a policy.

use model_types::{Name, Scope};
use policy::Policy;

/// A stored text is parsed without being checked, so both see every input.
pub(crate) fn policy(bytes: &[u8]) -> bool {
    let text = String::from_utf8_lossy(bytes);
    let stored = Policy::parse(Scope::Cluster, Name::new("fuzzed").expect("it is a name"), &text);
    match policy::check(&Scope::Cluster, &text) {
        Ok(()) => {
            assert!(stored.is_readable(), "what is accepted must not poison its scope");
            policy::lint(&stored);
            true
        }
        Err(faults) => {
            assert!(!faults.is_empty(), "a refusal says why");
            false
        }
    }
}
