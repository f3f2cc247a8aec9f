//! Extracts and compares Strongroom's public interface (routes, schemas, commands, metrics) as
//! readable lists of headings with indented items.
//!
//! An item in `[...]` is optional. A new release may offer more, but must not remove anything or
//! require more from existing callers.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::path::Path;
use std::process::Command;

use serde_json::Value;

/// Maps each heading, such as a route or command, to its items, such as parameters or flags.
pub type SurfaceList = BTreeMap<String, BTreeSet<String>>;

/// In a listing of the public API, a heading with this prefix describes a response schema. All
/// other headings are treated as input that callers send.
const RESPONSE_PREFIX: &str = "answers ";

/// Marks a line such as `one of --a|--b`: the command requires at least one of these options. Each
/// option also has its own line, so a removed option is detected there.
const CHOICE_PREFIX: &str = "one of ";

/// Parses a list of headings with indented items. Lines starting with `#` are comments.
pub fn parse(text: &str) -> SurfaceList {
    let mut list = SurfaceList::new();
    let mut heading = String::new();
    for line in text.lines().filter(|line| !line.trim().is_empty() && !line.starts_with('#')) {
        if let Some(line) = line.strip_prefix("  ") {
            let lines = list.get_mut(&heading).expect("a list begins with a heading");
            lines.insert(line.to_owned());
        } else {
            line.clone_into(&mut heading);
            list.entry(heading.clone()).or_default();
        }
    }
    list
}

/// Formats a listing of the public API as headings with indented items, the text form that
/// [`parse`] reads.
pub fn print(list: &SurfaceList) -> String {
    let mut text = String::new();
    for (heading, lines) in list {
        let _ = writeln!(text, "{heading}");
        for line in lines {
            let _ = writeln!(text, "  {line}");
        }
    }
    text
}

/// Describes each change from `released` to `current` that would break an existing caller.
pub fn breaking_changes(released: &SurfaceList, current: &SurfaceList) -> Vec<String> {
    let mut changes = Vec::new();
    for (heading, before) in released {
        let Some(now) = current.get(heading) else {
            changes.push(format!("{heading}: it is gone"));
            continue;
        };
        let is_request = !heading.starts_with(RESPONSE_PREFIX);
        for line in before.iter().filter(|line| !line.starts_with(CHOICE_PREFIX)) {
            let (name, optional) = strip_optional(line);
            match now.iter().map(|line| strip_optional(line)).find(|(now, _)| *now == name) {
                None => changes.push(format!("{heading}: {name} is gone")),
                Some((_, optional_now)) if is_request && optional && !optional_now => {
                    changes.push(format!("{heading}: {name} may no longer be left out"));
                }
                Some((_, true)) if !is_request && !optional => {
                    changes.push(format!("{heading}: {name} is not always there any more"));
                }
                Some(_) => {}
            }
        }
        let known: BTreeSet<_> = before.iter().map(|line| strip_optional(line).0).collect();
        let demands = now.iter().map(|line| strip_optional(line)).filter(|(_, optional)| !optional);
        for (name, _) in demands.filter(|(name, _)| is_request && is_input(name)) {
            if !known.contains(name) && !extends_a_choice(name, before, now) {
                changes.push(format!("{heading}: {name} is asked of callers that do not know it"));
            }
        }
    }
    changes
}

/// In a listing of the public API, lines with these prefixes describe things that callers never
/// have to send, such as status codes and metric labels. Adding such a line is not a breaking
/// change.
const OFFERS: [&str; 7] =
    ["word ", "operation ", "status ", "variable ", "type ", "label ", CHOICE_PREFIX];

/// Whether `option` is a new alternative to an option that was already required.
fn extends_a_choice(option: &str, before: &BTreeSet<String>, now: &BTreeSet<String>) -> bool {
    now.iter().filter_map(|line| line.strip_prefix(CHOICE_PREFIX)).any(|choice| {
        choice.split('|').any(|other| other == option)
            && choice.split('|').any(|other| before.contains(other))
    })
}

