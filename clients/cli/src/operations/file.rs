//! `encrypt` and `decrypt`: files and pipes of any size, in constant memory.
//!
//! The cluster creates a data key and does not store it. This program encrypts the file chunk by chunk
//! and writes the wrapped data key in front (docs/reference/file-format.md). Output to a pipe cannot be withdrawn:
//! what a failed `decrypt` has written there is authentic but incomplete.

use std::ffi::OsString;
use std::fs;
use std::io::{self, BufRead, BufReader, Write};
use std::path::{Path, PathBuf};

use clap::{Args, ValueHint};
use client::formats::DataKey;
use client::formats::envelope::{Envelope, EnvelopeCipher};
use client::formats::file::{CHUNK_BYTES, FileReader};
use indicatif::ProgressBar;
use tokio::sync::oneshot;
use wire::{Decrypt as DecryptBody, Scheme};
use zeroize::Zeroizing;

use super::decrypt_input::DecryptInput;
use crate::choice::one_of;
use crate::display::output::warn_if_compromised;
use crate::display::target::{OutputTarget, STDIO_PATH, descriptor};
use crate::signals::StopSignals;
use crate::{CliError, GlobalOptions, input::source};

#[derive(Args, Debug)]
pub struct Encrypt {
    /// The name of the key to encrypt under
    #[arg(long, short)]
    key: String,
    /// Additional authenticated data; `decrypt` needs the same text
    #[arg(long, default_value = "")]
    aad: String,
    /// The context, which a derived key requires
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    context: String,
    #[command(flatten)]
    files: FileOptions,
}

#[derive(Args, Debug)]
pub struct Decrypt {
    /// The name of the key; default: the key recorded in the input
    #[arg(long, short)]
    key: Option<String>,
    /// The additional authenticated data that was given to `encrypt`
    #[arg(long, default_value = "")]
    aad: String,
    /// The `local_aad` of an envelope, which is not sent to the cluster
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    local_aad: OsString,
    /// The context, which a derived key requires
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    context: String,
    /// The padding of an RSA ciphertext; default: rsa-oaep-sha256
    #[arg(long, value_parser = one_of!(Scheme), requires = "key", hide_possible_values = true)]
    scheme: Option<Scheme>,
    /// Decrypt even if the key or the version is compromised
    #[arg(long)]
    accept_compromised: bool,
    #[command(flatten)]
    files: FileOptions,
}

#[derive(Args, Debug)]
struct FileOptions {
    /// The file to read, `-` for stdin
    #[arg(default_value = STDIO_PATH, value_hint = ValueHint::FilePath)]
    input: PathBuf,
    /// The file to write, or a pipe or device; `-` for stdout
    #[arg(long, default_value = STDIO_PATH, value_hint = ValueHint::FilePath)]
    out: PathBuf,
    /// Replace an existing file
    #[arg(long, short)]
    force: bool,
}

pub(crate) async fn encrypt(encrypt: Encrypt, global: &GlobalOptions) -> Result<(), CliError> {
    let Encrypt { key, aad, context, files } = encrypt;
    let (source, bar) = source::open(&files.input)?;
    let target = files.create(0o666)?;
    if target.is_terminal() {
        return Err(CliError::local("ciphertext cannot go to a terminal: name a file with --out"));
    }
    let temporary = target.temporary().map(Path::to_path_buf);
    let options = client::FileOptions {
        aad: aad.as_bytes(),
        context: context.as_bytes(),
        ..client::FileOptions::default()
    };
    let mut writer = global.client()?.envelopes(None)?.writer(&key, target, &options).await?;
    transfer(temporary, bar, move |bar| {
        let mut source = BufReader::with_capacity(CHUNK_BYTES, source);
        let copied = copy(&mut source, &mut writer, |bytes| bar.inc(bytes));
        copied.and_then(|()| writer.finish()?.finish()).map_err(CliError::local)
    })
    .await
}

