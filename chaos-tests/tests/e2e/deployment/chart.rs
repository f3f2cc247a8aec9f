//! Checks the configuration files that the Helm chart renders against the server binary.

use std::path::Path;
use std::process::Command;

use chaos_tests::dev_cluster::binary;
use chaos_tests::requirements::tool;

use crate::e2e::deployment::helm::expect_stdout;

/// Catches unknown configuration keys in the chart, which would otherwise show up only when the
/// installed server fails to start.
#[test]
fn the_program_reads_every_configuration_that_the_chart_writes() {
    let python = tool("STRONGROOM_PYTHON");
    let check = Path::new(env!("CARGO_MANIFEST_DIR")).join("../helm/check.py");
    let mut command = Command::new(python);
    command.arg(check).arg("--program").arg(binary());
    expect_stdout(&command.output().expect("Python runs"));
}
