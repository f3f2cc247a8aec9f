//! Searches bytes for known secrets, in the encodings in which a program could leak them.

use std::path::{Path, PathBuf};
use std::{fs, io};

use base64::Engine;
use base64::engine::general_purpose::{STANDARD_NO_PAD, URL_SAFE_NO_PAD};
use memchr::memmem::Finder;

/// Finds named secrets in a buffer or in one stream.
#[derive(Clone, Debug)]
pub struct Scanner {
    secrets: Vec<(String, Vec<Finder<'static>>)>,
    longest_pattern: usize,
    /// The newest bytes of the stream, kept so that a match can span chunks.
    window: Vec<u8>,
}

impl Scanner {
    /// Each secret must be long enough not to occur by chance: 12 random bytes or more.
    pub fn new(secrets: &[(String, Vec<u8>)]) -> Self {
        let finders = |secret| -> Vec<_> {
            encodings(secret).iter().map(|pattern| Finder::new(pattern).into_owned()).collect()
        };
        let secrets: Vec<_> =
            secrets.iter().map(|(name, secret)| (name.clone(), finders(secret))).collect();
        let lengths = secrets.iter().flat_map(|(_, finders)| finders).map(|it| it.needle().len());
        Self { longest_pattern: lengths.max().unwrap_or(0), secrets, window: Vec::new() }
    }

    /// Returns the names of the secrets in `bytes`.
    pub fn find(&self, bytes: &[u8]) -> impl Iterator<Item = &str> {
        self.secrets
            .iter()
            .filter(|(_, finders)| finders.iter().any(|finder| finder.find(bytes).is_some()))
            .map(|(name, _)| name.as_str())
    }

    /// Searches the next chunk of the stream. It can report the same occurrence more than once.
    pub fn feed(&mut self, chunk: &[u8]) -> impl Iterator<Item = &str> {
        // Preallocated log files are mostly zeros. Every byte of a chunk is equal if shifting it
        // by one changes nothing, and then a short piece of it gives the same matches.
        let is_uniform = chunk.len() > self.longest_pattern && chunk.starts_with(&chunk[1..]);
        self.window.drain(..self.window.len().saturating_sub(self.longest_pattern));
        self.window.extend_from_slice(if is_uniform {
            &chunk[..self.longest_pattern]
        } else {
            chunk
        });
        self.find(&self.window)
    }
}

/// Returns the encodings of a secret to search for: raw, hex, a list of numbers as `Debug` and
/// JSON print it, and base64 at each of the three byte alignments.
pub fn encodings(secret: &[u8]) -> Vec<Vec<u8>> {
    let numbers: Vec<_> = secret.iter().map(u8::to_string).collect();
    let mut texts =
        vec![hex::encode(secret), hex::encode_upper(secret), numbers.join(", "), numbers.join(",")];
    for shift in 0..3 {
        // Encode only whole 3-byte groups, whose base64 does not depend on the surrounding bytes.
        let groups = &secret[shift..secret.len() - (secret.len() - shift) % 3];
        texts.extend([STANDARD_NO_PAD.encode(groups), URL_SAFE_NO_PAD.encode(groups)]);
    }
    texts.dedup();
    texts.into_iter().map(String::into_bytes).chain([secret.to_vec()]).collect()
}

/// Lists the regular files in a folder tree, which a running node may be changing. The tree may
/// also be a single file.
pub fn regular_files(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let entries = match fs::read_dir(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(_) if folder.is_file() => return Ok(vec![folder.to_owned()]),
        entries => entries?,
    };
    let mut files = Vec::new();
    for entry in entries.flatten() {
        match entry.file_type() {
            Ok(kind) if kind.is_dir() => files.extend(regular_files(&entry.path())?),
            Ok(kind) if kind.is_file() => files.push(entry.path()),
            Ok(_) | Err(_) => {}
        }
    }
    Ok(files)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::random::Random;

    #[test]
    fn a_secret_is_found_in_every_encoding_and_across_chunks() {
        let secret = [vec![0], Random::new(1).bytes(30), vec![0]].concat();
        let is_found = |stream: &[u8], size| {
            let mut scanner = Scanner::new(&[("key".into(), secret.clone())]);
            stream.chunks(size).any(|chunk| scanner.feed(chunk).eq(["key"]))
        };
        for padding in 299..302 {
            let raw = [vec![0; padding], secret.clone(), vec![0; 400]].concat();
            let texts = [
                hex::encode(&raw),
                hex::encode_upper(&raw),
                format!("{raw:?}"),
                serde_json::to_string(&raw).unwrap(),
                STANDARD_NO_PAD.encode(&raw),
                URL_SAFE_NO_PAD.encode(&raw),
            ];
            for size in [1, 7, 300, 330, 4096] {
                assert!(is_found(&raw, size) && !is_found(&raw[..padding + 31], size), "{size}");
                for text in &texts {
                    assert!(is_found(text.as_bytes(), size), "chunks of {size}: {text}");
                }
            }
        }
    }
}
