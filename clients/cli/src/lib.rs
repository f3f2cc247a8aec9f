//! Commands that talk to a cluster through its HTTP API.
//!
//! A command prints its result to stdout and everything else to stderr. Exit codes: 0 success, 1 a
//! usage or local error, 2 the cluster rejected the request, 3 no node was reached, 4 `apply`
//! waits for an approval. Commands for the local node (`server`, `dev`, `init`) are in the `node` crate, which combines them with
//! [`Command`].

#![forbid(unsafe_code)]
// `println!` and `eprintln!` panic on a closed pipe, but `| head` must not cause a failure.
#![cfg_attr(not(test), warn(clippy::print_stdout, clippy::print_stderr))]

mod access;
mod admin;
mod apply;
mod audit_log;
pub mod backup;
mod bench;
mod ca;
mod choice;
pub mod consent;
mod console;
mod display;
mod doctor;
mod failure;
mod global;
mod help;
mod input;
mod inventory;
mod key;
pub mod kit;
mod kubernetes;
mod migrate;
mod operations;
mod report;
mod signals;
pub mod signed_file;
mod status;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;

use std::future::Future;
use std::path::PathBuf;
use std::pin::Pin;
use std::process::ExitCode;

use clap::{Subcommand, ValueHint};
use clap_complete::Shell;

pub use access::approval_rule::DUAL_CONTROL;
pub use apply::is_valid_configuration;
pub use display::format::Format;
pub use display::notice::warn_if_unoptimized;
pub use display::output::{facts, print};
pub use display::progress::progress;
pub use failure::{CliError, usage};
pub use global::{GlobalOptions, pem};
pub use help::{completions, man_pages, with_examples, with_plain_usage};
pub use key::Command as KeyCommand;
pub use key::recover::{Recover, Recovery};
pub use operations::{FileCommand, OperationCommand};
pub use status::{LocalNode, Status};

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Show the status of each node and of the cluster
    Status(Status),
    /// Check whether the cluster is fit for production; exits with 1 if a finding is serious
    ///
    /// Prints each finding with the command that fixes it. Requires the role `operator` or `auditor`.
    Doctor,
    /// Make the cluster match configuration files; exits with 4 while a change waits for approval
    ///
    /// Shows a plan first. It never destroys, replaces or disables a key, and never removes a `forbid`
    /// policy, an approval rule or an audit sink.
    Apply(apply::Apply),
    /// Write the cluster's configuration as files for `apply`, and list what they cannot express
    ExportConfig(apply::ExportConfig),
    /// Create, show, change and destroy keys
    #[command(subcommand)]
    Key(Box<key::Command>),
    /// List the keys of all namespaces that you may read, with what needs attention
    Inventory(inventory::Options),
    /// Run certificate authorities, and issue and revoke TLS certificates
    #[command(subcommand)]
    Ca(Box<ca::Command>),
    /// Print a one-time link that signs a browser in to the web console
    Console,
    #[command(flatten)]
    Operation(OperationCommand),
    /// Log in and save the session; uses a browser by default
    Login(Box<access::login::Login>),
    /// End the login session
    Logout,
    /// Show your identity and roles
    Whoami,
    /// Create, list, renew and revoke bearer tokens
    #[command(subcommand)]
    Token(access::token::Command),
    /// Grant and revoke the roles of users, groups and workloads
    #[command(subcommand)]
    Binding(access::binding::Command),
    /// Manage Cedar access policies
    #[command(subcommand)]
    Policy(access::policy::Command),
    /// Manage namespaces, each with its own keys, access rules and quotas
    #[command(subcommand)]
    Namespace(access::namespace::Command),
    /// Trust an identity provider, Kubernetes or a certificate authority
    #[command(subcommand)]
    Issuer(access::issuer::Command),
    /// Manage workloads that log in with a secret
    #[command(subcommand)]
    Machine(access::machine::Command),
    /// Manage the certificates with which KMIP clients authenticate
    #[command(subcommand)]
    ClientCertificate(access::client_certificate::Command),
    /// Manage the access keys with which AWS clients sign requests
    #[command(subcommand)]
    AccessKey(access::access_key::Command),
    /// Let others use one key with some of your permissions
    #[command(subcommand)]
    Grant(access::grant::Command),
    /// Manage the aliases by which AWS clients name keys
    #[command(subcommand)]
    Alias(key::alias::Command),
    /// Revoke all credentials issued to a principal
    #[command(subcommand)]
    Principal(access::revocation::PrincipalCommand),
    /// Block a JWT or certificate, or resume credentials after a restore
    #[command(subcommand)]
    Credential(access::revocation::CredentialCommand),
    /// Show whether a call would be permitted, and why
    Explain(Box<access::explain::Explain>),
    /// List who may perform an action
    WhoCan(Box<access::explain::WhoCan>),
    /// Approve, reject and execute the requests that need other people's approval
    #[command(subcommand)]
    Approval(access::approval::Command),
    /// Make operations wait for the approval of other people
    #[command(subcommand)]
    ApprovalRule(access::approval_rule::Command),
    /// Manage members, joins, the leader, operators, the CA, the KEK and settings
    #[command(subcommand)]
    Cluster(Box<admin::cluster::Command>),
    /// Prepare the signed files that bootstrap a cluster automatically
    #[command(subcommand)]
    Operator(Box<admin::grant::Command>),
    /// Manage recovery kits, which restore the keys when every HSM is lost
    #[command(subcommand)]
    RecoveryKit(Box<kit::Command>),
    /// Back up all of the cluster's data, or verify a backup
    Backup(Box<backup::Backup>),
    /// Read, export and verify the audit log
    #[command(subcommand)]
    Audit(Box<audit_log::Command>),
    /// Write an evidence report for auditors, or verify one
    Report(Box<report::Report>),
    /// Copy keys from another key management service
    #[command(subcommand)]
    Migrate(Box<migrate::Command>),
    /// Serve the Kubernetes KMS v2 API on a Unix socket, to encrypt Secrets in etcd
    ///
    /// Run it next to each API server. It requires the role `user`, or the policy actions `encrypt`,
    /// `decrypt` and `list_versions` on the key. It reloads its credential when the file changes.
    ///
    /// The Strongroom cluster must not depend on the Kubernetes cluster whose Secrets it protects.
    #[command(name = "k8s-kms")]
    K8sKms(kubernetes::Options),
    /// Measure throughput and latency
    Bench(bench::Bench),
    /// Print the completion script for a shell
    Completions {
        /// The shell to generate completions for
        #[arg(value_hint = ValueHint::Other)]
        shell: Shell,
    },
    /// Write the man pages of all commands into a directory
    ManPages {
        /// The directory, such as `/usr/local/share/man/man1`; created if it is missing
        #[arg(value_name = "DIRECTORY", value_hint = ValueHint::DirPath)]
        directory: PathBuf,
    },
}

