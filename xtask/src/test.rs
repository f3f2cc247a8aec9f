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
    command.envs(released.map(|program| ("STRONGROOM_RELEASED", program)));
    command.envs(tools::kryoptic_if_built()?.map(|module| ("KRYOPTIC_MODULE", module)));
    let engine = engine::start_if_possible();
    command.envs(engine.iter().flat_map(Engine::environment));
    let outcome = run_seeing(&mut command, |line| total.add(line));
    let Counts { passed, failed, ignored } = total;
    println!("\ntotal: {passed} passed, {failed} failed, {ignored} skipped");
    outcome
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
