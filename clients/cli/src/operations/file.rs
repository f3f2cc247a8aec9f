//! `encrypt` and `decrypt`: files and pipes of any size, in constant memory.
//!
//! The cluster creates a data key and does not store it. This program encrypts the file chunk by chunk
//! and writes the wrapped data key in front (docs/reference/file-format.md). Output to a pipe cannot be withdrawn:
//! what a failed `decrypt` has written there is authentic but incomplete.

use std::fs;
use std::io::{Read, Write};
use std::path::{Path, PathBuf};

use clap::{Args, ValueHint};
use crypto::SecretBytes;
use crypto::stream::{self, StreamHeader};
use indicatif::ProgressBar;
use model_types::limits::PLAINTEXT_MAX;
use tokio::sync::oneshot;
use wire::{Bytes64, DataKeyRequest, Decrypt as DecryptBody, Scheme, VaultText};

use crate::choice::one_of;
use crate::display::output::warn_if_compromised;
use crate::display::target::{OutputTarget, STDIO_PATH, descriptor};
use crate::signals::StopSignals;
use crate::{CliError, GlobalOptions, input::source, input::user_file};

/// The input size limit: enough for the longest API ciphertext as base64 in a UTF-16 file.
const API_INPUT_MAX: u64 = 4 * PLAINTEXT_MAX as u64;
/// An RSA ciphertext has no header, and is as long as the modulus.
const RSA_CIPHERTEXT_BYTES: [usize; 3] = [256, 384, 512];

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
    /// The name of the key; default: the key recorded in the file
    #[arg(long, short)]
    key: Option<String>,
    /// The additional authenticated data that was given to `encrypt`
    #[arg(long, default_value = "")]
    aad: String,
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
    let (mut source, bar) = source::open(&files.input)?;
    let target = files.create(0o666)?;
    if target.is_terminal() {
        return Err(CliError::local("ciphertext cannot go to a terminal: name a file with --out"));
    }
    let request = DataKeyRequest {
        bits: 256,
        aad: aad.into_bytes().into(),
        context: context.into_bytes().into(),
        ..DataKeyRequest::default()
    };
    let created = global.client()?.data_key(&key, &request).await?;
    let plaintext =
        created.plaintext.ok_or_else(|| CliError::local("the response contains no data key"))?;
    let data_key = SecretBytes::from_zeroizing(plaintext.into_zeroizing());
    let wrapped = created.ciphertext.0;
    transfer(target, bar, move |target, bar| {
        stream::encrypt(&data_key, &wrapped, &mut source, target, |result| bar.set_position(result))
            .map(drop)
            .map_err(CliError::local)
    })
    .await
}

pub(crate) async fn decrypt(decrypt: Decrypt, global: &GlobalOptions) -> Result<(), CliError> {
    let Decrypt { key, aad, context, scheme, accept_compromised, files } = decrypt;
    let (mut source, bar) = source::open(&files.input)?;
    let client = global.client()?;
    let has_key = key.is_some();
    let read = tokio::task::spawn_blocking(move || {
        read_ciphertext(&mut source, has_key).map(|read| (read, source))
    });
    let read = read.await.map_err(CliError::local)?;
    let ((ciphertext, header), mut source) =
        read.map_err(|error| source::read_error(&files.input, error))?;
    // Only the owner may read the plaintext.
    let target = files.create(0o600)?;
    let aad = aad.into_bytes().into();
    let context = context.into_bytes().into();
    let body = DecryptBody {
        ciphertext,
        aad,
        scheme,
        accept_compromised,
        context,
        ..DecryptBody::default()
    };
    let opened = match &key {
        Some(key) => client.decrypt(key, &body).await?,
        None => client.decrypt_any(&body).await.map_err(with_other_causes)?,
    };
    warn_if_compromised(opened.compromised, &opened.key);
    let plaintext = SecretBytes::from_zeroizing(opened.plaintext.into_zeroizing());
    transfer(target, bar, move |target, bar| {
        let Some(header) = header else {
            return plaintext.expose(|bytes| target.write_all(bytes)).map_err(CliError::local);
        };
        stream::decrypt(&header, &plaintext, &mut source, target, |result| bar.set_position(result))
            .map(drop)
            .map_err(CliError::local)
    })
    .await
}

