//! `test`: installs what the selected tests need, runs them with cargo-nextest, and reports the result.

pub(crate) mod costs;
mod nextest;
mod options;
pub(crate) mod plan;
mod report;
mod requirements;
mod share;
mod speed;
pub(crate) mod table;
mod tier;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{self, Write as _};
use std::path::Path;
use std::process::Command;
use std::time::Instant;

use self::nextest::{DOCTESTS, Packages};
pub(crate) use self::options::Options;
use self::plan::Plan;
pub(crate) use self::report::Counts;
use self::table::{Row, Table};
use crate::build::{build_dev_server, target_directory};
use crate::shell::{Failure, Outcome, program, read, run};

pub(crate) fn test(options: &Options) -> Outcome {
    let start = Instant::now();
    let table = table::load()?;
    let share = if options.ci {
        share::choose(&table, &read(&mut program("git", &["rev-parse", "HEAD"]))?)
    } else {
        BTreeSet::new()
    };
    let is_selected = |(test, row): &(String, Row)| {
        options.matches(test) && (options.includes(row.tier) || share.contains(test))
    };
    let matching = table.clone().into_iter().filter(|(test, _)| options.matches(test));
    let (selected, left_out): (Table, Table) = matching.partition(is_selected);
    if options.list {
        require_any(&selected, &left_out)?;
        for (test, row) in &selected {
            writeln!(io::stdout(), "{}\t{test}", row.tier)?;
        }
        return Ok(());
    }

    // A test that is being recorded may have no row yet, so its package is unknown.
    let has_benchmarks = options.record || selected.keys().any(|test| nextest::is_benchmark(test));
    let packages = if has_benchmarks { Packages::All } else { Packages::WithoutBenchmarks };
    let built = nextest::build_and_list(packages)?.into_iter().map(|test| {
        let row = table.get(&test).cloned().unwrap_or_default();
        (test, row)
    });
    let tests = built.filter(is_selected).collect();
    require_any(&tests, &left_out)?;
    let mut plan = Plan::provide(tests);
    // A renamed test must not leave the gate unnoticed.
    for test in selected.into_keys().filter(|test| !plan.tests.contains_key(test)) {
        let why = format!("it does not exist: rename or delete its row in {}", table::PATH);
        plan.cannot_run.entry(test).or_insert(why);
    }
    let folder = target_directory()?.join("test-run");
    let mut commands = commands(&plan, packages, options, &folder)?;
    let prepared = start.elapsed();

    let (outcomes, scale) =
        speed::measure_during(|| commands.iter_mut().map(run).collect::<Vec<_>>())?;
    let results = report::parse(&fs::read_to_string(folder.join("times")).unwrap_or_default());
    fs::write(folder.join("times.tsv"), report::table(&results))?;
    println!("\n{}", report::slowest(&results));
    println!("The times of all tests are in {}", folder.join("times.tsv").display());
    let measured = report::costs(&results, scale);
    if options.record {
        record_costs(&measured)?;
    } else {
        print_outdated_costs(&table, &measured);
    }
    println!("{prepared:.0?} to install and build, {:.0?} in total", start.elapsed());
    print!("{}", report::left_out(&left_out, options.ci));

    let counts = report::count(&plan.tests.keys().cloned().collect(), &results);
    let is_ci = options.ci || std::env::var_os("CI").is_some_and(|value| !value.is_empty());
    let (text, passed) = report::conclude(counts, &plan.cannot_run, options.full || is_ci);
    println!("{text}");
    outcomes.into_iter().collect::<Outcome>()?;
    if passed { Ok(()) } else { Err(Failure("tests failed, or none ran".into())) }
}

/// Fails if no test is selected. `left_out` has the tests of other tiers whose names match.
fn require_any(selected: &Table, left_out: &Table) -> Outcome {
    if !selected.is_empty() {
        return Ok(());
    }
    Err(Failure(match left_out.first_key_value() {
        Some((test, row)) => format!(
            "no test is selected: {test} is in the {} tier. Use `--full` to select from all tiers",
            row.tier
        ),
        None => format!("no test has such a name: {} lists the tests", table::PATH),
    }))
}

/// Returns the commands that run the planned tests. They keep their files in `folder`, which is
/// emptied first.
fn commands(
    plan: &Plan,
    packages: Packages,
    options: &Options,
    folder: &Path,
) -> Outcome<Vec<Command>> {
    let server = build_dev_server()?;
    if folder.exists() {
        fs::remove_dir_all(folder)?;
    }
    fs::create_dir_all(folder)?;
    let mut tests = plan.tests.clone();
    let mut commands = Vec::new();
    if tests.remove(DOCTESTS).is_some() {
        commands.push(nextest::doctest_command()?);
    }
    if !tests.is_empty() {
        let mut command = nextest::run_command(packages, &tests, folder)?;
        command.args(&options.nextest_arguments).envs(plan.variables.clone());
        command.env("STRONGROOM_BIN", server).env("CHAOS_TEMPLATES", folder.join("clusters"));
        commands.push(command);
    }
    for command in &mut commands {
        command.env("TEST_TIMES", folder.join("times"));
    }
    Ok(commands)
}

fn record_costs(measured: &BTreeMap<String, f64>) -> Outcome {
    // Read the table again, to keep the edits that were made during the run.
    let mut table = table::load()?;
    for test in measured.keys().filter(|test| !table.contains_key(*test)) {
        println!("Adding {test} to the default tier, without tools");
    }
    costs::record(&mut table, measured);
    table::save(&table)?;
    println!("Costs recorded in {}: {}", table::PATH, measured.len());
    Ok(())
}

fn print_outdated_costs(table: &Table, measured: &BTreeMap<String, f64>) {
    let recorded: f64 = measured.keys().filter_map(|test| table.get(test)?.cost).sum();
    println!(
        "Scaled to the reference machine, the passed tests cost {:.0} s; {} records {:.0} s.",
        measured.values().sum::<f64>().abs(),
        table::PATH,
        recorded.abs()
    );
    let outdated = costs::outdated(table, measured);
    if !outdated.is_empty() {
        println!("These costs are out of date. `cargo xtask test --record NAME` updates one:");
        println!("  {}", outdated.join("\n  "));
    }
}
