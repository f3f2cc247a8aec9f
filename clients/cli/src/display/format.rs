//! The `-o` option, which selects the output format.

use std::ffi::OsStr;

use clap::builder::{EnumValueParser, PossibleValue, StyledStr, TypedValueParser};
use clap::error::{ContextKind, ContextValue};
use clap::parser::ValueSource;
use clap::{Arg, Command, ValueEnum};

// The variants have no doc comments, because clap would print them as a long list in every
// command's help.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq, ValueEnum)]
pub enum Format {
    #[default]
    Table,
    Wide,
    Json,
    Yaml,
    Name,
}

/// Parses a [`Format`]. If the value looks like a file name, the error explains how to write to a
/// file.
#[derive(Clone, Debug)]
pub(crate) struct FormatParser(EnumValueParser<Format>);

impl FormatParser {
    pub(crate) fn new() -> Self {
        Self(EnumValueParser::new())
    }
}

impl TypedValueParser for FormatParser {
    type Value = Format;

    fn parse_ref(
        &self,
        command: &Command,
        argument: Option<&Arg>,
        value: &OsStr,
    ) -> Result<Format, clap::Error> {
        self.0.parse_ref(command, argument, value).map_err(|mut error| {
            let value = value.to_string_lossy();
            let writes = command.get_arguments().any(|known| known.get_long() == Some("out"));
            let is_mistyped = error.get(ContextKind::SuggestedValue).is_some();
            if writes || value.contains(['/', '.']) || !is_mistyped {
                let how = if writes { "--out" } else { ">" };
                let tip = format!("to write the output to a file, use '{how} {value}'");
                let tip = ContextValue::StyledStrs(vec![StyledStr::from(tip)]);
                error.insert(ContextKind::Suggested, tip);
            }
            error
        })
    }

    /// Treats an empty environment variable as unset.
    fn parse_ref_(
        &self,
        command: &Command,
        argument: Option<&Arg>,
        value: &OsStr,
        source: ValueSource,
    ) -> Result<Format, clap::Error> {
        if value.is_empty() && matches!(source, ValueSource::EnvVariable) {
            return Ok(Format::default());
        }
        self.parse_ref(command, argument, value)
    }

    fn possible_values(&self) -> Option<Box<dyn Iterator<Item = PossibleValue> + '_>> {
        self.0.possible_values()
    }
}

#[cfg(test)]
mod tests {
    use clap::Args;

    use super::*;
    use crate::GlobalOptions;

    fn parse(args: &str) -> Result<Format, String> {
        let program = GlobalOptions::augment_args(crate::own_commands());
        let args = ["strongroom"].into_iter().chain(args.split(' '));
        let matches = program.try_get_matches_from(args).map_err(|error| error.to_string())?;
        Ok(*matches.get_one("format").expect("`--output` has a default value"))
    }

    #[test]
    fn parses_every_format() {
        for (name, format) in [
            ("table", Format::Table),
            ("wide", Format::Wide),
            ("json", Format::Json),
            ("yaml", Format::Yaml),
            ("name", Format::Name),
        ] {
            assert_eq!(parse(&format!("key list -o {name}")), Ok(format));
        }
    }

    #[test]
    fn file_name_as_format_gets_a_tip() {
        for (args, tip) in [
            ("encrypt -k a plain -o sealed", "use '--out sealed'"),
            ("encrypt -k a plain -o ./a.json", "use '--out ./a.json'"),
            ("key list -o keys.txt", "use '> keys.txt'"),
        ] {
            let error = parse(args).unwrap_err();
            assert!(error.contains(tip), "{error}");
            assert!(error.contains("table, wide, json, yaml, name"), "{error}");
        }
        let mistyped = parse("key list -o jso").unwrap_err();
        assert!(mistyped.contains("'json'") && !mistyped.contains("file"), "{mistyped}");
    }
}