/// Reads the ciphertext to send to the cluster: the wrapped data key from an encrypted file's
/// header, or else the whole input as an API ciphertext.
fn read_ciphertext(
    source: &mut impl Read,
    has_key: bool,
) -> Result<(Bytes64, Option<StreamHeader>), Box<dyn std::error::Error + Send + Sync>> {
    // Zeroize the input: it may be saved `data-key` output, which includes the plaintext key.
    let mut bytes = zeroize::Zeroizing::new(Vec::new());
    source.take(stream::MAGIC.len() as u64).read_to_end(&mut bytes)?;
    if *bytes == stream::MAGIC {
        let header = StreamHeader::read(&mut bytes.as_slice().chain(source))?;
        return Ok((Bytes64(header.wrapped_key().to_vec()), Some(header)));
    }
    source.take(API_INPUT_MAX).read_to_end(&mut bytes)?;
    let text = files::decode_text(&bytes).unwrap_or_default();
    let ciphertexts = text.split_whitespace().filter(|word| is_ciphertext(word));
    if text.contains(VaultText::PREFIX)
        && let Some(text) = files::single(ciphertexts, "ciphertexts")?
        && VaultText::parse(text).is_ok()
    {
        if !has_key {
            return Err("a ciphertext in Vault's form does not name its key: add --key".into());
        }
        return Ok((Bytes64::parse_ciphertext(text)?, None));
    }
    let ciphertext = user_file::decode_bytes(&bytes, "ciphertext")?;
    let may_be_rsa = RSA_CIPHERTEXT_BYTES.contains(&ciphertext.0.len());
    if crypto::Header::parse(&ciphertext.0).is_ok() || (may_be_rsa && has_key) {
        return Ok((ciphertext, None));
    }
    if ciphertext.0.starts_with(stream::MAGIC) {
        return Err("it is an encrypted file in base64: decode it with `base64 -di FILE`".into());
    }
    let tip = if may_be_rsa { "; an RSA ciphertext needs --key" } else { "" };
    Err(format!("{}, nor a single ciphertext of its API{tip}", stream::StreamError::NotEncrypted)
        .into())
}

/// Whether a word is a ciphertext in Vault's form, or a native one in base64.
fn is_ciphertext(word: &str) -> bool {
    VaultText::parse(word).is_ok()
        || Bytes64::parse(word).is_ok_and(|bytes| crypto::Header::parse(&bytes.0).is_ok())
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

/// Runs blocking work on a thread. Leaves no temporary file when the work fails or is interrupted.
///
/// The thread does not belong to the runtime: a read of stdin may hang forever, and the process must be
/// able to end without it.
pub(crate) async fn transfer(
    mut target: OutputTarget,
    bar: ProgressBar,
    work: impl FnOnce(&mut OutputTarget, &ProgressBar) -> Result<(), CliError> + Send + 'static,
) -> Result<(), CliError> {
    let temporary = target.temporary().map(Path::to_path_buf);
    let mut signals = StopSignals::install()?;
    let (sender, receiver) = oneshot::channel();
    #[expect(clippy::disallowed_methods, reason = "a runtime would wait for a read that hangs")]
    std::thread::spawn(move || {
        let outcome = work(&mut target, &bar);
        bar.finish_and_clear();
        let outcome = outcome.and_then(|()| target.finish().map_err(CliError::local));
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_must_have_only_one_ciphertext() {
        let header = crypto::Header { suite: crypto::Suite::XAes256Gcm, key: [1; 16], version: 1 };
        let key = SecretBytes::from_zeroizing(vec![7; 32].into());
        let encrypt = || Bytes64(crypto::encrypt(header, &key, b"", b"x").unwrap());
        let native = encrypt();
        for (file, is_accepted) in [
            ("Key Value\nciphertext vault:v1:AAAA\nkey_version 1\n".to_owned(), true),
            ("vault:v1:AAAA\nvault:v1:AAAA\n".to_owned(), true),
            ("vault:v1:AAAA\nvault:v1:BBBB\n".to_owned(), false),
            (format!("{native}\nvault:v1:AAAA\n"), false),
            (format!("ciphertext {native}\nkey k\n"), true),
            (format!("ciphertext {native}\nciphertext {}\n", encrypt()), false),
        ] {
            assert_eq!(read_ciphertext(&mut file.as_bytes(), true).is_ok(), is_accepted, "{file}");
        }
    }
}
