//! Recognizes the input of `decrypt`: an encrypted file, an envelope or a ciphertext of the API.

use std::io::Read;

use client::formats::envelope::{self, Envelope};
use client::formats::file::{FileHeader, MAGIC};
use client::formats::{DataKey, FormatError};
use model_types::limits::PLAINTEXT_MAX;
use wire::{Bytes64, VaultText};
use zeroize::Zeroizing;

use crate::input::user_file;

/// Enough for the longest API ciphertext as base64 in a UTF-16 file. Only envelopes are longer.
const API_INPUT_MAX: u64 = 4 * PLAINTEXT_MAX as u64;
/// The same for the longest envelope.
const ENVELOPE_INPUT_MAX: u64 = 3 * envelope::PLAINTEXT_MAX as u64;
/// Enough base64 characters for the wrapped data key at the start of an envelope.
const WRAPPED_KEY_CHARACTERS: usize = 160;
/// The first two bytes of a text are a larger number than this.
const WRAPPED_KEY_MAX: usize = 512;
/// No key has this many versions, so a header with a larger number is the start of something else.
const VERSION_MAX: u32 = 1 << 28;
/// An RSA ciphertext has no header, and is as long as the modulus.
const RSA_CIPHERTEXT_BYTES: [usize; 3] = [256, 384, 512];

type InputError = Box<dyn std::error::Error + Send + Sync>;

pub(super) enum DecryptInput {
    /// The chunks are still in the source.
    File(FileHeader),
    Envelope(Vec<u8>),
    Ciphertext(Bytes64),
}

impl DecryptInput {
    /// Reads a file's header, or else the whole input. `has_key` says whether `--key` was given.
    pub(super) fn read(source: &mut dyn Read, has_key: bool) -> Result<Self, InputError> {
        // Zeroize the input: it may be saved `data-key` output, which includes the plaintext key.
        let mut bytes = Zeroizing::new(Vec::new());
        source.take(MAGIC.len() as u64).read_to_end(&mut bytes)?;
        if *bytes == MAGIC {
            return Ok(Self::File(FileHeader::read(&mut bytes.as_slice().chain(source))?));
        }
        source.take(API_INPUT_MAX).read_to_end(&mut bytes)?;
        if begins_like_envelope(&bytes) {
            source.take(ENVELOPE_INPUT_MAX).read_to_end(&mut bytes)?;
            return Ok(Self::Envelope(std::mem::take(&mut bytes)));
        }
        let text = files::decode_text(&bytes).unwrap_or_default();
        let letters = text.chars().filter(|letter| !letter.is_whitespace());
        let beginning: Zeroizing<String> =
            letters.take(WRAPPED_KEY_CHARACTERS).collect::<String>().into();
        if Bytes64::parse(&beginning).is_ok_and(|beginning| begins_like_envelope(&beginning.0)) {
            source.take(ENVELOPE_INPUT_MAX).read_to_end(&mut bytes)?;
        }
        let ciphertexts = text.split_whitespace().filter(|word| is_ciphertext(word));
        if text.contains(VaultText::PREFIX)
            && let Some(text) = files::single(ciphertexts, "ciphertexts")?
            && VaultText::parse(text).is_ok()
        {
            if !has_key {
                return Err("a ciphertext in Vault's form does not name its key: add --key".into());
            }
            return Ok(Self::Ciphertext(Bytes64::parse_ciphertext(text)?));
        }
        let ciphertext = user_file::decode_bytes(&bytes, "ciphertext")?;
        if begins_like_envelope(&ciphertext.0) {
            return Ok(Self::Envelope(ciphertext.0));
        }
        let may_be_rsa = RSA_CIPHERTEXT_BYTES.contains(&ciphertext.0.len());
        let header = crypto::Header::parse(&ciphertext.0);
        if header.is_ok_and(|header| header.version < VERSION_MAX) || (may_be_rsa && has_key) {
            return Ok(Self::Ciphertext(ciphertext));
        }
        // The cluster decides whether a data key that this program cannot parse is valid.
        let is_short_envelope = bytes.len() as u64 <= API_INPUT_MAX
            && Envelope::parse(&ciphertext.0)
                .is_ok_and(|envelope| envelope.wrapped_key().len() < WRAPPED_KEY_MAX);
        if is_short_envelope && !may_be_rsa {
            return Ok(Self::Envelope(ciphertext.0));
        }
        if ciphertext.0.starts_with(MAGIC) {
            return Err(
                "it is an encrypted file in base64: decode it with `base64 -di FILE`".into()
            );
        }
        let tip = if may_be_rsa { "; an RSA ciphertext needs --key" } else { "" };
        let not_a_file = FormatError::NotAFile;
        Err(format!("{not_a_file}, nor an envelope or a single ciphertext of its API{tip}").into())
    }

