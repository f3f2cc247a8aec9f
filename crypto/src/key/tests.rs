//! Helpers shared by the key tests.

mod forms;
mod known;
mod openssl;
mod operations;
mod vectors;

use std::io::Write;
use std::process::{Command, Stdio};
use std::sync::OnceLock;

use model_types::Algorithm;
use proptest::prelude::*;
use proptest::sample::Index;

pub(crate) use self::openssl::{TempFile, known_to_openssl};
use super::Key;
use crate::SecretBytes;

/// Returns a cached test key for the algorithm, because RSA key generation is slow.
pub(crate) fn key(algorithm: Algorithm) -> &'static Key {
    static KEYS: [OnceLock<Key>; Algorithm::ALL.len()] = [const { OnceLock::new() }; _];
    KEYS[algorithm as usize].get_or_init(|| Key::generate(algorithm).unwrap())
}

pub(crate) fn keys() -> impl Iterator<Item = (Algorithm, &'static Key)> {
    Algorithm::ALL.iter().map(|algorithm| (*algorithm, key(*algorithm)))
}

pub(crate) fn bytes(bytes: &[u8]) -> SecretBytes {
    super::secret(bytes)
}

pub(crate) fn plain(secret: &SecretBytes) -> Vec<u8> {
    secret.expose(<[u8]>::to_vec)
}

pub(crate) fn unhex(text: &str) -> Vec<u8> {
    hex::decode(text).unwrap()
}

/// Runs `openssl` with space-separated arguments, asserts success and returns its output.
pub(crate) fn openssl(args: &str, input: &[u8]) -> Vec<u8> {
    let mut child = Command::new("openssl")
        .args(args.split_whitespace())
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the command openssl is installed");
    child.stdin.take().unwrap().write_all(input).unwrap();
    let output = child.wait_with_output().unwrap();
    assert!(output.status.success(), "openssl {args}: {}", String::from_utf8_lossy(&output.stderr));
    output.stdout
}

/// Random mutations of a valid input, which reach deeper into a parser than random bytes do.
#[derive(Clone, Debug)]
pub(crate) struct Mutation {
    bytes: Vec<(Index, u8)>,
    cut: Option<Index>,
}

impl Mutation {
    pub(crate) fn any() -> impl Strategy<Value = Self> {
        let bytes = proptest::collection::vec(any::<(Index, u8)>(), 0..4);
        let cut = proptest::option::weighted(0.2, any::<Index>());
        (bytes, cut).prop_map(|(bytes, cut)| Self { bytes, cut })
    }

    pub(crate) fn apply(&self, whole: &[u8]) -> Vec<u8> {
        let mut damaged = whole.to_vec();
        for (at, byte) in &self.bytes {
            // Aim half of the mutations at the first 40 bytes, where the headers are.
            let within = if byte % 2 == 0 { whole.len().min(40) } else { whole.len() };
            damaged[at.index(within)] ^= byte;
        }
        damaged.truncate(self.cut.map_or(whole.len(), |cut| cut.index(whole.len())));
        damaged
    }
}
