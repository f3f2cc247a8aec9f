//! Rejects `Result<_, String>`, because a caller cannot match on such an error.

use syn::visit::{self, Visit};
use syn::{GenericArgument, ItemMod, PathArguments, PathSegment, Type};

use super::finding::Finding;

/// The folders of CLI code, which may use `String` as an error type because its errors are only
/// printed.
const COMMANDS: [&str; 2] = ["clients/cli/src/", "node/src/commands"];

pub(super) fn findings(path: &str, text: &str) -> Vec<Finding> {
    let is_test = path.contains("/tests/") || path.ends_with("tests.rs");
    if is_test || COMMANDS.iter().any(|commands| path.starts_with(commands)) {
        return Vec::new();
    }
    let mut visitor = StringErrors::default();
    match syn::parse_file(text) {
        Ok(file) => visitor.visit_file(&file),
        Err(error) => return vec![Finding::at(path, error.span().start().line, error.to_string())],
    }
    let finding = |line| Finding::at(path, line, "`Result<_, String>`: give the error a type");
    visitor.lines.into_iter().map(finding).collect()
}

#[derive(Default)]
struct StringErrors {
    lines: Vec<usize>,
}

impl<'ast> Visit<'ast> for StringErrors {
    fn visit_item_mod(&mut self, module: &'ast ItemMod) {
        if module.ident != "tests" {
            visit::visit_item_mod(self, module);
        }
    }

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

    #[test]
    fn string_errors_are_reported_outside_of_commands_and_tests() {
        let text = "
            fn one() -> Result<u8, String> { Ok(1) }
            fn two(callback: &dyn Fn() -> std::result::Result<(), String>) {}
            fn typed() -> Result<String, Failure> { Err(Failure) }
            #[cfg(test)] mod tests { fn three() -> Result<(), String> { Ok(()) } }";
        let path = "node/src/server.rs";
        let at = |line| Finding::at(path, line, "`Result<_, String>`: give the error a type");
        assert_eq!(findings(path, text), [at(2), at(3)]);
        assert_eq!(findings("node/src/commands.rs", text), []);
        assert_eq!(findings("node/src/server/tests.rs", text), []);
    }
}
