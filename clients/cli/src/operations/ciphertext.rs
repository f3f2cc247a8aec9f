//! The `reencrypt` and `data-key` commands, which work on base64 API ciphertexts.
//!
//! Files written by `encrypt` use a different format (docs/reference/file-format.md) and are
//! rewritten in place by a separate module.

use std::path::Path;

use clap::Args;
use client::{Client, Error};
use crypto::stream;
use serde::Serialize;
use wire::{Bytes64, Ciphertext, DataKeyRequest, Problem, Reencrypt as Item};

use crate::display::output::{facts, warn_if_compromised};
use crate::display::target::STDIO_PATH;
use crate::operations::batches::batches;
use crate::operations::reencrypt_files::{self, Reencrypt};
use crate::{CliError, GlobalOptions, input::source};

/// The maximum number of failed line numbers listed in an error.
const MAX_LISTED_LINES: usize = 10;

#[derive(Args, Debug)]
pub struct DataKey {
    /// The name of the key to encrypt the data key under
    #[arg(long, short)]
    key: String,
    /// The length of the data key: 128, 192, 256 or 512
    #[arg(long, default_value_t = 256)]
    bits: u32,
    /// Additional authenticated data; decrypting the data key needs the same text
    #[arg(long, default_value = "")]
    aad: String,
    /// The context, which a derived key requires
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    context: String,
    /// Print the encrypted data key only
    #[arg(long)]
    wrapped_only: bool,
}

pub(crate) async fn data_key(data_key: DataKey, global: &GlobalOptions) -> Result<(), CliError> {
    let DataKey { key, bits, aad, context, wrapped_only } = data_key;
    let request = DataKeyRequest {
        bits,
        aad: aad.into_bytes().into(),
        wrapped_only,
        recipient: None,
        context: context.into_bytes().into(),
    };
    let output = global.client()?.data_key(&key, &request).await?;
    global.show(&output, |output| {
        let plaintext = output.plaintext.as_ref();
        let plaintext = plaintext.map(|key| ("plaintext", key.to_base64().to_string()));
        let others = [
            ("ciphertext", output.ciphertext.to_string()),
            ("key", output.key.clone()),
            ("version", output.version.to_string()),
        ];
        facts(plaintext.into_iter().chain(others))
    })
}

/// The JSON output of `reencrypt`, in the same shape as the API's batch response.
#[derive(Serialize)]
struct ReencryptOutput {
    results: Vec<Ciphertext>,
}

pub(crate) async fn reencrypt(
    reencrypt: Reencrypt,
    global: &GlobalOptions,
) -> Result<(), CliError> {
    match (reencrypt.list(), &reencrypt.key) {
        (None, _) => reencrypt_files::run(reencrypt, global).await,
        (Some(list), Some(key)) if reencrypt.dry_run => {
            reencrypt_files::list::dry_run(&reencrypt, key, list, &read(list)?, global).await
        }
        (Some(list), Some(key)) => reencrypt_and_print(&reencrypt, key, &read(list)?, global).await,
        (Some(list), None) => {
            read(list)?;
            Err(CliError::local("base64 ciphertexts, one per line, need --key"))
        }
    }
}

/// Re-encrypts the ciphertexts and prints the results in input order. Prints nothing if any of them
/// fails.
async fn reencrypt_and_print(
    reencrypt: &Reencrypt,
    key: &str,
    lines: &[(usize, Bytes64)],
    global: &GlobalOptions,
) -> Result<(), CliError> {
    let client = global.client()?;
    let mut output = Vec::with_capacity(lines.len());
    let mut failed = Vec::new();
    let overhead = 2 * reencrypt.aad_length();
    for batch in batches(lines, |(_, ciphertext)| ciphertext.0.len() * 4 / 3 + overhead) {
        for ((line, _), result) in batch.iter().zip(reencrypt.send(&client, key, batch).await?) {
            match result {
                Ok(ciphertext) => output.push(ciphertext),
                Err(problem) => failed.push((*line, problem)),
            }
        }
    }
    if let Some(problem) = summarize_failures(failed) {
        return Err(Error::from(problem).into());
    }
    warn_if_compromised(output.iter().any(|output| output.compromised), key);
    // Output a list even for one line, so that scripts always see the same shape.
    global.show(&ReencryptOutput { results: output }, |output| {
        output
            .results
            .iter()
            .map(|output| output.ciphertext.to_string())
            .collect::<Vec<_>>()
            .join("\n")
    })
}

