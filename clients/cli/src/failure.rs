//! The error type of CLI commands, and its mapping to exit codes.

use std::fmt::Display;
use std::path::Path;
use std::process::ExitCode;

use crate::display::notice::notice;

/// Why a command failed.
#[derive(Debug, thiserror::Error)]
pub enum CliError {
    #[error("{0}")]
    Local(String),
    #[error(transparent)]
    Client(#[from] client::Error),
    /// A failed API call, with a tip on what to try next.
    #[error("{error}")]
    WithTip { error: client::Error, tip: String },
    /// The cluster responded, but the result is negative, such as a failed `status --check` or an
    /// invalid signature.
    #[error("{0}")]
    Rejected(String),
    /// `apply` stopped at a change that other people must approve.
    #[error("{0}")]
    AwaitingApproval(String),
}

impl CliError {
    /// Creates an error for a usage mistake or a problem on this machine.
    pub fn local(reason: impl Display) -> Self {
        Self::Local(reason.to_string())
    }

    /// Creates a local error whose message starts with the file's path.
    pub(crate) fn in_file(file: &Path, reason: impl Display) -> Self {
        Self::local(format_args!("{}: {reason}", file.display()))
    }

    /// Creates an error for a user-supplied file that cannot be read or parsed.
    #[expect(clippy::needless_pass_by_value, reason = "taking the error by value suits `map_err`")]
    pub(crate) fn unreadable(read_error: files::FileReadError) -> Self {
        Self::local(format_args!("cannot read {read_error}"))
    }

    /// Adds a tip to a failed call that has none yet.
    pub(crate) fn with_tip(self, tip: impl FnOnce(&client::Error) -> Option<String>) -> Self {
        let Self::Client(error) = self else { return self };
        match tip(&error) {
            Some(tip) => Self::WithTip { error, tip },
            None => Self::Client(error),
        }
    }

    /// Returns whether the failed command certainly had no effect on the cluster.
    pub(crate) fn is_definite(&self) -> bool {
        match self {
            Self::Local(_) | Self::Rejected(_) | Self::AwaitingApproval(_) => true,
            Self::Client(error) | Self::WithTip { error, .. } => error.is_definite(),
        }
    }

    /// Returns the exit code: 1 for a local error, 2 for a rejection or negative result, 3 if no
    /// node was reached, 4 if `apply` waits for an approval.
    pub fn code(&self) -> u8 {
        match self {
            Self::Local(_) => 1,
            Self::Rejected(_) => 2,
            Self::AwaitingApproval(_) => 4,
            Self::Client(error) | Self::WithTip { error, .. } => match error {
                client::Error::Local(_) => 1,
                client::Error::Problem(_) => 2,
                client::Error::Unreachable { .. } | client::Error::Protocol { .. } => 3,
            },
        }
    }

    /// Prints the failure to stderr.
    pub fn report(&self) -> ExitCode {
        notice(format!("error: {self}"));
        if let Self::Client(error) | Self::WithTip { error, .. } = self
            && let client::Error::Problem(problem) = error
            && let Some(request_id) = &problem.request_id
        {
            notice(format!("request id: {request_id}"));
            if let Some(id) = problem.approval.as_ref().map(|it| &it.id) {
                notice(format!(
                    "tip: ask an approver to run `strongroom approval approve {id}`. Then repeat this command. \
                     If it has a relative date or an operator's signature, run `strongroom approval execute {id}` instead"
                ));
            }
        }
        if let Self::Client(error) = self
            && error.code() == Some(wire::Code::Unauthenticated)
        {
            notice(
                "tip: set STRONGROOM_TOKEN or --token-file to a token that is not expired, revoked or suspended, or run `strongroom login`",
            );
        }
        if let Self::WithTip { tip, .. } = self {
            notice(format!("tip: {tip}"));
        }
        ExitCode::from(self.code())
    }
}

/// Prints help or a usage error, and returns the exit code: 0 for help, 1 for a usage error (clap's
/// default is 2).
pub fn usage(error: &clap::Error) -> ExitCode {
    // Ignore write errors: the reader may have closed the pipe.
    let _ = error.print();
    if error.use_stderr() { ExitCode::from(1) } else { ExitCode::SUCCESS }
}
