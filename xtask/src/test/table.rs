//! Reads and writes `xtask/tests.tsv`, which has each test's tier, cost, scheduling and tools.

use std::collections::BTreeMap;
use std::fmt::{self, Display, Write as _};
use std::fs;

use super::requirements::REQUIREMENTS;
use super::tier::Tier;
use crate::shell::{Failure, Outcome, root};

pub(crate) const PATH: &str = "xtask/tests.tsv";
const COLUMNS: [&str; 6] = ["binary", "test", "tier", "cpu_seconds", "cores", "tools"];
const EMPTY: &str = "-";

/// The rows by test. A test is named by nextest's id of its binary, a space and its own name.
pub(crate) type Table = BTreeMap<String, Row>;

/// The default value applies to a test that has no row yet.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Row {
    pub(crate) tier: Tier,
    /// CPU seconds on the reference machine, including the processes that the test starts.
    pub(super) cost: Option<f64>,
    pub(super) cores: Cores,
    pub(super) tools: Vec<&'static str>,
}

/// How much of the machine is reserved for a test.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) enum Cores {
    /// Two tests share a core, because cluster tests spend much of their time waiting.
    #[default]
    Shared,
    /// With less CPU time, a chaos run is inconclusive, and a saturated cluster misses deadlines.
    One,
    /// The test runs alone: it asserts a tight bound on time, needs the whole machine, or mounts a
    /// file system of which another test's mount namespace would keep a copy.
    All,
}

impl Display for Cores {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Shared => "shared",
            Self::One => "one",
            Self::All => "all",
        })
    }
}

/// Splits a test's name in the table into its binary's id and its own name.
pub(crate) fn split_name(test: &str) -> (&str, &str) {
    test.split_once(' ').unwrap_or(("", test))
}

/// Returns the row of the test that runs a chaos scenario.
pub(crate) fn scenario_row<'a>(table: &'a Table, scenario: &str) -> Option<&'a Row> {
    let name = scenario.replace('-', "_");
    ["", "as_root::"].iter().find_map(|module| {
        table.get(&format!("chaos-tests::cluster e2e::faults::scenarios::{module}{name}"))
    })
}

pub(crate) fn load() -> Outcome<Table> {
    let text = fs::read_to_string(root().join(PATH));
    parse(&text.map_err(|error| Failure(format!("{PATH} must be a UTF-8 file: {error}")))?)
}

pub(super) fn save(table: &Table) -> Outcome {
    Ok(fs::write(root().join(PATH), render(table))?)
}

/// Accepts any white space between fields, because many editors insert spaces for a tab.
pub(crate) fn parse(text: &str) -> Outcome<Table> {
    let mut table = Table::new();
    for (number, line) in (1..).zip(text.trim_start_matches('\u{feff}').lines()) {
        let fields: Vec<_> = line.split_whitespace().map(|field| field.trim_matches('"')).collect();
        if fields.is_empty() || fields == COLUMNS {
            continue;
        }
        let (test, row) =
            parse_row(&fields).map_err(|why| Failure(format!("{PATH}:{number}: {why}")))?;
        if table.insert(test.clone(), row).is_some() {
            return Err(Failure(format!("{PATH}:{number}: {test} must have only one row")));
        }
    }
    Ok(table)
}

fn parse_row(fields: &[&str]) -> Outcome<(String, Row)> {
    let [binary, test, tier, cost, cores, tools] = *fields else {
        return Err(Failure(format!(
            "a row must have the fields {}, but this one has {} fields. Separate them with tabs, \
             put no space in a field, and write `{EMPTY}` for an empty one",
            COLUMNS.join(", "),
            fields.len()
        )));
    };
    let tier = parse_choice("tier", tier, &Tier::ALL)?;
    let cost = match cost.parse::<f64>() {
        Ok(seconds) if seconds.is_finite() && seconds >= 0.0 => Some(seconds),
        _ if cost == EMPTY => None,
        _ => {
            return Err(Failure(format!(
                "cpu_seconds must be a number such as 1.25, or `{EMPTY}`, not `{cost}`"
            )));
        }
    };
    let cores = parse_choice("cores", cores, &[Cores::Shared, Cores::One, Cores::All])?;
    let allowed = REQUIREMENTS.iter().filter(|requirement| requirement.lowest_tier <= tier);
    let allowed: Vec<_> = allowed.map(|requirement| requirement.name).collect();
    let tools = tools
        .split(',')
        .filter(|tool| *tool != EMPTY)
        .map(|tool| parse_choice(&format!("a tool of the {tier} tier"), tool, &allowed))
        .collect::<Outcome<_>>()?;
    Ok((format!("{binary} {test}"), Row { tier, cost, cores, tools }))
}

