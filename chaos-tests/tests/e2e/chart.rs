//! The Helm chart against the program. The tests that install the chart are in `deploy.rs`.

use std::path::Path;
use std::process::Command;

use chaos_tests::dev_cluster::binary;
use chaos_tests::requirements::tool;

use super::deploy::finished;

/// Otherwise an unknown configuration key would show only after the install, when the server does
/// not start.
#[test]
fn the_program_reads_every_configuration_that_the_chart_writes() {
    let python = tool("STRONGROOM_PYTHON");
    let check = Path::new(env!("CARGO_MANIFEST_DIR")).join("../helm/check.py");
    let mut command = Command::new(python);
    command.arg(check).arg("--program").arg(binary());
    finished(&command.output().expect("Python runs"));
}
