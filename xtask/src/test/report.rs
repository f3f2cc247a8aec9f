//! The result of a test run: counts, skipped tests, and the time of each test.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use super::table::Table;
use super::tier::Tier;

const SLOWEST_SHOWN: usize = 10;

/// One test's outcome and duration, as recorded by the wrapper script `.config/time-test.sh`.
#[derive(Debug, PartialEq)]
pub(super) struct TestResult {
    test: String,
    passed: bool,
    wall_seconds: f64,
    cpu_seconds: f64,
}

/// Parses one test result per line, and returns them with the slowest test first.
pub(super) fn parse(lines: &str) -> Vec<TestResult> {
    let parse_line = |line: &str| {
        let [status, wall, user, system, test] = line.splitn(5, ' ').collect::<Vec<_>>()[..] else {
            return None;
        };
        let seconds = |text: &str| text.parse::<f64>().ok();
        Some(TestResult {
            test: test.to_owned(),
            passed: status == "0",
            wall_seconds: seconds(wall)?,
            cpu_seconds: seconds(user)? + seconds(system)?,
        })
    };
    let mut results: Vec<_> = lines.lines().filter_map(parse_line).collect();
    results.sort_by(|a, b| b.wall_seconds.total_cmp(&a.wall_seconds));
    results
}

pub(super) fn table(results: &[TestResult]) -> String {
    let mut text = "wall s\tCPU s\ttest\n".to_owned();
    for TestResult { test, wall_seconds, cpu_seconds, .. } in results {
        let _ = writeln!(text, "{wall_seconds:.2}\t{cpu_seconds:.2}\t{test}");
    }
    text
}

pub(super) fn slowest(results: &[TestResult]) -> String {
    let cpu: f64 = results.iter().map(|result| result.cpu_seconds).sum();
    let slowest = table(&results[..results.len().min(SLOWEST_SHOWN)]);
    format!("The slowest tests:\n{slowest}All tests used {:.0} s of CPU time.", cpu.abs())
}

/// Returns the mean CPU time of each test's passed runs, multiplied by `scale`.
pub(super) fn costs(results: &[TestResult], scale: f64) -> BTreeMap<String, f64> {
    let mut totals: BTreeMap<String, (f64, f64)> = BTreeMap::new();
    for result in results.iter().filter(|result| result.passed) {
        let (seconds, runs) = totals.entry(result.test.clone()).or_default();
        *seconds += result.cpu_seconds;
        *runs += 1.0;
    }
    totals.into_iter().map(|(test, (seconds, runs))| (test, scale * seconds / runs)).collect()
}

/// Says how many slow and full tests a run left out. With `lists_names`, it also names each one.
pub(super) fn left_out(tests: &Table, lists_names: bool) -> String {
    let mut text = String::new();
    for (test, row) in tests.iter().filter(|(_, row)| lists_names && row.tier != Tier::Default) {
        let _ = writeln!(text, "NOT RUN ({}): {test}", row.tier);
    }
    for (tiers, option) in [(&[Tier::Gate, Tier::Slow][..], "--slow"), (&[Tier::Full], "--full")] {
        let count = tests.values().filter(|row| tiers.contains(&row.tier)).count();
        if count > 0 {
            let _ = writeln!(text, "Tests left out that `cargo xtask test {option}` runs: {count}");
        }
    }
    text
}

/// Counts the passed and failed tests. A selected test with no recorded result counts as failed,
/// because it crashed, timed out or never started.
pub(super) fn count(selected: &BTreeSet<String>, results: &[TestResult]) -> Counts {
    let with = |passed: bool| -> BTreeSet<&String> {
        results.iter().filter(|result| result.passed == passed).map(|it| &it.test).collect()
    };
    let passed = with(true);
    let failed = with(false);
    let passed = selected.iter().filter(|it| passed.contains(it) && !failed.contains(it)).count();
    Counts { passed, failed: selected.len() - passed, skipped: 0 }
}

