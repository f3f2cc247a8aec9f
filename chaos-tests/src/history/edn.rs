//! Exports a history in Jepsen's format, so that other checkers can read it.

use std::collections::HashMap;
use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::Path;

use super::{Action, History, ObservedResponse, Operation, Outcome};

/// On a tie, invocations sort first, so that the two operations count as concurrent.
#[derive(Clone, Copy, Eq, Ord, PartialEq, PartialOrd)]
enum Event {
    Invocation,
    Completion,
}

impl History {
    /// Writes one EDN map per line for each invocation and each completion, in time order.
    pub fn save_edn(&self, path: &Path) -> io::Result<()> {
        let mut file = BufWriter::new(File::create(path)?);
        write_events(&mut file, &self.0)?;
        file.flush()
    }
}

fn write_events(out: &mut impl Write, operations: &[Operation]) -> io::Result<()> {
    let mut events = Vec::with_capacity(2 * operations.len());
    for (number, operation) in operations.iter().enumerate() {
        events.push((operation.called, Event::Invocation, number));
        events.push((operation.returned, Event::Completion, number));
    }
    events.sort_unstable();
    // A Jepsen process runs one operation at a time, and an operation with an unknown outcome never
    // ends. A client that has no idle process therefore gets a new one.
    let mut idle: HashMap<u32, Vec<usize>> = HashMap::new();
    let mut processes = vec![0; operations.len()];
    let mut process_count = 0;
    for (index, (time, event, number)) in events.into_iter().enumerate() {
        let operation = &operations[number];
        let idle = idle.entry(operation.client).or_default();
        let process = &mut processes[number];
        let outcome = (event == Event::Completion).then_some(&operation.outcome);
        match outcome {
            None => {
                *process = idle.pop().unwrap_or(process_count);
                process_count = process_count.max(*process + 1);
            }
            Some(Outcome::Ok(_) | Outcome::Refused(_)) => idle.push(*process),
            Some(Outcome::Unknown) => {}
        }
        write!(out, "{{:index {index}, :time {time}, :process {process}, ")?;
        write_fields(out, operation, outcome)?;
        writeln!(out, "}}")?;
    }
    Ok(())
}

/// Writes the fields of a completion, or of an invocation if there is no `outcome`.
fn write_fields(
    out: &mut impl Write,
    operation: &Operation,
    outcome: Option<&Outcome>,
) -> io::Result<()> {
    let kind = match outcome {
        None => "invoke",
        Some(Outcome::Ok(_)) => "ok",
        Some(Outcome::Refused(_)) => "fail",
        Some(Outcome::Unknown) => "info",
    };
    let (function, mut version) = match operation.action {
        Action::EnableVersion(version) => ("enable-version".into(), Some(version)),
        Action::DisableVersion(version) => ("disable-version".into(), Some(version)),
        Action::Decrypt(version) => ("decrypt".into(), Some(version)),
        Action::Create
        | Action::Rotate
        | Action::Enable
        | Action::Disable
        | Action::ScheduleDestruction
        | Action::CancelDestruction
        | Action::Encrypt
        | Action::Describe
        | Action::RevokeToken
        | Action::RevokeBinding => (keyword(&operation.action), None),
    };
    write!(out, ":type :{kind}, :f :{function}, :value {{:key {}", quoted(&operation.key))?;
    if let Some(principal) = &operation.principal {
        write!(out, ", :principal {}", quoted(principal))?;
    }
    if let Some(Outcome::Ok(response)) = outcome {
        match response {
            ObservedResponse::Key { phase, primary } => {
                write!(out, ", :state :{}, :primary {primary}", keyword(phase))?;
            }
            ObservedResponse::Used { version: used } => version = Some(*used),
            ObservedResponse::Wrong(detail) => write!(out, ", :wrong {}", quoted(detail))?,
            ObservedResponse::Done => {}
        }
    }
    if let Some(version) = version {
        write!(out, ", :version {version}")?;
    }
    write!(out, "}}, :node \"n{}\"", u64::from(operation.node) + 1)?;
    if let Some(Outcome::Refused(code)) = outcome {
        write!(out, ", :error {}", quoted(code))?;
    }
    Ok(())
}

fn keyword(words: &impl ToString) -> String {
    words.to_string().replace(' ', "-")
}

/// Clojure's EDN reader accepts every escape sequence that `serde_json` writes.
fn quoted(text: &str) -> serde_json::Value {
    text.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_are_in_time_order_and_an_unknown_outcome_ends_its_process() {
        let operations = [
            (8, 2, 3, Action::Encrypt, Outcome::Ok(ObservedResponse::Used { version: 2 })),
            (7, 1, 4, Action::CancelDestruction, Outcome::Unknown),
            (7, 5, 6, Action::Decrypt(2), Outcome::Refused("wrong_state".into())),
            (8, 6, 7, Action::EnableVersion(1), Outcome::Ok(ObservedResponse::Done)),
        ]
        .map(|(client, called, returned, action, outcome)| Operation {
            client,
            ..Operation::new("k", action, called..returned, outcome)
        });
        let mut text = Vec::new();
        write_events(&mut text, &operations).unwrap();
        let expected = r#"
{:index 0, :time 1, :process 0, :type :invoke, :f :cancel-destruction, :value {:key "k"}, :node "n1"}
{:index 1, :time 2, :process 1, :type :invoke, :f :encrypt, :value {:key "k"}, :node "n1"}
{:index 2, :time 3, :process 1, :type :ok, :f :encrypt, :value {:key "k", :version 2}, :node "n1"}
{:index 3, :time 4, :process 0, :type :info, :f :cancel-destruction, :value {:key "k"}, :node "n1"}
{:index 4, :time 5, :process 2, :type :invoke, :f :decrypt, :value {:key "k", :version 2}, :node "n1"}
{:index 5, :time 6, :process 1, :type :invoke, :f :enable-version, :value {:key "k", :version 1}, :node "n1"}
{:index 6, :time 6, :process 2, :type :fail, :f :decrypt, :value {:key "k", :version 2}, :node "n1", :error "wrong_state"}
{:index 7, :time 7, :process 1, :type :ok, :f :enable-version, :value {:key "k", :version 1}, :node "n1"}
"#;
        assert_eq!(String::from_utf8(text).unwrap(), expected.trim_start());
    }
}
