//! Reads the input of `sign`, `mac` and `hash`. Input that is too large for one request is hashed
//! locally.

use std::io::{self, Read};
use std::path::PathBuf;

use clap::{Args, ValueHint};
use crypto::digest::Hasher;
use indicatif::ProgressBar;
use wire::{Bytes64, HashAlgorithm, PLAINTEXT_MAX};

use crate::display::target::STDIO_PATH;
use crate::{CliError, input::source};

#[derive(Args, Debug)]
pub(crate) struct MessageInput {
    /// The file to read, `-` for stdin
    #[arg(default_value = STDIO_PATH, value_hint = ValueHint::FilePath)]
    input: PathBuf,
}

pub(crate) enum Message {
    Whole(Bytes64),
    Large(Large),
}

/// A message that is too large for one request. Only its beginning has been read.
pub(crate) struct Large {
    name: PathBuf,
    beginning: Vec<u8>,
    rest: Box<dyn Read + Send>,
    bar: ProgressBar,
}

impl MessageInput {
    pub(crate) fn read(&self) -> Result<Message, CliError> {
        let (mut rest, bar) = source::open(&self.input)?;
        let mut beginning = Vec::new();
        let read = rest.by_ref().take(PLAINTEXT_MAX as u64 + 1).read_to_end(&mut beginning);
        if read.map_err(|error| source::read_error(&self.input, error))? <= PLAINTEXT_MAX {
            return Ok(Message::Whole(beginning.into()));
        }
        Ok(Message::Large(Large { name: self.input.clone(), beginning, rest, bar }))
    }

    pub(crate) fn is_stdin(&self) -> bool {
        self.input.as_os_str() == STDIO_PATH
    }
}

impl Large {
    pub(crate) fn digest(self, algorithm: HashAlgorithm) -> Result<Bytes64, CliError> {
        let Self { name, beginning: mut buffer, mut rest, bar } = self;
        let mut hasher = Hasher::new(algorithm);
        let mut filled = buffer.len();
        let ended = loop {
            hasher.update(&buffer[..filled]);
            bar.inc(filled as u64);
            filled = match rest.read(&mut buffer) {
                Ok(0) => break Ok(()),
                Ok(filled) => filled,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => 0,
                Err(error) => break Err(source::read_error(&name, error)),
            };
        };
        bar.finish_and_clear();
        ended.map(|()| hasher.finish().into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn input_over_the_request_limit_is_hashed_locally() {
        let file = tempfile::NamedTempFile::new().unwrap();
        for length in [0, PLAINTEXT_MAX, PLAINTEXT_MAX + 1, 5 * PLAINTEXT_MAX + 7] {
            let bytes: Vec<u8> = (0..=250).cycle().take(length).collect();
            std::fs::write(&file, &bytes).unwrap();
            match (MessageInput { input: file.path().into() }).read().unwrap() {
                Message::Whole(whole) => assert!(length <= PLAINTEXT_MAX && whole.0 == bytes),
                Message::Large(large) => {
                    assert!(length > PLAINTEXT_MAX);
                    assert_eq!(
                        large.digest(HashAlgorithm::Sha256).unwrap().0,
                        crypto::sha256(&bytes)
                    );
                }
            }
        }
    }
}