/// Returns the summary to print after a test run, and whether the run passed. If `strict` is set,
/// tests that this machine cannot run count as failed instead of skipped.
pub(super) fn conclude(
    mut counts: Counts,
    cannot_run: &BTreeMap<String, String>,
    strict: bool,
) -> (String, bool) {
    let (label, count) = if strict {
        ("FAILED, cannot run", &mut counts.failed)
    } else {
        ("SKIPPED", &mut counts.skipped)
    };
    *count += cannot_run.len();
    let mut text = String::new();
    for (test, why) in cannot_run {
        let _ = writeln!(text, "{label}: {test}: {why}");
    }
    let Counts { passed, failed, skipped } = counts;
    let _ = write!(text, "total: {passed} passed, {failed} failed, {skipped} skipped");
    (text, failed == 0 && passed > 0)
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Counts {
    passed: usize,
    failed: usize,
    skipped: usize,
}

impl Counts {
    /// Adds the counts from a `cargo test` summary line, such as `test result: ok. 3 passed; 0
    /// failed; 1 ignored; ...`, to the totals.
    pub(crate) fn add(&mut self, line: &str) {
        let Some((_, counts)) =
            line.strip_prefix("test result: ").and_then(|rest| rest.split_once(". "))
        else {
            return;
        };
        for count in counts.split("; ") {
            match count.split_once(' ').map(|(n, what)| (n.parse::<usize>(), what)) {
                Some((Ok(n), "passed")) => self.passed += n,
                Some((Ok(n), "failed")) => self.failed += n,
                Some((Ok(n), "ignored")) => self.skipped += n,
                Some(_) | None => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_test_passes_only_if_it_ran_and_every_run_passed() {
        let results = parse(
            "0 1.5 1.0 0.25 bin passes\n101 9.0 0 0 bin fails\n\
             0 0.1 0 0 bin flaky\n101 0.1 0 0 bin flaky\n139 Segmentation fault bin crashes\n",
        );
        let selected = ["passes", "fails", "flaky", "crashes", "never_started"];
        let selected = selected.map(|test| format!("bin {test}")).into();
        assert_eq!(count(&selected, &results), Counts { passed: 1, failed: 4, skipped: 0 });
        let slowest = "wall s\tCPU s\ttest\n9.00\t0.00\tbin fails\n1.50\t1.25\tbin passes\n";
        assert_eq!(table(&results[..2]), slowest);
    }

    #[test]
    fn a_test_that_cannot_run_is_skipped_or_fails_and_never_passes() {
        let cannot_run = [("bin test".to_owned(), "it needs root".to_owned())].into();
        let two = Counts { passed: 2, ..Counts::default() };
        let skipped = "SKIPPED: bin test: it needs root\ntotal: 2 passed, 0 failed, 1 skipped";
        assert_eq!(conclude(two, &cannot_run, false), (skipped.into(), true));
        let (text, passed) = conclude(two, &cannot_run, true);
        assert!(!passed && text.ends_with("root\ntotal: 2 passed, 1 failed, 0 skipped"), "{text}");
        assert!(!conclude(Counts::default(), &cannot_run, false).1, "no test ran");
    }

    #[test]
    fn a_cost_is_the_scaled_mean_of_the_passed_runs() {
        let results = parse("0 9 1 1 bin a\n0 9 3 1 bin a\n1 9 50 0 bin a\n1 9 1 0 bin b\n");
        assert_eq!(costs(&results, 0.5), [("bin a".to_owned(), 1.5)].into());
    }

    #[test]
    fn ci_names_the_tests_that_it_left_out() {
        let rows = "bin a default 1 shared -\nbin b slow 1 shared -";
        let tests = crate::test::table::parse(rows).unwrap();
        let count = "Tests left out that `cargo xtask test --slow` runs: 1\n";
        assert_eq!(left_out(&tests, false), count);
        assert_eq!(left_out(&tests, true), format!("NOT RUN (slow): bin b\n{count}"));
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
        assert_eq!(counts, Counts { passed: 5, failed: 1, skipped: 1 });
    }
}
