//! Outputs a binary result: as raw bytes to the `--out` file, or as part of the formatted response
//! on stdout.

use std::fs::File;
use std::io::Write;
use std::os::fd::AsFd;
use std::path::PathBuf;

use clap::{Args, ValueHint};
use serde::Serialize;
use wire::SecretBase64;

use crate::display::output::{facts, notice};
use crate::display::page::Page;
use crate::display::target::OutputTarget;
use crate::{CliError, Format, GlobalOptions};

#[derive(Args, Debug)]
pub(crate) struct OutputOptions {
    /// Write the bytes to this file instead of printing them; `-` for stdout
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    out: Option<PathBuf>,
    /// Replace an existing file
    #[arg(long, short, requires = "out")]
    force: bool,
}

/// The destination of a binary result. It is opened before the request, so that a bad path does not
/// waste a cryptographic operation.
pub(crate) struct BinaryOutput(Option<OutputTarget>);

impl OutputOptions {
    pub(crate) fn open_public(&self) -> Result<BinaryOutput, CliError> {
        self.open(0o666)
    }

    pub(crate) fn open_private(&self) -> Result<BinaryOutput, CliError> {
        self.open(0o600)
    }

    fn open(&self, mode: u32) -> Result<BinaryOutput, CliError> {
        let target =
            self.out.as_ref().map(|out| OutputTarget::open(out, mode, self.force)).transpose()?;
        if target.as_ref().is_some_and(OutputTarget::is_terminal) {
            return Err(CliError::local(
                "raw bytes cannot go to a terminal: omit --out to see base64",
            ));
        }
        Ok(BinaryOutput(target))
    }
}

impl BinaryOutput {
    /// Whether `--out` was given.
    pub(crate) fn is_raw(&self) -> bool {
        self.0.is_some()
    }

    /// Writes `bytes` if `--out` was given. Otherwise prints the response, using `page` for the
    /// table format.
    pub(crate) fn deliver(
        self,
        global: &GlobalOptions,
        bytes: &[u8],
        response: &impl Serialize,
        page: impl Into<Page>,
    ) -> Result<(), CliError> {
        match self.0 {
            Some(mut target) => {
                target.write_all(bytes).and_then(|()| target.finish()).map_err(CliError::local)
            }
            None => {
                if matches!(global.format, Format::Table) && stdout_is_file() {
                    notice(
                        "warning: the output file gets a table; for the bytes alone, use `--out FILE` or `--out -`",
                    );
                }
                global.show(response, |_| page)
            }
        }
    }

    /// Outputs a secret: as raw bytes if `--out` was given, otherwise as part of the printed
    /// response. In table format, the secret is the first field, labeled `name`.
    pub(crate) fn deliver_secret(
        self,
        global: &GlobalOptions,
        (name, secret): (&str, Option<&SecretBase64>),
        response: &impl Serialize,
        rest: Vec<(&str, String)>,
    ) -> Result<(), CliError> {
        let secret =
            secret.ok_or_else(|| CliError::local(format_args!("the response has no {name}")))?;
        let secret_field = self.0.is_none().then(|| (name, secret.to_base64().to_string()));
        let page = facts(secret_field.into_iter().chain(rest));
        secret.expose(|bytes| self.deliver(global, bytes, response, page))
    }
}

/// Returns whether stdout is redirected to a regular file. A user who runs `sign FILE > FILE.sig`
/// probably wants raw bytes, and is warned that the output is a table.
fn stdout_is_file() -> bool {
    let stdout = std::io::stdout().as_fd().try_clone_to_owned().map(File::from);
    stdout.and_then(|file| file.metadata()).is_ok_and(|metadata| metadata.is_file())
}

/// Appends the key name and version to a list of output fields.
pub(crate) fn with_key_version<'a>(
    fields: impl Into<Vec<(&'a str, String)>>,
    key: &str,
    version: u32,
) -> Vec<(&'a str, String)> {
    let mut fields = fields.into();
    fields.extend([("key", key.to_owned()), ("version", version.to_string())]);
    fields
}