pub(crate) async fn decrypt(decrypt: Decrypt, global: &GlobalOptions) -> Result<(), CliError> {
    let Decrypt { key, aad, local_aad, context, scheme, accept_compromised, files } = decrypt;
    let (mut source, bar) = source::open(&files.input)?;
    let client = global.client()?;
    let read_error = |error| source::read_error(&files.input, error);
    let input = DecryptInput::read(&mut source, key.is_some()).map_err(read_error)?;
    if !local_aad.is_empty() && !matches!(input, DecryptInput::Envelope(_)) {
        return Err(CliError::local("--local-aad is only for envelopes, and the input is not one"));
    }
    let body = DecryptBody {
        ciphertext: input.ciphertext().map_err(|error| read_error(error.into()))?,
        aad: aad.into_bytes().into(),
        scheme,
        accept_compromised,
        context: context.into_bytes().into(),
        ..DecryptBody::default()
    };
    // Only the owner may read the plaintext.
    let mut target = files.create(0o600)?;
    let opened = match &key {
        Some(key) => client.decrypt(key, &body).await?,
        None => client.decrypt_any(&body).await.map_err(with_other_causes)?,
    };
    warn_if_compromised(opened.compromised, &opened.key);
    let plaintext = opened.plaintext.into_zeroizing();
    let temporary = target.temporary().map(Path::to_path_buf);
    let write_plaintext = move |bar: &ProgressBar| {
        match input {
            DecryptInput::File(header) => {
                let mut reader = FileReader::new(&header, &DataKey::new(plaintext)?, source);
                copy(&mut reader, &mut target, |bytes| bar.inc(bytes))?;
            }
            DecryptInput::Envelope(bytes) => {
                let cipher = EnvelopeCipher::new(&DataKey::new(plaintext)?);
                let message =
                    cipher.decrypt(&Envelope::parse(&bytes)?, local_aad.as_encoded_bytes())?;
                target.write_all(&Zeroizing::new(message))?;
            }
            DecryptInput::Ciphertext(_) => target.write_all(&plaintext)?,
        }
        target.finish()
    };
    transfer(temporary, bar, |bar| write_plaintext(bar).map_err(CliError::local)).await
}

/// Copies straight from the source's buffer, and reports the size of each piece. `io::copy` would
/// move a chunk in pieces of 8 KiB.
pub(super) fn copy(
    source: &mut dyn BufRead,
    target: &mut dyn Write,
    mut progress: impl FnMut(u64),
) -> io::Result<()> {
    loop {
        let piece = match source.fill_buf() {
            Ok([]) => return Ok(()),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            piece => piece?,
        };
        target.write_all(piece)?;
        let count = piece.len();
        source.consume(count);
        progress(count as u64);
    }
}

/// Extends a decryption error to say that the key may be in another namespace, or forbidden to the
/// caller. If the request names no key, the cluster reports both cases as an invalid ciphertext.
fn with_other_causes(mut error: client::Error) -> client::Error {
    if let client::Error::Problem(problem) = &mut error
        && problem.code == wire::Code::CryptographicFailure
        && let Some(detail) = &mut problem.detail
    {
        detail.push_str(
            "; or the key is in another namespace, or you may not use it: pass --key to find out",
        );
    }
    error
}

/// Runs blocking work on a thread, and deletes the output's `temporary` file after an interruption.
///
/// The thread does not belong to the runtime: a read of stdin may hang forever, and the process must be
/// able to end without it.
pub(crate) async fn transfer(
    temporary: Option<PathBuf>,
    bar: ProgressBar,
    work: impl FnOnce(&ProgressBar) -> Result<(), CliError> + Send + 'static,
) -> Result<(), CliError> {
    let mut signals = StopSignals::install()?;
    let (sender, receiver) = oneshot::channel();
    #[expect(clippy::disallowed_methods, reason = "a runtime would wait for a read that hangs")]
    std::thread::spawn(move || {
        let outcome = work(&bar);
        bar.finish_and_clear();
        // Ignore a send error: the receiver is dropped after SIGINT or SIGTERM.
        let _ = sender.send(outcome);
    });
    tokio::select! {
        outcome = receiver => return outcome.map_err(CliError::local)?,
        () = signals.recv() => {}
    }
    if let Some(path) = temporary {
        let _ = fs::remove_file(path);
    }
    Err(CliError::local("interrupted"))
}

impl FileOptions {
    fn create(&self, mode: u32) -> Result<OutputTarget, CliError> {
        let target = OutputTarget::open(&self.out, mode, self.force)?;
        let source = if self.input.as_os_str() == STDIO_PATH {
            descriptor::duplicate(descriptor::STDIN).and_then(|stdin| stdin.metadata())
        } else {
            fs::metadata(&self.input)
        };
        if source.is_ok_and(|source| target.overwrites_input(&source)) {
            let out = self.out.display();
            return Err(CliError::local(format_args!(
                "{out} is also the input, and cannot be replaced safely: specify another --out"
            )));
        }
        Ok(target)
    }
}
