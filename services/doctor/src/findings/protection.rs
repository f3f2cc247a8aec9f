//! The findings about nodes that have the KEK outside an HSM.

use values::Finding;
use values::KekProtection::{AtRest, KmsSealed, Software};

use super::{member_names, warning};
use crate::facts::Facts;
use crate::fixes::{PROBE_HSM, STATUS};

pub(super) fn software_hsm(facts: &Facts) -> Option<Finding> {
    let names = member_names(facts, |member| member.protection == Some(Software))?;
    let message = format!(
        "The KEK is in a software token on {names}. Anyone with the token's files and PIN can read \
         it. Configure and probe an HSM or a seal on each host, and then replace the node."
    );
    Some(warning("software_hsm", &message, PROBE_HSM))
}

pub(super) fn kms_sealed(facts: &Facts) -> Option<Finding> {
    let names = member_names(facts, |member| member.protection == Some(KmsSealed))?;
    let message = format!(
        "The protection is {KmsSealed} on {names}. A copy of a volume reveals no key, unless it \
         contains the seal's credentials or an earlier token. The KEK is in memory. Restrict root \
         on these nodes, and the use of their seals' identities."
    );
    Some(warning("kms_sealed", &message, STATUS))
}

pub(super) fn at_rest(facts: &Facts) -> Option<Finding> {
    let names = member_names(facts, |member| member.protection == Some(AtRest))?;
    let message = format!(
        "The protection is only {AtRest} on {names}. Because of a weakness of the token, the KEK may be \
         in memory, or anyone with the PIN may be able to extract it."
    );
    Some(warning("hsm_weakness", &message, PROBE_HSM))
}

pub(super) fn bootstrap_secret(facts: &Facts) -> Option<Finding> {
    let is_sealed = facts.members.iter().any(|member| member.protection == Some(KmsSealed));
    let message = "The bootstrap secret still admits nodes, so anyone who has it can get the KEK \
                   without a seal. Revoke it once every node has joined.";
    let fix = format!("strongroom cluster revoke-join-token {}", facts.bootstrap_join_token?);
    is_sealed.then(|| warning("bootstrap_secret", message, &fix))
}
