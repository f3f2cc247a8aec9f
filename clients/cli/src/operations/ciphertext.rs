//! The `reencrypt` and `data-key` commands, which work on base64 API ciphertexts.
//!
//! Files written by `encrypt` use a different format (docs/reference/file-format.md) and are
//! rewritten in place by a separate module.

use std::path::Path;

use clap::Args;
use client::{Error, RewrapMemo, batches};
use futures_util::{StreamExt, stream};
use serde::Serialize;
use wire::{Bytes64, Ciphertext, DataKeyRequest, Problem, Reencrypt as Item};

use super::ciphertext_list::read;
use crate::display::output::{facts, warn_if_compromised, write};
use crate::display::progress::count_progress;
use crate::display::target::STDIO_PATH;
use crate::operations::reencrypt_files::{self, Reencrypt};
use crate::{CliError, Format, GlobalOptions};

/// How many batches are in flight, so that the cluster works while this program parses.
const CONCURRENT_BATCHES: usize = 3;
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
    let memo = RewrapMemo::default();
    let bar = count_progress("re-encrypting", lines.len());
    let overhead = 2 * reencrypt.aad_and_context_bytes();
    let send = async |batch: &[(usize, Bytes64)]| {
        let items = || batch.iter().map(|(_, ciphertext)| reencrypt.item(ciphertext));
        let mut results = client.reencrypt_batch(key, items().collect()).await?;
        for (item, result) in items().zip(&mut results) {
            if let Ok(new) = result {
                new.ciphertext = memo.first_result(&item, new);
            }
        }
        bar.inc(batch.len() as u64);
        Ok::<_, Error>(results)
    };
    let batches = batches(lines, |(_, ciphertext)| ciphertext.0.len() * 4 / 3 + overhead);
    let mut responses = stream::iter(batches).map(&send).buffered(CONCURRENT_BATCHES);
    let mut numbers = lines.iter().map(|(line, _)| *line);
    let mut results = Vec::with_capacity(lines.len());
    let mut failed = Vec::new();
    while let Some(response) = responses.next().await {
        for (result, line) in response?.into_iter().zip(&mut numbers) {
            match result {
                Ok(ciphertext) => results.push(ciphertext),
                Err(problem) => failed.push((line, problem)),
            }
        }
    }
    bar.finish_and_clear();
    if let Some(problem) = summarize_failures(failed) {
        return Err(Error::from(problem).into());
    }
    warn_if_compromised(results.iter().any(|result| result.compromised), key);
    match global.format {
        // Output a list even for one line, so that scripts always see the same shape.
        Format::Json | Format::Yaml => global.show(&ReencryptOutput { results }, |_| String::new()),
        // In pieces, because the list can be long.
        Format::Table | Format::Wide | Format::Name => {
            results.chunks(wire::BATCH_MAX).try_for_each(|piece| {
                let line = |result: &Ciphertext| result.ciphertext.to_string() + "\n";
                write(piece.iter().map(line).collect::<String>().as_bytes())
            })
        }
    }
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

    fn aad_and_context_bytes(&self) -> usize {
        let to_aad = self.to_aad.as_ref().map_or(0, String::len);
        self.aad.len() + to_aad + self.context.len() + self.to_context.len()
    }

    fn item(&self, ciphertext: &Bytes64) -> Item {
        let bytes = |text: &String| Bytes64(text.clone().into_bytes());
        Item {
            ciphertext: ciphertext.clone(),
            aad: bytes(&self.aad),
            to_key: self.to_key.clone(),
            to_aad: self.to_aad.as_ref().map(bytes),
            accept_compromised: self.accept_compromised,
            context: bytes(&self.context),
            to_context: bytes(&self.to_context),
        }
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
