//! Help with examples, shell completions and man pages.
//!
//! All are generated from one clap command tree, to which the binary adds its own commands.

mod examples;

use std::fs;
use std::path::Path;

use clap::Command;
use clap_complete::Shell;

use self::examples::EXAMPLES;
use crate::CliError;
use crate::display::output::print;

/// Appends examples to each command's help, and hides the values of environment variables, which
/// may be secret or very long.
pub fn with_examples(root: Command) -> Command {
    finish(root, "")
}

fn finish(command: Command, path: &str) -> Command {
    let examples = EXAMPLES.iter().find(|(of, _)| *of == path);
    let command = match examples {
        Some((_, lines)) => command.after_help(format!("Examples:\n  {}", lines.join("\n  "))),
        None => command,
    };
    command.mut_args(|argument| argument.hide_env_values(true)).mut_subcommands(|inner| {
        let path = format!("{path} {}", inner.get_name());
        finish(inner, path.trim_start())
    })
}

/// Gives each command a constant usage line. By default, the usage line in clap's errors includes
/// options that were set through environment variables, which the user never typed.
pub fn with_plain_usage(mut root: Command) -> Command {
    root.build();
    plain(root)
}

fn plain(mut command: Command) -> Command {
    let usage = command.render_usage().to_string();
    let usage = usage.trim_start_matches("Usage:").trim().to_owned();
    command.override_usage(usage).mut_subcommands(plain)
}

/// Prints the completion script of `root` for a shell.
pub fn completions(shell: Shell, mut root: Command) -> Result<(), CliError> {
    let name = root.get_name().to_owned();
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut root, name, &mut script);
    print(&String::from_utf8_lossy(&script))
}

/// Writes a man page for `root` and for each of its commands.
pub fn man_pages(directory: &Path, root: Command) -> Result<(), CliError> {
    fs::create_dir_all(directory)
        .and_then(|()| clap_mangen::generate_to(root, directory))
        .map_err(|error| CliError::in_file(directory, error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn examples_are_of_commands_that_exist() {
        for (path, _) in EXAMPLES {
            let root = crate::own_commands();
            let result = path
                .split_whitespace()
                .try_fold(&root, |command, name| command.find_subcommand(name));
            assert!(result.is_some(), "there is no command `{path}`");
        }
    }

    #[test]
    fn help_shows_no_values_of_variables() {
        let root = with_examples(crate::own_commands());
        let approve = root.find_subcommand("cluster").unwrap().find_subcommand("approve").unwrap();
        assert!(approve.get_arguments().all(clap::Arg::is_hide_env_values_set));
        let help = approve.clone().render_long_help().to_string();
        assert!(help.trim_end().ends_with("--operator-key operator.pem"), "{help}");
    }
}
