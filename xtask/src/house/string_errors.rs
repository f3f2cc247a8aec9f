//! `Result<_, String>` tells a caller nothing that it could act on. Only commands may have it: their
//! caller is a person.

use std::collections::BTreeMap;

use syn::visit::{self, Visit};
use syn::{GenericArgument, PathArguments, PathSegment, Type};

use super::code::{Code, File};
use super::finding::Finding;

/// Where the commands of the programs are.
const COMMANDS: [&str; 2] = ["clients/cli/src/", "node/src/commands"];

/// The files that have more than `known` says; and what of `known` is still true.
pub(super) fn check(
    crates: &[Code],
    known: &BTreeMap<String, usize>,
) -> (Vec<Finding>, BTreeMap<String, usize>) {
    let (mut findings, mut left) = (Vec::new(), BTreeMap::new());
    for File { path, items, .. } in crates.iter().flat_map(|code| &code.files) {
        if COMMANDS.iter().any(|commands| path.starts_with(commands)) {
            continue;
        }
        let mut reader = Reader::default();
        for item in items {
            reader.visit_item(item);
        }
        let (count, allowed) = (reader.lines.len(), known.get(path).copied().unwrap_or(0));
        if count > allowed {
            let advice = format!(
                "{count} times `Result<_, String>`, at most {allowed}: give the error a type"
            );
            findings.push(Finding::at(path, reader.lines[0], advice));
        }
        if count.min(allowed) > 0 {
            left.insert(path.clone(), count.min(allowed));
        }
    }
    (findings, left)
}

#[derive(Default)]
struct Reader {
    lines: Vec<usize>,
}

impl<'ast> Visit<'ast> for Reader {
    fn visit_path_segment(&mut self, part: &'ast PathSegment) {
        if let PathArguments::AngleBracketed(arguments) = &part.arguments
            && part.ident == "Result"
            && let Some(GenericArgument::Type(Type::Path(error))) = arguments.args.get(1)
            && error.path.is_ident("String")
        {
            self.lines.push(part.ident.span().start().line);
        }
        visit::visit_path_segment(self, part);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::house::sources::invented;

    #[test]
    fn string_errors_are_counted_outside_of_commands_and_tests() {
        let text = "
            fn one() -> Result<u8, String> { Ok(1) }
            fn two(answer: &dyn Fn() -> std::result::Result<(), String>) {}
            fn typed() -> Result<String, Failure> { Err(Failure) }
            #[cfg(test)] mod tests { fn three() -> Result<(), String> { Ok(()) } }";
        let sources = invented(&[
            ("node/src/main.rs", "mod commands; mod server;"),
            ("node/src/commands.rs", text),
            ("node/src/server.rs", text),
        ]);
        let code = [Code::of("node", &sources).expect("it parses")];
        let path = "node/src/server.rs";
        let known = |count| BTreeMap::from([(path.to_owned(), count)]);
        assert_eq!(check(&code, &known(2)), (vec![], known(2)));
        assert_eq!(check(&code, &known(3)), (vec![], known(2)));
        let advice = "2 times `Result<_, String>`, at most 1: give the error a type";
        assert_eq!(check(&code, &known(1)), (vec![Finding::at(path, 2, advice)], known(1)));
    }
}