    /// Returns what the cluster must decrypt.
    pub(super) fn ciphertext(&self) -> Result<Bytes64, FormatError> {
        Ok(match self {
            Self::File(header) => header.wrapped_key().to_vec().into(),
            Self::Envelope(bytes) => Envelope::parse(bytes)?.wrapped_key().to_vec().into(),
            Self::Ciphertext(ciphertext) => ciphertext.clone(),
        })
    }
}

/// Returns whether the bytes begin with a length and a wrapped 256-bit key of exactly that length.
/// Envelopes have no magic bytes, but fewer than one in a billion RSA ciphertexts pass this test.
pub(super) fn begins_like_envelope(bytes: &[u8]) -> bool {
    let wrapped_key = bytes
        .split_first_chunk()
        .and_then(|(length, rest)| rest.get(..u16::from_be_bytes(*length).into()));
    wrapped_key.is_some_and(|wrapped_key| {
        crypto::Header::parse(wrapped_key)
            .is_ok_and(|header| wrapped_key.len() == header.suite.overhead() + DataKey::BYTES)
    })
}

/// Whether a word is a ciphertext in Vault's form, or a native one in base64.
fn is_ciphertext(word: &str) -> bool {
    VaultText::parse(word).is_ok()
        || Bytes64::parse(word).is_ok_and(|bytes| crypto::Header::parse(&bytes.0).is_ok())
}

#[cfg(test)]
mod tests {
    use client::formats::envelope::EnvelopeCipher;
    use crypto::{Header, SecretBytes, Suite};

    use super::*;

    fn encrypt(suite: Suite, plaintext: &[u8]) -> Bytes64 {
        let key = SecretBytes::from_zeroizing(vec![7; suite.key_len()].into());
        let header = Header { suite, key: [1; 16], version: 1 };
        Bytes64(crypto::encrypt(header, &key, b"", plaintext).unwrap())
    }

    #[test]
    fn a_file_must_have_only_one_ciphertext() {
        let native = encrypt(Suite::XAes256Gcm, b"x");
        let other = encrypt(Suite::XAes256Gcm, b"x");
        for (file, is_accepted) in [
            ("Key Value\nciphertext vault:v1:AAAA\nkey_version 1\n".to_owned(), true),
            ("vault:v1:AAAA\nvault:v1:AAAA\n".to_owned(), true),
            ("vault:v1:AAAA\nvault:v1:BBBB\n".to_owned(), false),
            (format!("{native}\nvault:v1:AAAA\n"), false),
            (format!("ciphertext {native}\nkey k\n"), true),
            (format!("ciphertext {native}\nciphertext {other}\n"), false),
        ] {
            let input = DecryptInput::read(&mut file.as_bytes(), true);
            assert_eq!(input.is_ok(), is_accepted, "{file}");
        }
    }

    #[test]
    fn every_valid_test_vector_is_recognized() {
        let vectors = include_str!("../../../../docs/reference/envelope-vectors.json");
        let vectors: serde_json::Value = serde_json::from_str(vectors).unwrap();
        let all = vectors["envelopes"].as_array().unwrap();
        for vector in all.iter().filter(|vector| vector["plaintext"].is_string()) {
            let bytes = hex::decode(vector["envelope"].as_str().unwrap()).unwrap();
            let input = DecryptInput::read(&mut &bytes[..], false).unwrap();
            assert!(matches!(input, DecryptInput::Envelope(_)), "{}", vector["name"]);
        }
    }

    #[test]
    fn an_envelope_is_read_whole_as_bytes_or_base64() {
        let cipher = EnvelopeCipher::new(&DataKey::new(vec![9; 32].into()).unwrap());
        let suites = (0..=u8::MAX).filter_map(Suite::from_number);
        // One size gives an envelope as long as an RSA ciphertext, and one exceeds the API's limit.
        let sizes = suites
            .map(|suite| (suite, 0))
            .chain([132, 200_000].map(|size| (Suite::XAes256Gcm, size)));
        for (suite, size) in sizes {
            let wrapped = encrypt(suite, &[9; 32]);
            let envelope = cipher.encrypt(&wrapped.0, &vec![5; size], b"").unwrap();
            let base64 = format!("{}\r\n", Bytes64(envelope.clone()));
            let mut files = vec![envelope.clone(), base64.clone().into_bytes()];
            if size == 132 {
                assert_eq!(envelope.len(), 256);
                let marked = format!("\u{feff}{base64}");
                files.push(marked.encode_utf16().flat_map(u16::to_le_bytes).collect());
                files.push(base64.as_bytes().chunks(76).collect::<Vec<_>>().join(&b'\n'));
            }
            for file in files {
                let input = DecryptInput::read(&mut &file[..], true).unwrap();
                assert!(matches!(&input, DecryptInput::Envelope(read) if *read == envelope));
                assert_eq!(input.ciphertext().unwrap(), wrapped);
            }
        }
    }
}