fn parse_choice<T: Copy + Display>(field: &str, text: &str, choices: &[T]) -> Outcome<T> {
    choices.iter().copied().find(|choice| choice.to_string() == text).ok_or_else(|| {
        let names: Vec<_> = choices.iter().map(T::to_string).collect();
        Failure(format!("{field} must be one of {}, not `{text}`", names.join(", ")))
    })
}

fn render(table: &Table) -> String {
    let mut text = COLUMNS.join("\t") + "\n";
    for (test, Row { tier, cost, cores, tools }) in table {
        let (binary, name) = split_name(test);
        let cost = cost.map_or(EMPTY.to_owned(), |seconds| format!("{seconds:.2}"));
        let tools = if tools.is_empty() { EMPTY.to_owned() } else { tools.join(",") };
        let _ = writeln!(text, "{binary}\t{name}\t{tier}\t{cost}\t{cores}\t{tools}");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_is_read_as_editors_save_it() {
        let text = "binary\ttest\ttier\tcpu_seconds\tcores\ttools\n\
                    bin\ta\tgate\t1.50\tall\tcurl,age\nbin\tb\tfull\t-\tshared\t-\n";
        let saved = text.replace('\n', "\r\n").replace("curl,age", "\"curl,age\"");
        for variant in [text.to_owned(), text.replace('\t', "  "), format!("\u{feff}{saved}\r\n")] {
            assert_eq!(render(&parse(&variant).unwrap()), text);
        }
    }

    #[test]
    fn an_invalid_row_is_rejected_with_its_line() {
        for (row, expected) in [
            ("bin a default 1 shared -", "bin a must have only one row"),
            ("bin b default 1 shared", "a row must have the fields"),
            ("bin b fast 1 shared -", "tier must be one of default, gate, slow, full"),
            ("bin b default -1 shared -", "cpu_seconds must be"),
            ("bin b default NaN shared -", "cpu_seconds must be"),
            ("bin b default 1 two -", "cores must be"),
            ("bin b default 1 shared softhsm", "a tool of the default tier must be"),
            ("bin b slow 1 shared curl,docker", "a tool of the slow tier must be"),
        ] {
            let Failure(why) = parse(&format!("bin a default 1 shared -\n{row}")).unwrap_err();
            assert!(why.starts_with(&format!("{PATH}:2: {expected}")), "{why}");
        }
    }

    #[test]
    fn the_guarantees_page_states_the_tiers_of_its_scenarios() {
        let table = load().unwrap();
        let page = fs::read_to_string(root().join("docs/internals/guarantees.md")).unwrap();
        let (introduction, _) = page.split_once("\n## ").unwrap();
        for file in fs::read_dir(root().join("chaos-tests/scenarios")).unwrap() {
            let file = file.unwrap().file_name().into_string().unwrap();
            let scenario = file.trim_end_matches(".toml");
            // A test of the tool's command line runs this one.
            if scenario == "paused-leader" {
                continue;
            }
            let stated =
                match introduction.lines().find(|line| line.contains(&format!("`{scenario}`"))) {
                    Some(line) if line.contains("`--full`") => "full",
                    Some(row) => row.rsplit('|').nth(1).unwrap().trim(),
                    None if page.contains(&format!("/{file}")) => "slow",
                    None => continue,
                };
            assert_eq!(scenario_row(&table, scenario).unwrap().tier.to_string(), stated, "{file}");
        }
    }

    #[test]
    fn every_tool_is_used_by_a_test() {
        let table = load().unwrap();
        for name in REQUIREMENTS.iter().map(|requirement| requirement.name) {
            assert!(table.values().any(|row| row.tools.contains(&name)), "{name}");
        }
    }
}
