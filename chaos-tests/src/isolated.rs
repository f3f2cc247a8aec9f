//! Runs a test in its own network namespace with a shifted clock.
//!
//! Some tests start a cluster from saved data directories, which contain fixed port numbers and
//! expiry times. Such a test re-runs itself in a loopback-only namespace, where those ports are
//! free and `tools/clock.c` shifts the clock of every process. The namespace disappears with its
//! last process.

use std::env;
use std::process::{Command, Stdio};

use wire::Time;

use crate::{program, tools};

const INSIDE: &str = "CHAOS_ISOLATED";

/// Does what `ip link set lo up` does, because a minimal system lacks `ip`.
const ENABLE_LOOPBACK: &str = "
import fcntl, socket, struct
SIOCSIFFLAGS, IFF_UP = 0x8914, 1
fcntl.ioctl(socket.socket(), SIOCSIFFLAGS, struct.pack('16sH22x', b'lo', IFF_UP))
";

/// Re-runs the calling test in a new network namespace, with the clock starting at `at`. Returns
/// `true` in that inner run, and `false` in the outer run once the inner one has passed.
///
/// `module` is `module_path!()` and `test` is the test function's name.
#[must_use]
pub fn enter(module: &str, test: &str, at: Time) -> bool {
    if env::var_os(INSIDE).is_some() {
        program::run(Command::new("python3").args(["-c", ENABLE_LOOPBACK]))
            .unwrap_or_else(|error| panic!("{error}"));
        return true;
    }
    let folder = tempfile::tempdir().expect("a temporary folder");
    let clock = tools::build(include_str!("tools/clock.c"), "clock.so", folder.path())
        .expect("a C compiler");
    let mut command = Command::new("unshare");
    command.arg("--net");
    if !rustix::process::geteuid().is_root() {
        // An ordinary user may create a network namespace only inside a user namespace.
        command.args(["--user", "--map-root-user"]);
    }
    command.env(INSIDE, "1").env("LD_PRELOAD", clock);
    let seconds = |time: Time| i64::try_from(time.0 / 1000).expect("a time on the calendar");
    command.env("CLOCK_OFFSET_SECONDS", (seconds(at) - seconds(Time::now())).to_string());
    run_test_under(command, module, test);
    false
}

/// Runs one test of this test binary in a child process, through a `wrapper` command such as
/// `unshare`. Panics unless the test passes.
pub(crate) fn run_test_under(mut wrapper: Command, module: &str, test: &str) {
    // Strip the crate name from the module path, because test filters do not include it.
    let (_, module) = module.split_once("::").expect("a module of a test binary");
    wrapper.arg(env::current_exe().expect("a test has a path"));
    wrapper.args(["--exact", &format!("{module}::{test}"), "--nocapture", "--include-ignored"]);
    let output = wrapper.stdin(Stdio::null()).output();
    let output = output.unwrap_or_else(|error| panic!("{wrapper:?}: {error}"));
    let text = String::from_utf8_lossy(&output.stdout);
    // Print the child process's output without its `test result` line, which would make the test
    // count twice in the totals.
    for line in text.lines().filter(|line| !line.starts_with("test result")) {
        println!("{line}");
    }
    print!("{}", String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success(), "the test failed in its namespace: see above");
    assert!(text.contains("1 passed"), "there is no test {module}::{test}");
}
