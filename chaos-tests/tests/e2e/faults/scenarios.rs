//! Runs the built-in scenarios of the chaos tool.

use std::process::Command;

use chaos_tests::dev_cluster::binary;
use chaos_tests::random::Random;
use chaos_tests::report::Report;
use tempfile::TempDir;

pub(super) fn chaos() -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_strongroom-chaos"));
    command.env("STRONGROOM_BIN", binary());
    command
}

/// Runs the tool with the words in `arguments`, asserts that the run passed, and returns its output
/// folder. A failed run keeps that folder.
pub(super) fn run(arguments: &str) -> TempDir {
    run_command(chaos(), arguments)
}

fn run_command(mut command: Command, arguments: &str) -> TempDir {
    let out = TempDir::with_prefix("strongroom-report-").unwrap();
    command.args(arguments.split(' ')).args(["--seed", &Random::seed().to_string()]);
    let status = command.arg("--out").arg(out.path()).status().unwrap();
    assert!(status.success(), "{status}; see {}", out.keep().display());
    out
}

macro_rules! scenarios {
    ($($name:ident),*) => {$(
        #[test]
        fn $name() {
            crate::e2e::faults::scenarios::run(&stringify!($name).replace('_', "-"));
        }
    )*};
}

// `command_line.rs` runs the scenario `paused-leader`.
scenarios!(
    arbiter_leads,
    backup_leader_change,
    bucket_outage,
    clock_jumps,
    corruption,
    crash_loop,
    disk_errors,
    distant_nodes,
    failing_disk,
    flaky_network,
    full_bucket,
    greedy_tenant,
    hsm_faults,
    kek_rotation,
    leader_kill,
    log_corruption,
    lost_state,
    membership,
    mixed_versions,
    partitions,
    preferred_zone,
    quick,
    region_loss,
    revocation,
    rolling_restart,
    rolling_upgrade,
    signing_token,
    site_links,
    site_loss,
    slow_bucket,
    slow_disks,
    snapshot_catch_up,
    total_loss,
    write_contention,
    zone_loss
);

/// The scenario would also pass if every caller of the External Key Store (XKS) API fell back to the
/// native API, so this test checks that XKS was used. It checks a share of the operations, because
/// their number depends on the speed of the machine.
#[test]
fn leader_transfer() {
    let report =
        std::fs::read_to_string(run("leader-transfer").path().join("report.json")).unwrap();
    let (before, _) = report.split_once(" through XKS").unwrap();
    let through_xks: usize = before.rsplit(' ').next().unwrap().parse().unwrap();
    let operations = serde_json::from_str::<Report>(&report).unwrap().operations;
    assert!(through_xks * 25 > operations, "only {through_xks} of {operations} used XKS");
}

#[test]
fn partitions_with_followers_computing() {
    run("partitions --serve-on any");
}

#[test]
fn quick_with_followers_computing() {
    run("quick --serve-on any");
}

#[test]
fn revocation_with_followers_computing() {
    run("revocation --serve-on any");
}

#[test]
fn flaky_network_with_followers_computing() {
    run("flaky-network --serve-on any");
}

mod as_root {
    use chaos_tests::requirements::tool;

    scenarios!(cpu_quota, full_disk, power_loss);

    /// The soak's load and its `min_rate` are sized for optimized servers, so this test runs the
    /// binary that `cargo xtask dist` builds.
    #[test]
    fn soak() {
        let mut command = super::chaos();
        command.env("STRONGROOM_BIN", tool("STRONGROOM_OPTIMIZED_BIN"));
        super::run_command(command, "--profile soak --minutes 2");
    }
}
