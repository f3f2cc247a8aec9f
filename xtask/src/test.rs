//! `test`: installs what the tests need, runs them and counts them.

use crate::build::build_server;
use crate::engine::{self, Engine};
use crate::shell::{Outcome, cargo, run_seeing};
use crate::{released, tools};

pub(crate) fn test(arguments: &[String]) -> Outcome {
    tools::system_packages()?;
    // This comes first, because it writes a program of the same name to the place of ours.
    let released = released::strongroom()?;
    let binary = build_server("dev")?;
    let mut total = Counts::default();
    let mut command = cargo(&["test", "--workspace", "--no-fail-fast"]);
    command.args(arguments).env("STRONGROOM_BIN", binary);
    command.env("STRONGROOM_PYTHON", tools::python()?);
    command.env("STRONGROOM_CLIENT_PYTHON", tools::client_python()?);
    command.envs(tools::audit_readers()?);
    command.envs(tools::identity_providers()?);
    command.envs(released.map(|program| ("STRONGROOM_RELEASED", program)));
    command.envs(tools::kryoptic_if_built()?.map(|module| ("KRYOPTIC_MODULE", module)));
    let engine = engine::start_if_possible();
    command.envs(engine.iter().flat_map(Engine::environment));
    let mut failures = Failures::default();
    let outcome = run_seeing(&mut command, |line| {
        total.add(line);
        failures.add(line);
    });
    // Again at the end, where a long log is read first.
    for line in failures.lines {
        println!("{line}");
    }
    let Counts { passed, failed, ignored } = total;
    println!("\ntotal: {passed} passed, {failed} failed, {ignored} skipped");
    outcome
}

/// The name of each failed test, and the beginning of what it said when it panicked.
#[derive(Default)]
struct Failures {
    lines: Vec<String>,
    left: usize,
}

impl Failures {
    fn add(&mut self, line: &str) {
        if line.starts_with("---- ") && line.ends_with(" stdout ----") {
            self.left = 1;
        } else if line.starts_with("thread '") && line.contains(" panicked at ") {
            self.left = 4;
        } else if line.is_empty() || line.starts_with("note: run with") {
            self.left = 0;
        }
        if self.left > 0 {
            self.left -= 1;
            self.lines.push(line.chars().take(400).collect());
        }
    }
}

/// Sums the closing lines of all test binaries.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Counts {
    pub(crate) passed: u64,
    pub(crate) failed: u64,
    pub(crate) ignored: u64,
}

impl Counts {
    /// `test result: ok. 3 passed; 0 failed; 1 ignored; 0 measured; ...`
    pub(crate) fn add(&mut self, line: &str) {
        let Some((_, counts)) =
            line.strip_prefix("test result: ").and_then(|rest| rest.split_once(". "))
        else {
            return;
        };
        for count in counts.split("; ") {
            match count.split_once(' ').map(|(n, what)| (n.parse::<u64>(), what)) {
                Some((Ok(n), "passed")) => self.passed += n,
                Some((Ok(n), "failed")) => self.failed += n,
                Some((Ok(n), "ignored")) => self.ignored += n,
                Some(_) | None => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_a_failure_its_name_and_its_message_are_kept() {
        let kept = ["---- a::b stdout ----", "thread 'a::b' (7) panicked at a.rs:3:5:", "not 2"];
        let mut failures = Failures::default();
        for line in ["test a::b ... FAILED", kept[0], "FIGURE c = 1", kept[1], kept[2], "", "a log"]
        {
            failures.add(line);
        }
        assert_eq!(failures.lines, kept);
    }

    #[test]
    fn closing_lines_are_summed_and_nothing_else_is() {
        let mut counts = Counts::default();
        for line in [
            "running 4 tests",
            "test result: ok. 3 passed; 0 failed; 1 ignored; 0 measured; 0 filtered out; \
             finished in 0.01s",
            "test result: FAILED. 2 passed; 1 failed; 0 ignored; 0 measured; 9 filtered out; \
             finished in 0.01s",
            "a log that says 7 passed; 7 failed",
        ] {
            counts.add(line);
        }
        assert_eq!(counts, Counts { passed: 5, failed: 1, ignored: 1 });
    }
}
