//! Lists the differences between the description and the cluster that `finish` cannot correct.

use wire::{ClusterOperators, ClusterStatus};

use crate::commands::setup::description::{Description, Operators, Role, name_in_cluster};
use crate::commands::setup::layout::Layout;

pub(super) fn list(
    description: &Description,
    layout: &Layout<'_>,
    status: &ClusterStatus,
    operators: &ClusterOperators,
) -> Vec<String> {
    let mut differences = Vec::new();
    if !is_same(&description.operators, operators) {
        differences
            .push("[operators] does not match `strongroom cluster operators show`".to_owned());
    }
    for member in &status.nodes {
        let name = &member.name;
        let described = layout.targets.iter().find_map(|target| {
            Some((target.role, target.nodes.iter().find(|node| node.name == *name)?))
        });
        let Some((role, node)) = described else {
            differences.push(format!("the member {name} is not described"));
            continue;
        };
        if (role == Role::Arbiter) != member.arbiter || (role == Role::Standby) != member.standby {
            differences.push(format!("the member {name} has another role"));
        }
        if node.zone.is_some() && node.zone != member.zone {
            differences.push(format!("the member {name} is in another zone"));
        }
    }
    differences
}

fn is_same(described: &Operators, actual: &ClusterOperators) -> bool {
    let Operators { threshold, names, public_keys } = described;
    let has_key = |key: &[u8]| actual.operators.iter().any(|operator| operator.0 == key);
    let is_described = |(key, name): (&String, &String)| {
        names.iter().any(|described| name_in_cluster(described) == *name)
            || public_keys.values().any(|described| hex::encode(described.0) == *key)
    };
    u32::from(*threshold) == actual.threshold
        && names.len() + public_keys.len() == actual.operators.len()
        && public_keys.values().all(|key| has_key(&key.0))
        && actual.names.iter().all(is_described)
}