/// The future of a running command. It is boxed so that its code is generated in this crate; an
/// `async fn` would be compiled, with everything it awaits, in the crate that polls it.
pub type CommandFuture = Pin<Box<dyn Future<Output = ExitCode>>>;

/// Runs one command and returns its exit code. It prints a failure to stderr.
pub fn run(command: Command, global: GlobalOptions) -> CommandFuture {
    Box::pin(async move {
        let outcome = match command {
            Command::Status(status) => status::run(status, None, &global).await,
            Command::Doctor => doctor::run(&global).await,
            Command::Apply(apply) => apply.run(&global).await,
            Command::ExportConfig(export) => export.run(&global).await,
            Command::Key(command) => key::run(*command, &global).await,
            Command::Inventory(options) => options.run(&global).await,
            Command::Ca(command) => ca::run(*command, &global).await,
            Command::Console => console::print_link(&global).await,
            Command::Operation(operation) => operation.run(&global).await,
            Command::Login(login) => login.run(&global).await,
            Command::Migrate(command) => command.run(&global).await,
            Command::Logout => access::login::logout(&global).await,
            Command::Whoami => access::login::whoami(&global).await,
            Command::Token(command) => access::token::run(command, &global).await,
            Command::Binding(command) => access::binding::run(command, &global).await,
            Command::Policy(command) => access::policy::run(command, &global).await,
            Command::Namespace(command) => access::namespace::run(command, &global).await,
            Command::Issuer(command) => access::issuer::run(command, &global).await,
            Command::Machine(command) => access::machine::run(command, &global).await,
            Command::ClientCertificate(command) => {
                access::client_certificate::run(command, &global).await
            }
            Command::AccessKey(command) => access::access_key::run(command, &global).await,
            Command::Grant(command) => access::grant::run(command, &global).await,
            Command::Alias(command) => key::alias::run(command, &global).await,
            Command::Principal(command) => command.run(&global).await,
            Command::Credential(command) => command.run(&global).await,
            Command::Explain(explain) => explain.run(&global).await,
            Command::Approval(command) => access::approval::run(command, &global).await,
            Command::ApprovalRule(command) => access::approval_rule::run(command, &global).await,
            Command::WhoCan(who_can) => who_can.run(&global).await,
            Command::Cluster(command) => admin::cluster::run(*command, &global).await,
            Command::Operator(command) => admin::grant::run(*command),
            Command::RecoveryKit(command) => kit::run(*command, &global).await,
            Command::Backup(backup) => backup::run(*backup, &global).await,
            Command::Audit(command) => audit_log::run(*command, &global).await,
            Command::Report(report) => report.run(&global).await,
            Command::K8sKms(options) => options.run(&global).await,
            Command::Bench(bench) => bench::run(bench, &global).await,
            Command::Completions { shell } => completions(shell, own_commands()),
            Command::ManPages { directory } => man_pages(&directory, own_commands()),
        };
        report_outcome(outcome, &global).await
    })
}

/// Runs `status`, including the information from the local node's admin socket.
pub fn status(status: Status, local_node: LocalNode, global: GlobalOptions) -> CommandFuture {
    Box::pin(async move {
        report_outcome(status::run(status, Some(local_node), &global).await, &global).await
    })
}

async fn report_outcome(outcome: Result<(), CliError>, global: &GlobalOptions) -> ExitCode {
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            let failure =
                global.explain_session_error(admin::quorum::explain(failure, global).await);
            display::tip::general(failure, global).report()
        }
    }
}

/// Builds the clap command tree for this crate's commands only, without those that the binary adds.
fn own_commands() -> clap::Command {
    Command::augment_subcommands(clap::Command::new("strongroom"))
}
