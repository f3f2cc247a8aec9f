//! The findings about the work that remains after a KEK rotation, a restore or a lost HSM.

use values::Finding;

use super::{counted, serious, warning};
use crate::facts::Facts;
use crate::fixes::STATUS;

pub(super) fn damaged_versions(facts: &Facts) -> Option<Finding> {
    let count = usize::try_from(facts.follow_ups.damaged_versions).unwrap_or(usize::MAX);
    let message = format!(
        "An earlier KEK cannot retire, because {} under it cannot be opened. Find them in the \
         leader's log. Return them from a backup with `strongroom key recover`, or destroy them.",
        counted(count, "key version")
    );
    (count > 0).then(|| serious("damaged_keys", &message, STATUS))
}

pub(super) fn keys_to_rotate(facts: &Facts) -> Option<Finding> {
    let message = "Some keys were not rotated after a restore, a recovery or a lost HSM. Clients rely on \
                   their material, so their owners must run `strongroom key rotate` or `strongroom key \
                   accept-exposure`.";
    let fix = "strongroom inventory --finding needs_rotation";
    facts.follow_ups.has_keys_to_rotate.then(|| warning("keys_to_rotate", message, fix))
}

pub(super) fn waiting_kek(facts: &Facts) -> Option<Finding> {
    let nodes = facts.follow_ups.kek_waits_for.as_ref()?;
    let lacking = facts.members.iter().filter(|member| nodes.contains(&member.id));
    let names: Vec<_> = lacking.map(|member| member.name.as_str()).collect();
    let cause = if names.is_empty() {
        "Too few voters have an HSM".to_owned()
    } else {
        format!("The new KEK is missing on {}", names.join(", "))
    };
    let message =
        format!("A KEK rotation is waiting. {cause}, and it needs a majority of all voters.");
    Some(warning("kek_rotation_waiting", &message, STATUS))
}

pub(super) fn lost_hsm((node, versions): &(String, u64)) -> Option<Finding> {
    let count = usize::try_from(*versions).unwrap_or(usize::MAX);
    let message = format!(
        "The lost HSM of {node} can unwrap {} from a copy of the log. Move their data to newer \
         versions, and then destroy them.",
        counted(count, "key version")
    );
    (count > 0)
        .then(|| warning("lost_hsm", &message, &format!("strongroom cluster exposed {node}")))
}