/// Reads one base64 ciphertext per line, and returns each with its line number.
fn read(list: &Path) -> Result<Vec<(usize, Bytes64)>, CliError> {
    let path = source::resolve_path(list);
    let bytes = files::read(path).map_err(CliError::unreadable)?;
    if bytes.starts_with(stream::MAGIC) {
        let reason = "files written by `strongroom encrypt` are rewritten in place: name the file instead \
             of piping it";
        return Err(CliError::in_file(path, reason));
    }
    let text = files::decode_text(&bytes)
        .map_err(|reason| CliError::unreadable(reason.with_path(path)))?;
    let parse = |(line, entry): (usize, &str)| {
        let tip =
            if entry.starts_with(['{', '[']) { "\ntip: JSON lines need --pointer" } else { "" };
        let line_error =
            |reason| CliError::local(format_args!("{}:{line}: {reason}{tip}", path.display()));
        Bytes64::parse_ciphertext(entry).map(|ciphertext| (line, ciphertext)).map_err(line_error)
    };
    let lines = files::entries(&text).map(parse).collect::<Result<Vec<_>, _>>()?;
    if lines.is_empty() {
        return Err(CliError::unreadable(files::FileErrorKind::Empty.with_path(path)));
    }
    Ok(lines)
}

impl Reencrypt {
    /// Returns the path of the ciphertext list to read, or `None` if the arguments ask to rewrite
    /// files in place.
    fn list(&self) -> Option<&Path> {
        match &self.paths[..] {
            _ if !self.pointers.is_empty() => None,
            [] => Some(Path::new(STDIO_PATH)),
            [path] if path.as_os_str() == STDIO_PATH || !reencrypt_files::is_rewritable(path) => {
                Some(path)
            }
            _ => None,
        }
    }

    fn aad_length(&self) -> usize {
        self.aad.len() + self.to_aad.as_ref().map_or(0, String::len)
    }

    async fn send(
        &self,
        client: &Client,
        key: &str,
        batch: &[(usize, Bytes64)],
    ) -> Result<Vec<Result<Ciphertext, Problem>>, CliError> {
        let bytes = |text: &String| Bytes64(text.clone().into_bytes());
        let item = |(_, ciphertext): &(usize, Bytes64)| Item {
            ciphertext: ciphertext.clone(),
            aad: bytes(&self.aad),
            to_key: self.to_key.clone(),
            to_aad: self.to_aad.as_ref().map(bytes),
            accept_compromised: self.accept_compromised,
            context: bytes(&self.context),
            to_context: bytes(&self.to_context),
        };
        Ok(client.reencrypt_batch(key, batch.iter().map(item).collect()).await?)
    }
}

/// Returns the error of the first failed line, extended with the numbers of the failed lines.
fn summarize_failures(failed: Vec<(usize, Problem)>) -> Option<Problem> {
    let lines: Vec<_> =
        failed.iter().take(MAX_LISTED_LINES).map(|(line, _)| line.to_string()).collect();
    let more = failed.len().saturating_sub(MAX_LISTED_LINES);
    let more = if more > 0 { format!(" and {more} more") } else { String::new() };
    let (_, first) = failed.into_iter().next()?;
    let reason = first.detail.as_ref().map_or_default(|reason| format!(": {reason}"));
    Some(
        first.detail(format!(
            "nothing is printed, because of line {}{more}{reason}",
            lines.join(", ")
        )),
    )
}

#[cfg(test)]
mod tests {
    use wire::Code;

    use super::*;

    #[test]
    fn error_lists_the_failed_lines() {
        let failed = |lines: std::ops::Range<usize>| {
            lines.map(|line| (line, Problem::new(Code::CryptographicFailure))).collect()
        };
        assert!(summarize_failures(Vec::new()).is_none());
        let one = summarize_failures(failed(7..8)).unwrap();
        assert_eq!(one.code, Code::CryptographicFailure);
        assert!(one.to_string().contains("line 7"), "{one}");
        let many = summarize_failures(failed(1..13)).unwrap().to_string();
        assert!(many.contains("9, 10 and 2 more"), "{many}");
    }
}
