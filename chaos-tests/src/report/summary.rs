//! The summary of a report for the terminal.

use std::fmt;

use super::{Report, labels};
use crate::checks::{CheckResult, Verdict};
use crate::units::{count, count_of};

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let id_width = self.checks.iter().map(|it| it.id.id().len()).max().unwrap_or(0);
        let width = self.checks.iter().map(|it| it.verdict.as_str().len()).max().unwrap_or(0);
        for check in &self.checks {
            let id = check.id.id();
            let verdict = check.verdict.as_str();
            writeln!(f, "  {id:id_width$}  {verdict:width$}  {}", printable(&check.summary))?;
        }
        for check in &self.checks {
            write_first_violation(f, check)?;
        }
        let not_run = self.faults_not_run();
        if !not_run.is_empty() {
            writeln!(f, "\nFaults not run:")?;
        }
        for ((kind, reason), times) in not_run {
            let line = format!("{kind} ({}): {reason}", count_of(times, "time"));
            writeln!(f, "  {}", printable(&line))?;
        }
        if self.verdict > Verdict::Passed {
            writeln!(f, "\nRepeat with: {}", printable(&self.command))?;
        }
        write!(
            f,
            "\n{}: {}. {} ({} failed) in {}",
            printable(&self.scenario),
            self.verdict.as_str(),
            count_of(self.operations, "operation"),
            count(self.statistics.outcomes.failed),
            labels::duration(self.statistics.duration),
        )?;
        if self.run.is_some() {
            let faults = count_of(self.injected_faults().count(), "fault");
            write!(f, ", {faults}, {}", count_of(self.leader_changes(), "leader change"))?;
        }
        f.write_str(".")
    }
}

fn write_first_violation(f: &mut fmt::Formatter<'_>, check: &CheckResult) -> fmt::Result {
    let Some(violation) = check.violations.first() else { return Ok(()) };
    let id = check.id.id();
    let title = check.id.title();
    writeln!(f, "\n{id} ({title}), violation 1 of {}:", count(check.violation_count))?;
    for line in violation.message.lines() {
        writeln!(f, "  {}", printable(line))?;
    }
    for (number, operation) in (1..).zip(&violation.operations) {
        let action = operation.action;
        let outcome = &operation.outcome;
        let text = format!("{action}: {outcome} ({})", labels::context(operation));
        let mark = if number == violation.operations.len() { "  <- wrong" } else { "" };
        writeln!(f, "    {}  {}{mark}", labels::call_and_return(operation), printable(&text))?;
    }
    Ok(())
}

/// Replaces control characters, so that text from a file cannot send commands to the terminal.
fn printable(text: &str) -> String {
    text.replace(char::is_control, " ")
}
