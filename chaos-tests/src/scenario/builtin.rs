//! The files in `chaos-tests/scenarios`, embedded so that the tool works outside a checkout.

macro_rules! embed {
    ($($name:literal),* $(,)?) => {
        &[$(($name, include_str!(concat!("../../scenarios/", $name, ".toml")))),*]
    };
}

/// The name and the text of each built-in scenario.
pub const SCENARIOS: &[(&str, &str)] = embed![
    "quick",
    "soak",
    "arbiter-leads",
    "backup-leader-change",
    "bucket-outage",
    "clock-jumps",
    "corruption",
    "cpu-quota",
    "crash-loop",
    "disk-errors",
    "distant-nodes",
    "failing-disk",
    "flaky-network",
    "full-bucket",
    "full-disk",
    "greedy-tenant",
    "hsm-faults",
    "kek-rotation",
    "leader-kill",
    "leader-transfer",
    "log-corruption",
    "lost-state",
    "membership",
    "mixed-versions",
    "partitions",
    "paused-leader",
    "power-loss",
    "preferred-zone",
    "region-loss",
    "revocation",
    "rolling-restart",
    "rolling-upgrade",
    "signing-token",
    "site-links",
    "site-loss",
    "slow-bucket",
    "slow-disks",
    "snapshot-catch-up",
    "total-loss",
    "write-contention",
    "zone-loss",
];

pub(super) fn find(name: &str) -> Option<&'static str> {
    SCENARIOS.iter().find(|(builtin, _)| *builtin == name).map(|(_, text)| *text)
}

#[cfg(test)]
mod tests {
    use crate::scenario::Scenario;

    #[test]
    fn every_scenario_file_is_built_in_and_valid() {
        for file in std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios")).unwrap() {
            let path = file.unwrap().path();
            let name = path.file_stem().unwrap().to_str().unwrap();
            let scenario = Scenario::load(name).unwrap_or_else(|error| panic!("{name}: {error}"));
            assert!(!scenario.description.is_empty(), "{name}");
        }
    }
}
