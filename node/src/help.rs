//! Groups the top-level commands by task in `strongroom --help`. Clap has no headings for commands.

use std::fmt::Write as _;

use clap::Command;

const GROUPS: [(&str, &[&str]); 9] = [
    ("Get started", &["dev", "login", "logout", "whoami", "status", "key", "alias", "console"]),
    ("Encrypt data", &["encrypt", "decrypt", "reencrypt", "data-key", "data-key-pair", "k8s-kms"]),
    ("Sign and verify", &["sign", "verify", "jwt", "mac", "verify-mac", "hash", "ca"]),
    (
        "Exchange and derive keys",
        &[
            "agree",
            "encapsulate",
            "decapsulate",
            "derive",
            "wrap",
            "unwrap",
            "random",
            "raw-encrypt",
            "raw-decrypt",
        ],
    ),
    (
        "Control and audit access",
        &[
            "apply",
            "export-config",
            "namespace",
            "token",
            "binding",
            "policy",
            "issuer",
            "machine",
            "client-certificate",
            "access-key",
            "grant",
            "principal",
            "credential",
            "approval",
            "approval-rule",
            "explain",
            "who-can",
            "audit",
            "report",
        ],
    ),
    ("Run a node", &["server", "init", "join", "health", "drain", "log-level", "hsm"]),
    (
        "Manage the cluster",
        &["setup", "cluster", "doctor", "inventory", "operator", "migrate", "bench"],
    ),
    (
        "Back up and recover",
        &["backup", "recovery-kit", "restore", "recover", "recover-access", "end-doubt"],
    ),
    ("Set up your shell", &["completions", "man-pages"]),
];

/// Replaces the flat list of commands in the help of `root` with one list for each group.
pub(crate) fn with_command_groups(root: Command) -> Command {
    let style = *root.get_styles().get_header();
    let mut template = String::from("{about-with-newline}\n{usage-heading} {usage}\n\n");
    let _ = writeln!(template, "{style}Commands:{style:#}");
    for (title, names) in GROUPS {
        // Build a temporary clap command that has only this group's subcommands, and render its
        // help, so that clap aligns and wraps the list for us.
        let commands = names.iter().filter_map(|name| root.find_subcommand(name));
        let list = Command::new(title)
            .subcommands(commands.enumerate().map(|(order, it)| it.clone().display_order(order)))
            .disable_help_subcommand(true)
            .help_template(format!(" {style}{title}{style:#}\n{{subcommands}}"))
            .render_help();
        let _ = writeln!(template, "{}", list.ansi());
    }
    let _ = write!(template, "{style}Options:{style:#}\n{{options}}{{after-help}}");
    root.help_template(template)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_command_is_in_exactly_one_group() {
        let program = crate::program();
        let mut commands: Vec<_> = program.get_subcommands().map(Command::get_name).collect();
        let mut grouped = GROUPS.map(|(_, names)| names).concat();
        commands.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, commands);
    }

    #[test]
    fn help_lists_commands_under_their_headings_and_keeps_the_options() {
        let help = with_command_groups(crate::program()).render_help().to_string();
        assert!(help.contains("\n\n Encrypt data\n  encrypt "), "{help}");
        assert!(help.contains("--addr"), "{help}");
    }
}
