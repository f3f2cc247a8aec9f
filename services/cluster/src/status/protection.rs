//! Tells how a node protects the KEK.
//!
//! A node appends the kind of protection to the description of its slot, which it sends to its peers.

use hsm::SlotInfo;
use values::KekProtection;

use crate::protocol::NodeStatus;

/// The remark in the description of a sealed node's slot.
pub const SEALED_PIN_REMARK: &str = "an outside key encrypts its PIN";
const SEPARATOR: &str = "; protection: ";

/// Returns the description of a slot that this node sends to other members.
pub(crate) fn describe(slot: &SlotInfo) -> String {
    let is_sound = slot.accepted.is_empty() && !slot.profile.contains(hsm::REPLACE_TOKEN);
    let protection = match (slot.is_hardware, is_sound) {
        (true, true) => KekProtection::Hsm,
        (true, false) => KekProtection::AtRest,
        (false, _) if slot.profile.ends_with(SEALED_PIN_REMARK) => KekProtection::KmsSealed,
        (false, _) => KekProtection::Software,
    };
    format!("{}{SEPARATOR}{protection}", slot.profile)
}

/// Reads the protection from a slot's description.
pub(crate) fn parse(description: &str) -> Option<KekProtection> {
    description.rsplit_once(SEPARATOR)?.1.parse().ok()
}

impl NodeStatus {
    /// `None` if the node reports a kind of protection that this release does not know.
    pub fn protection(&self) -> Option<KekProtection> {
        parse(&self.hsm_profile)
    }
}

#[test]
fn only_hardware_without_a_weakness_is_an_hsm() {
    use KekProtection::{AtRest, Hsm, KmsSealed, Software};
    use hsm::TokenWeakness::{KekInMemory, UnenforcedTemplates};
    for (is_hardware, weakness, profile, expected) in [
        (true, None, "embedded module", Hsm),
        (true, None, hsm::REPLACE_TOKEN, AtRest),
        (true, Some(KekInMemory), "", AtRest),
        (true, Some(UnenforcedTemplates), "", AtRest),
        (false, Some(KekInMemory), "", Software),
        (false, None, "; protection: hsm", Software),
        (false, None, SEALED_PIN_REMARK, KmsSealed),
    ] {
        let slot = SlotInfo {
            kind: "",
            label: String::new(),
            serial: String::new(),
            model: String::new(),
            profile: profile.into(),
            accepted: weakness.into_iter().collect(),
            is_hardware,
        };
        assert_eq!(parse(&describe(&slot)), Some(expected), "{slot:?}");
    }
}
