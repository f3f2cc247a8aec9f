//! RSA keys that the processes of one test run share, because they are slow to generate.
//!
//! `CHAOS_TEMPLATES` names the folder of the keys. Without it, every key is generated.

use std::fs;
use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};

use crypto::SecretBytes;
use crypto::kek_wrap::PrivateKey;

static KEYS_USED: AtomicUsize = AtomicUsize::new(0);

/// Returns a key that no other token of this process has.
pub(super) fn next_key() -> PrivateKey {
    let generate = || PrivateKey::generate().expect("the system has randomness");
    let Some(folder) = std::env::var_os("CHAOS_TEMPLATES").map(PathBuf::from) else {
        return generate();
    };
    let number = KEYS_USED.fetch_add(1, Ordering::Relaxed);
    let path = folder.join(format!("enrolment-key-{number}.der"));
    if let Ok(bytes) = fs::read(&path) {
        let pkcs8 = SecretBytes::from_zeroizing(bytes.into());
        return PrivateKey::from_pkcs8(pkcs8).expect("another test saved a valid key");
    }
    let key = generate();
    // Other tests must not read a partial file. If two save a key at once, either key will do.
    let partial = path.with_extension(std::process::id().to_string());
    fs::create_dir_all(&folder)
        .and_then(|()| key.pkcs8().expose(|bytes| fs::write(&partial, bytes)))
        .and_then(|()| fs::rename(&partial, &path))
        .expect("the folder is writable");
    key
}
