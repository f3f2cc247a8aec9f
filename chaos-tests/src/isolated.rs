//! A story in a network of its own, at a time of its own.
//!
//! What a cluster stored names the ports that its nodes listen on and the moments at which something is
//! due. So the test runs itself once more in a network namespace that has nothing but loopback, and with
//! a clock (`tools/clock.c`) that every process in there goes by. Both are gone with the last of them.

use std::env;
use std::process::{Command, Stdio};

use wire::Time;

use crate::tools;

const INSIDE: &str = "CHAOS_ISOLATED";

/// Returns `true` inside the namespace, where the test must go on. Outside, it runs the test inside and returns
/// `false` when the test has passed there.
///
/// `module` is `module_path!()` and `test` the function's name. `at` is what the clock shows when it begins.
#[must_use]
pub fn enter(module: &str, test: &str, at: Time) -> bool {
    if env::var_os(INSIDE).is_some() {
        return true;
    }
    let folder = tempfile::tempdir().expect("a temporary folder");
    let clock = tools::build(
        include_str!("tools/clock.c"),
        "clock.so",
        &["-shared", "-fPIC"],
        folder.path(),
    );
    let mut command = Command::new("unshare");
    command.arg("--net");
    if !rustix::process::geteuid().is_root() {
        // An ordinary user may create a network namespace only inside a user namespace.
        command.args(["--user", "--map-root-user"]);
    }
    command.args(["sh", "-c", "ip link set lo up && exec \"$@\"", "sh"]);
    command.env(INSIDE, "1").env("LD_PRELOAD", clock);
    let seconds = |time: Time| i64::try_from(time.0 / 1000).expect("a time on the calendar");
    command.env("CLOCK_OFFSET_SECONDS", (seconds(at) - seconds(Time::now())).to_string());
    run_test_under(command, module, test);
    false
}

/// Runs a test of this binary as the last arguments of `wrapper`, and panics unless it passes.
pub(crate) fn run_test_under(mut wrapper: Command, module: &str, test: &str) {
    // The name of a test does not include the name of its binary.
    let (_, module) = module.split_once("::").expect("a module of a test binary");
    wrapper.arg(env::current_exe().expect("a test has a path"));
    wrapper.args(["--exact", &format!("{module}::{test}"), "--nocapture", "--include-ignored"]);
    let output = wrapper.stdin(Stdio::null()).output();
    let output = output.unwrap_or_else(|error| panic!("{wrapper:?}: {error}"));
    let text = String::from_utf8_lossy(&output.stdout);
    // The closing lines are left out, because they would be counted as another test.
    for line in text.lines().filter(|line| !line.starts_with("test result")) {
        println!("{line}");
    }
    print!("{}", String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success(), "the test failed in its namespace: see above");
    assert!(text.contains("1 passed"), "there is no test {module}::{test}");
}
