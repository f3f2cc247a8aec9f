//! The command line of `cargo xtask test`, and the tests that it selects.

use super::table::split_name;
use super::tier::Tier;

#[derive(clap::Args)]
#[expect(clippy::struct_excessive_bools, reason = "they are flags of the command line")]
pub(crate) struct Options {
    /// Run only the gate: the slow tests that CI runs for every commit
    #[arg(long, group = "tiers")]
    gate: bool,
    /// Run only the gate and this commit's share of the other slow tests, as CI does after the
    /// default tests
    #[arg(long, group = "tiers")]
    pub(super) ci: bool,
    /// Run only the gate and the slow tier: the tests that take long, or need SoftHSM, Node.js,
    /// a browser or another system package
    #[arg(long, group = "tiers")]
    slow: bool,
    /// Also run the slow tests, and those that need root, containers, binaries of older releases or
    /// large third-party clients
    #[arg(long, group = "tiers")]
    pub(super) full: bool,
    /// Write the cost of each test that passes to xtask/tests.tsv
    #[arg(long)]
    pub(super) record: bool,
    /// Print the selected tests of xtask/tests.tsv, without building or running them
    #[arg(long, conflicts_with = "record")]
    pub(super) list: bool,
    /// Run only the tests whose names contain one of these
    filters: Vec<String>,
    /// Options for `cargo nextest run`, such as `--no-capture` or `--stress-count 20`
    #[arg(last = true)]
    pub(super) nextest_arguments: Vec<String>,
}

impl Options {
    /// Whether this run includes all tests of `tier` that match its filters.
    pub(super) fn includes(&self, tier: Tier) -> bool {
        if self.full {
            true
        } else if self.slow {
            matches!(tier, Tier::Gate | Tier::Slow)
        } else if self.gate || self.ci {
            tier == Tier::Gate
        } else if self.filters.is_empty() {
            tier == Tier::Default
        } else {
            tier != Tier::Full
        }
    }

    pub(super) fn matches(&self, test: &str) -> bool {
        let (_, name) = split_name(test);
        self.filters.is_empty() || self.filters.iter().any(|filter| name.contains(filter))
    }
}

#[cfg(test)]
mod tests {
    use clap::{Args, Command, FromArgMatches};

    use super::*;

    #[test]
    fn the_default_and_slow_runs_divide_the_tests_that_do_not_need_full() {
        for (line, expected) in [
            ("test", [true, false, false, false]),
            ("test --gate", [false, true, false, false]),
            ("test --ci", [false, true, false, false]),
            ("test --slow", [false, true, true, false]),
            ("test name", [true, true, true, false]),
            ("test --full", [true, true, true, true]),
        ] {
            let command = Options::augment_args(Command::new("test"));
            let matches = command.try_get_matches_from(line.split(' ')).unwrap();
            let options = Options::from_arg_matches(&matches).unwrap();
            assert_eq!(Tier::ALL.map(|tier| options.includes(tier)), expected, "{line}");
        }
    }
}
