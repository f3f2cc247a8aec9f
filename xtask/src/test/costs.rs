//! Compares the recorded costs with the budgets, with the existing tests and with a run's times.

use std::collections::{BTreeMap, BTreeSet};

use super::nextest::{self, Packages};
use super::share::SHARE_SECONDS;
use super::table::{self, PATH, Table, split_name};
use super::tier::Tier;
use crate::shell::{Failure, Outcome};

/// The budgets keep CI within its time limit, so do not raise them.
const DEFAULT_BUDGET_SECONDS: f64 = 750.0;
const CI_BUDGET_SECONDS: f64 = 2_400.0;

/// A cost is out of date if the measured one differs by both this factor and this many seconds.
const OUTDATED_FACTOR: f64 = 2.0;
const OUTDATED_SECONDS: f64 = 2.0;

/// `cargo xtask check costs`.
pub(crate) fn check() -> Outcome {
    let table = table::load()?;
    for Budget { name, used, limit } in budgets(&table) {
        println!("{name} costs {used:.1} CPU seconds, of a budget of {limit}");
    }
    // The budgets come first, because listing the tests has to build them.
    let mut problems = exceeded_budgets(&table);
    if problems.is_empty() {
        problems = mismatches(&table, &nextest::build_and_list(Packages::All)?);
    }
    if problems.is_empty() { Ok(()) } else { Err(Failure(problems.join("\n"))) }
}

struct Budget {
    name: &'static str,
    used: f64,
    limit: f64,
}

fn budgets(table: &Table) -> [Budget; 2] {
    let cost = |tier: Tier| -> f64 {
        table.values().filter(|row| row.tier == tier).filter_map(|row| row.cost).sum()
    };
    let default = cost(Tier::Default);
    let ci = default + cost(Tier::Gate) + cost(Tier::Slow).min(SHARE_SECONDS);
    [
        Budget { name: "the default tier", used: default, limit: DEFAULT_BUDGET_SECONDS },
        Budget { name: "a CI run", used: ci, limit: CI_BUDGET_SECONDS },
    ]
}

fn exceeded_budgets(table: &Table) -> Vec<String> {
    let mut problems = Vec::new();
    for Budget { name, used, limit } in budgets(table) {
        if used > limit {
            problems.push(format!(
                "{name} costs {used:.2} CPU seconds, but its budget is {limit}. Make tests cheaper, \
                 or move some to the slow tier in {PATH}"
            ));
        }
    }
    for (test, row) in table {
        if row.tier == Tier::Slow && row.cost.is_some_and(|cost| cost > SHARE_SECONDS) {
            problems.push(format!(
                "{test} costs more than CI's share of {SHARE_SECONDS} CPU seconds, so CI would \
                 never run it. Split it, or move it to the full tier in {PATH}"
            ));
        }
    }
    problems
}

/// Describes the tests that have no cost, and the rows that have no test. The full tier is in no
/// budget, and few machines can run all of it, so its costs are optional.
fn mismatches(table: &Table, tests: &BTreeSet<String>) -> Vec<String> {
    let lacks_cost = |test: &&String| {
        table.get(*test).is_none_or(|row| row.cost.is_none() && row.tier != Tier::Full)
    };
    let unrecorded = tests.iter().filter(lacks_cost).map(|test| {
        let (_, name) = split_name(test);
        format!("{test} has no cost in {PATH}: run `cargo xtask test --record {name}`")
    });
    let removed = table.keys().filter(|test| !tests.contains(*test));
    let removed =
        removed.map(|test| format!("{test} does not exist: rename or delete its row in {PATH}"));
    removed.chain(unrecorded).collect()
}

/// Describes each test whose `measured` cost clearly differs from its recorded one.
pub(super) fn outdated(table: &Table, measured: &BTreeMap<String, f64>) -> Vec<String> {
    let describe = |(test, &cost): (&String, &f64)| {
        let Some(recorded) = table.get(test).and_then(|row| row.cost) else {
            return Some(format!("{test}: measured {cost:.2} s, none recorded"));
        };
        let differs = (cost - recorded).abs() > OUTDATED_SECONDS
            && cost.max(recorded) > OUTDATED_FACTOR * cost.min(recorded);
        differs.then(|| format!("{test}: measured {cost:.2} s, recorded {recorded:.2} s"))
    };
    measured.iter().filter_map(describe).collect()
}

/// Stores the `measured` costs. A test without a row joins the default tier.
pub(super) fn record(table: &mut Table, measured: &BTreeMap<String, f64>) {
    for (test, cost) in measured {
        table.entry(test.clone()).or_default().cost = Some(*cost);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds a table from rows of a name, a tier and a cost.
    fn table_of(rows: &[&str]) -> Table {
        let rows: Vec<_> = rows.iter().map(|row| format!("bin {row} shared -")).collect();
        table::parse(&rows.join("\n")).unwrap()
    }

    fn assert_prefixes(messages: &[String], prefixes: &[&str]) {
        assert_eq!(messages.len(), prefixes.len(), "{messages:?}");
        for (message, prefix) in messages.iter().zip(prefixes) {
            assert!(message.starts_with(prefix), "{message}");
        }
    }

    #[test]
    fn only_costs_above_a_budget_fail() {
        let check = |rows: &[&str]| exceeded_budgets(&table_of(rows));
        let at_limits = ["a default 750", "b gate 1350", "c slow 300", "d slow 300", "e full 9999"];
        assert_prefixes(&check(&at_limits), &[]);
        assert_prefixes(&check(&["a default 750", "b default 0.01"]), &["the default tier"]);
        assert_prefixes(&check(&["a default 750", "b gate 1351", "c slow 300"]), &["a CI run"]);
        assert_prefixes(&check(&["a slow 301"]), &["bin a costs more"]);
    }

    #[test]
    fn a_test_needs_a_cost_and_a_row_needs_a_test() {
        let mut table = table_of(&["a default 1", "b slow -", "c full -", "old gate 1"]);
        let tests = ["bin a", "bin b", "bin c", "bin new"].map(String::from).into();
        let expected = ["bin old does not exist", "bin b has no cost", "bin new has no cost"];
        assert_prefixes(&mismatches(&table, &tests), &expected);

        record(&mut table, &[("bin b".into(), 2.0), ("bin new".into(), 3.0)].into());
        let recorded = ["a default 1", "b slow 2", "c full -", "new default 3", "old gate 1"];
        assert_eq!(table, table_of(&recorded));
        assert_prefixes(&mismatches(&table, &tests), &expected[..1]);
    }

    #[test]
    fn only_a_large_difference_makes_a_cost_outdated() {
        for (recorded, measured, count) in
            [("0.1", 1.0, 0), ("10", 19.0, 0), ("10", 21.0, 1), ("10", 4.0, 1), ("-", 0.1, 1)]
        {
            let table = table_of(&[&format!("a default {recorded}")]);
            let outdated = outdated(&table, &[("bin a".into(), measured)].into());
            assert_eq!(outdated.len(), count, "{recorded} and {measured}");
        }
    }
}
