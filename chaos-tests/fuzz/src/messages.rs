//! Fuzz targets for ciphertext formats. The inputs in the seed corpus are encrypted with fixed
//! keys: either one whose bytes are all 7, or the RSA key in `seeds/der`.

use std::io::{Cursor, Read};
use std::sync::LazyLock;

use client::formats::DataKey;
use client::formats::envelope::{Envelope, EnvelopeCipher};
use client::formats::file::{FileHeader, FileReader};
use crypto::key::Key;
use crypto::wrapped::{self, ParsedBlob, WrapContext};
use crypto::{Header, seal};
use model_types::{Algorithm, Scheme};

use crate::keys::secret;

const PLAINTEXT: &[u8] = b"the only plaintext of the seeds.";

/// Decrypts the input as a ciphertext or an encrypted file. Any success must yield `PLAINTEXT`.
pub(crate) fn ciphertext(mut bytes: &[u8]) -> bool {
    let key = |length| secret(&vec![7; length]);
    if let Ok(header) = Header::parse(bytes) {
        let decrypted = crypto::decrypt(&key(header.suite.key_len()), b"", bytes);
        return decrypted.inspect(|it| it.expose(|it| assert_eq!(it, PLAINTEXT))).is_ok();
    }
    let Ok(header) = FileHeader::read(&mut bytes) else { return false };
    let reader = || FileReader::new(&header, &data_key(), Cursor::new(bytes));
    let mut decrypted = Vec::new();
    let is_valid = reader().read_to_end(&mut decrypted).is_ok();
    assert_eq!(decrypted, if is_valid { PLAINTEXT } else { b"" });
    assert_eq!(reader().plaintext_len().ok(), is_valid.then_some(PLAINTEXT.len() as u64));
    is_valid
}

/// Decrypts the input as an envelope. Any success must yield `PLAINTEXT`.
pub(crate) fn envelope(bytes: &[u8]) -> bool {
    let Ok(envelope) = Envelope::parse(bytes) else { return false };
    assert_eq!(envelope.rewrapped(envelope.wrapped_key()).as_deref(), Ok(bytes));
    let decrypted = EnvelopeCipher::new(&data_key()).decrypt(&envelope, b"");
    decrypted.inspect(|plaintext| assert_eq!(plaintext, PLAINTEXT)).is_ok()
}

fn data_key() -> DataKey {
    DataKey::new(vec![7; DataKey::BYTES].into()).expect("the size is right")
}

/// Parses the input as a wrapped key, in the format stored in the replicated state.
pub(crate) fn wrapped_blob(bytes: &[u8]) -> bool {
    let Ok((blob, length, _public_key)) = wrapped::split(bytes) else { return false };
    let (lineage, key, version, purpose, algorithm, flags) = Default::default();
    let context = WrapContext { lineage, key, version, purpose, algorithm, length, flags };
    let parsed = wrapped::parse(blob, &context);
    assert_eq!(wrapped::kek_of(bytes).ok(), parsed.as_ref().ok().map(|it| it.kek));
    let Ok(ParsedBlob { suite, kek, sealed }) = parsed else { return false };
    assert_eq!(wrapped::assemble(suite, kek, &sealed).as_deref(), Ok(blob));
    true
}

/// Unwraps the input as key material encrypted for import. The `der` target covers parsing the
/// unwrapped key.
pub(crate) fn import_blob(bytes: &[u8]) -> bool {
    static KEYS: LazyLock<Vec<Key>> = LazyLock::new(|| {
        let rsa = secret(include_bytes!("../seeds/der/good-rsa-2048"));
        let others =
            [Algorithm::Aes256Kwp, Algorithm::X25519, Algorithm::MlKem768, Algorithm::XWing];
        let others = others.map(|it| Key::new(it, secret(&vec![7; it.material().bytes.into()])));
        others.into_iter().chain(Key::import(Algorithm::Rsa2048, &rsa)).collect()
    });
    let [key, scheme, blob @ ..] = bytes else { return false };
    let key = usize::from(*key);
    let scheme = usize::from(*scheme);
    let (Some(key), Some(scheme)) = (KEYS.get(key), Scheme::ALL.get(scheme)) else { return false };
    let decrypted = key.unwrap(*scheme, b"", blob).or_else(|_| seal::open(key, b"", blob));
    decrypted.inspect(|it| it.expose(|it| assert_eq!(it, PLAINTEXT))).is_ok()
}