fn is_input(line: &str) -> bool {
    !OFFERS.iter().any(|offer| line.starts_with(offer))
}

fn strip_optional(line: &str) -> (&str, bool) {
    let optional = line.strip_prefix('[').and_then(|line| line.strip_suffix(']'));
    (optional.unwrap_or(line), optional.is_some())
}

/// Returns the union of two listings of the public API. If a field is optional in only one of them,
/// the stronger promise to callers is kept: a request field is optional, and a response field is
/// always present.
pub fn merge(released: &SurfaceList, current: &SurfaceList) -> SurfaceList {
    let mut all = released.clone();
    for (heading, lines) in current {
        let known = all.entry(heading.clone()).or_default();
        for line in lines {
            let (name, is_optional) = strip_optional(line);
            let is_stronger = is_optional != heading.starts_with(RESPONSE_PREFIX);
            if is_stronger || !known.iter().any(|before| strip_optional(before).0 == name) {
                known.retain(|before| strip_optional(before).0 != name);
                known.insert(line.clone());
            }
        }
    }
    all
}

/// Extracts two lists from an `OpenAPI` document: routes with their parameters, and request and
/// response schemas.
pub fn http(document: &Value) -> (SurfaceList, SurfaceList) {
    let mut routes = SurfaceList::new();
    let mut request_schemas = BTreeSet::new();
    let mut response_schemas = BTreeSet::new();
    let schemas = &document["components"]["schemas"];
    for (path, methods) in document["paths"].as_object().expect("paths") {
        for (method, operation) in methods.as_object().expect("methods") {
            let lines = routes.entry(format!("{} {path}", method.to_uppercase())).or_default();
            lines.insert(format!("operation {}", text(&operation["operationId"])));
            for parameter in operation["parameters"].as_array().into_iter().flatten() {
                let line = format!("{} {}", text(&parameter["in"]), text(&parameter["name"]));
                lines.insert(if parameter["required"] == true {
                    line
                } else {
                    format!("[{line}]")
                });
            }
            let statuses = operation["responses"].as_object().expect("responses");
            lines.extend(statuses.keys().map(|status| format!("status {status}")));
            collect_references(&operation["requestBody"], schemas, &mut request_schemas);
            collect_references(&operation["responses"], schemas, &mut response_schemas);
        }
    }
    let mut shapes = SurfaceList::new();
    for (names, prefix) in [(request_schemas, "takes "), (response_schemas, RESPONSE_PREFIX)] {
        for name in names {
            let mut lines = BTreeSet::new();
            fields(&schemas[&name], schemas, false, &mut lines);
            shapes.insert(format!("{prefix}{name}"), lines);
        }
    }
    (routes, shapes)
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn name_of(reference: &str) -> &str {
    reference.rsplit('/').next().unwrap_or_default()
}

/// Collects the names of all schemas reachable from `value` through `$ref`.
fn collect_references(value: &Value, schemas: &Value, names: &mut BTreeSet<String>) {
    match value {
        Value::Object(fields) => {
            if let Some(Value::String(reference)) = fields.get("$ref") {
                let name = name_of(reference);
                if names.insert(name.to_owned()) {
                    collect_references(&schemas[name], schemas, names);
                }
            }
            fields.values().for_each(|value| collect_references(value, schemas, names));
        }
        Value::Array(items) => {
            for item in items {
                collect_references(item, schemas, names);
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

/// Lists the fields of an `OpenAPI` schema, including flattened ones. Fields of `oneOf` and `anyOf`
/// alternatives count as optional.
///
/// Enum values are not listed, because the `OpenAPI` document of an earlier release got them wrong.
fn fields(schema: &Value, schemas: &Value, optional: bool, lines: &mut BTreeSet<String>) {
    if let Some(reference) = schema["$ref"].as_str() {
        fields(&schemas[name_of(reference)], schemas, optional, lines);
    }
    let required = schema["required"].as_array();
    for (name, of) in schema["properties"].as_object().into_iter().flatten() {
        let line = format!("{name}: {}", shape(of));
        let always = required.is_some_and(|required| required.iter().any(|it| it == name));
        lines.insert(if always && !optional { line } else { format!("[{line}]") });
    }
    for (parts, optional) in [("allOf", optional), ("oneOf", true), ("anyOf", true)] {
        for part in schema[parts].as_array().into_iter().flatten() {
            fields(part, schemas, optional, lines);
        }
    }
}

/// Describes a schema's type, ignoring bounds and formats, which may change between releases.
fn shape(schema: &Value) -> String {
    if let Some(reference) = schema["$ref"].as_str() {
        return name_of(reference).to_owned();
    }
    for all in ["oneOf", "anyOf", "allOf"] {
        if let Some(parts) = schema[all].as_array() {
            let parts: BTreeSet<_> =
                parts.iter().map(shape).filter(|part| part != "null").collect();
            return parts.into_iter().collect::<Vec<_>>().join(" or ");
        }
    }
    let of = if let Value::Array(types) = &schema["type"] {
        types.iter().map(text).find(|of| *of != "null").unwrap_or("null")
    } else {
        text(&schema["type"])
    };
    match of {
        "array" => format!("list of {}", shape(&schema["items"])),
        "" => "anything".to_owned(),
        other => other.to_owned(),
    }
}

/// Lists every CLI command with its flags, arguments and environment variables, by parsing the
/// `--help` output of `program`.
pub fn commands(program: &Path) -> SurfaceList {
    let mut list = SurfaceList::new();
    let mut left = vec![Vec::new()];
    while let Some(path) = left.pop() {
        let help = help(program, &path);
        let heading = if path.is_empty() { "strongroom".to_owned() } else { path.join(" ") };
        list.insert(heading, arguments(&help));
        for command in section(&help, "Commands:").iter().filter_map(|line| command(line)) {
            left.push([&path[..], &[command.to_owned()]].concat());
        }
    }
    // List global options once instead of under every command.
    let everywhere: BTreeSet<_> = list["strongroom"]
        .iter()
        .filter(|line| list.values().all(|lines| lines.contains(*line)))
        .cloned()
        .collect();
    for lines in list.values_mut() {
        lines.retain(|line| !everywhere.contains(line));
    }
    list.insert("every command".to_owned(), everywhere);
    list
}

fn help(program: &Path, path: &[String]) -> String {
    let mut command = Command::new(program);
    command.args(path).arg("--help").env_clear();
    let output = command.output().expect("the program runs");
    assert!(output.status.success(), "{path:?} --help: {}", output.status);
    String::from_utf8(output.stdout).expect("text")
}

/// Returns the lines of one section of clap's help output.
fn section<'a>(help: &'a str, heading: &str) -> Vec<&'a str> {
    let lines = help.lines().skip_while(|line| *line != heading).skip(1);
    lines.take_while(|line| line.is_empty() || line.starts_with(' ')).collect()
}

fn command(line: &str) -> Option<&str> {
    let name = line.strip_prefix("  ").filter(|line| !line.starts_with(' '))?;
    name.split_whitespace().next().filter(|name| *name != "help")
}

fn arguments(help: &str) -> BTreeSet<String> {
    let usage = help.lines().find_map(|line| line.strip_prefix("Usage: ")).unwrap_or_default();
    let mut lines = BTreeSet::new();
    for line in section(help, "Arguments:") {
        if line.starts_with("  <") || line.starts_with("  [") {
            let name = line.split_whitespace().next().unwrap_or_default();
            lines.insert(name.replace(['<', '>'], ""));
        }
    }
    lines.extend(choices(usage));
    // Each option's names and its full help text.
    let mut options: Vec<(&str, String)> = Vec::new();
    let lists_options = |line: &&str| {
        let is_heading = line.ends_with(':') && !line.starts_with(' ');
        is_heading && !["Arguments:", "Commands:", "Examples:"].contains(line)
    };
    let below_usage = help.lines().skip_while(|line| !line.starts_with("Usage: "));
    for line in below_usage.filter(lists_options).flat_map(|heading| section(help, heading)) {
        let indent = line.len() - line.trim_start().len();
        if indent <= 6 && line.trim_start().starts_with('-') {
            let names = line.trim().split("  ").next().unwrap_or_default();
            options.push((names, line.trim().to_owned()));
        } else if let Some((_, help_text)) = options.last_mut() {
            let _ = write!(help_text, " {}", line.trim());
        }
    }
    for (names, help_text) in options {
        let long = names.split([' ', ',']).find(|name| name.starts_with("--")).unwrap_or(names);
        let takes = if names.contains('<') { " VALUE" } else { "" };
        let needed = usage.split([' ', '|', '<', '>', '[', ']']).any(|word| word == long);
        let line = format!("{long}{takes}");
        lines.insert(if needed { line } else { format!("[{line}]") });
        if let Some(short) = names.split([' ', ',']).find(|it| it.len() == 2 && !it.contains("--"))
        {
            lines.insert(format!("[{short}]"));
        }
        if let Some((_, variable)) = help_text.split_once("[env: ") {
            let name = variable.split(['=', ']']).next().unwrap_or_default();
            lines.insert(format!("variable {name}"));
        }
        if let Some((_, values)) = help_text.split_once("[possible values: ") {
            let values = values.split(']').next().unwrap_or_default();
            lines.extend(values.split(", ").map(|word| format!("word {word} of {long}")));
        }
    }
    lines
}

/// Finds the groups such as `<--role <ROLES>|--no-role>` in a usage line.
fn choices(usage: &str) -> impl Iterator<Item = String> {
    usage.split(" <-").skip(1).map(|rest| {
        let mut depth = 1;
        let group = rest.chars().take_while(|character| {
            depth += i32::from(*character == '<') - i32::from(*character == '>');
            depth > 0
        });
        let group = format!("-{}", group.collect::<String>());
        let options = group.split('|').map(|option| match option.split_once(' ') {
            Some((name, _)) => format!("{name} VALUE"),
            None => option.to_owned(),
        });
        format!("{CHOICE_PREFIX}{}", options.collect::<Vec<_>>().join("|"))
    })
}

/// Adds the metric names, types and label names in a `/metrics` page to `list`. For gauges it also
/// adds the label values, except those of the `version` and `node` labels.
pub fn metrics(exposition: &str, list: &mut SurfaceList) {
    let mut name = "";
    let mut kind = "";
    for line in exposition.lines() {
        if let Some(of) = line.strip_prefix("# TYPE ") {
            (name, kind) = of.split_once(' ').expect("a name and a type");
            list.entry(name.to_owned()).or_default().insert(format!("type {kind}"));
        } else if !line.starts_with('#')
            && let Some((_, labels)) = line.rsplit_once('}').and_then(|(it, _)| it.split_once('{'))
        {
            let lines = list.entry(name.to_owned()).or_default();
            for (label, word) in labels.split("\",").filter_map(|label| label.split_once("=\"")) {
                lines.insert(format!("label {label}"));
                if kind == "gauge" && !["version", "node"].contains(&label) {
                    lines.insert(format!("word {} of {label}", word.trim_end_matches('"')));
                }
            }
        }
    }
}

/// Lists the keys of a simple YAML file such as Helm's `values.yaml`. Nested maps are supported,
/// but lists of maps are not.
pub fn yaml_keys(text: &str) -> SurfaceList {
    let mut list = SurfaceList::new();
    let mut path: Vec<(usize, String)> = Vec::new();
    for line in text.lines() {
        let inner = line.trim_start();
        let indent = line.len() - inner.len();
        let Some((name, _)) = inner.split_once(':').filter(|_| !inner.starts_with(['#', '-']))
        else {
            continue;
        };
        path.retain(|(outer, _)| *outer < indent);
        path.push((indent, name.to_owned()));
        let names: Vec<_> = path.iter().map(|(_, name)| name.as_str()).collect();
        list.insert(names.join("."), BTreeSet::new());
    }
    list
}

#[cfg(test)]
mod tests {
    use super::*;

    const RELEASED: &str = "\
# A remark
takes CreateKey
  name: string
  [aad: string]
answers Key
  id: string
  [zone: string]
  word enabled
";

    fn after(change: impl FnOnce(&str) -> String) -> Vec<String> {
        breaking_changes(&parse(RELEASED), &parse(&change(RELEASED)))
    }

    #[test]
    fn compatible_changes_are_accepted() {
        assert_eq!(parse(&print(&parse(RELEASED))), parse(RELEASED));
        let more = "takes New\n  needed: string\n";
        assert!(after(|text| text.to_owned() + "  word new\n  new: string\n" + more).is_empty());
        assert!(after(|text| text.replace("  name: string", "  [name: string]")).is_empty());
        assert!(after(|text| text.replace("[zone: string]", "zone: string")).is_empty());
        assert!(after(|text| text.replace("[aad: string]", "[aad: string]\n  [b: c]")).is_empty());
    }

    #[test]
    fn breaking_changes_are_reported() {
        for (from, to, expected) in [
            ("  name: string\n", "", "takes CreateKey: name: string is gone"),
            ("id: string", "id: integer", "answers Key: id: string is gone"),
            ("  word enabled\n", "", "answers Key: word enabled is gone"),
            ("[aad: string]", "aad: string", "aad: string may no longer be left out"),
            ("  id: string", "  [id: string]", "id: string is not always there any more"),
            ("[aad: string]", "[aad: string]\n  new: string", "new: string is asked of callers"),
            ("takes CreateKey", "takes MakeKey", "takes CreateKey: it is gone"),
        ] {
            let actual = after(|text| text.replacen(from, to, 1));
            assert!(
                actual.len() == 1 && actual[0].contains(expected),
                "{from} to {to}: {actual:?}"
            );
        }
    }

    #[test]
    fn a_required_choice_may_gain_an_option_but_no_new_choice_may_appear() {
        let command = |usage: &str, options: &[&str]| {
            let help = format!("Usage: s {usage}\n\nOptions:\n  {}\n", options.join("\n  "));
            SurfaceList::from([("s".to_owned(), arguments(&help))])
        };
        let released = command("<--a <A>|--b> <NAME>", &["--a <A>", "--b"]);
        let options = ["--a <A>", "--b", "--c", "--d <D>"];
        let wider = command("<--a <A>|--b|--c|--d <D>> <NAME>", &options);
        assert_eq!(breaking_changes(&released, &wider), [""; 0]);
        let second = command("<--a <A>|--b> <--c|--d <D>> <NAME>", &options);
        assert_eq!(breaking_changes(&released, &second).len(), 2);
    }

    #[test]
    fn option_help_text_is_not_parsed_as_a_name() {
        let help = "Usage: s [OPTIONS]\n\nOptions:\n      --all\n          As <many> as it is\n\nGlobal \
                    options:\n  -o, --output <FORMAT>\n          The form of it [env:\n          OF=] \
                    [possible values: a, b]\n";
        let actual: Vec<_> = arguments(help).into_iter().collect();
        let expected = [
            "[--all]",
            "[--output VALUE]",
            "[-o]",
            "variable OF",
            "word a of --output",
            "word b of --output",
        ];
        assert_eq!(actual, expected);
    }

    #[test]
    fn the_lists_only_grow() {
        let released = parse("a\n  [x]\n  y\n");
        let current = parse("a\n  x\n  z\nb\n");
        assert_eq!(print(&merge(&released, &current)), "a\n  [x]\n  y\n  z\nb\n");
        let released = parse("a\n  x\nanswers b\n  [x]\n  y\n");
        let current = parse("a\n  [x]\nanswers b\n  x\n  [y]\n");
        assert_eq!(print(&merge(&released, &current)), "a\n  [x]\nanswers b\n  x\n  y\n");
    }

    #[test]
    fn the_keys_of_values_are_found_at_every_depth() {
        let text = "# x: y\na: 1\nb:\n  c: []\n  d:\n    e: \"f: g\"\nh: {}\n";
        let keys: Vec<_> = yaml_keys(text).into_keys().collect();
        assert_eq!(keys, ["a", "b", "b.c", "b.d", "b.d.e", "h"]);
    }
}
