//! Makes a test token return wrong results.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crypto::SecretBytes;
use zeroize::Zeroizing;

use crate::fault::Fault;
use crate::kek::canary;
use crate::keys::KekId;
use crate::lock::lock;

/// Which results of a token are wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Corruption {
    /// One result, after this many correct ones. Canaries do not count, because the health check
    /// decrypts them at arbitrary times.
    OnceAfter(usize),
    EveryWrap,
    /// Every unwrapped key and canary.
    EveryUnwrap,
    /// Every key that is unwrapped under this KEK, but no canary. The token cannot detect this.
    EveryKeyUnder(KekId),
    /// Every key under this KEK is reported as corrupt, but no canary.
    RejectKeysUnder(KekId),
    /// The last bit of every unwrapped key is set, but that of no canary.
    StuckBit,
    /// Every unwrapped key is correct, but takes this long.
    Delay(Duration),
    /// Every import of a KEK is correct, but takes this long.
    ImportDelay(Duration),
    /// In this many new KEKs, the copy for the recipient at this position.
    Share {
        position: usize,
        keks: usize,
    },
}

/// Controls the wrong results of one test token.
#[derive(Clone, Debug, Default)]
pub struct WrongResults(Arc<Mutex<Option<Corruption>>>);

/// Returns the control for the token at this path, which need not be open yet.
pub fn wrong_results(token: &Path) -> WrongResults {
    static TOKENS: Mutex<BTreeMap<PathBuf, WrongResults>> = Mutex::new(BTreeMap::new());
    lock(&TOKENS).entry(token.to_owned()).or_default().clone()
}

impl WrongResults {
    pub fn set(&self, corruption: Corruption) {
        *lock(&self.0) = Some(corruption);
    }

    /// Makes all results correct again. Returns the corruption that was still to come, if any.
    pub fn clear(&self) -> Option<Corruption> {
        lock(&self.0).take()
    }

    /// Counts a result, and returns whether it is the single wrong one.
    pub(super) fn is_due(&self) -> bool {
        let mut corruption = lock(&self.0);
        let Some(Corruption::OnceAfter(correct)) = *corruption else { return false };
        *corruption = correct.checked_sub(1).map(Corruption::OnceAfter);
        correct == 0
    }

    pub(super) fn corrupt_once(&self, result: &mut [u8]) {
        flip_if(self.is_due(), result);
    }

    pub(super) fn corrupt_share(&self, at: usize, share: &mut [u8]) {
        self.corrupt_once(share);
        if let Some(Corruption::Share { position, keks: keks @ 1.. }) = &mut *lock(&self.0)
            && *position == at
        {
            *keks -= 1;
            flip_if(true, share);
        }
    }

    pub(super) fn delay_import(&self) {
        let corruption = *lock(&self.0);
        if let Some(Corruption::ImportDelay(delay)) = corruption {
            std::thread::sleep(delay);
        }
    }

    pub(super) fn corrupt_wrapped(&self, ciphertext: &mut [u8]) {
        flip_if(self.is(Corruption::EveryWrap) || self.is_due(), ciphertext);
    }

    pub(super) fn corrupt_unwrapped(
        &self,
        kek: KekId,
        aad: &[u8],
        key: &SecretBytes,
    ) -> Result<SecretBytes, Fault> {
        let is_key = aad != canary::aad(kek);
        if is_key && self.is(Corruption::RejectKeysUnder(kek)) {
            return Err(Fault::DecryptFailed("CKR_ENCRYPTED_DATA_INVALID".to_owned()));
        }
        let is_wrong = self.is(Corruption::EveryUnwrap)
            || is_key && (self.is(Corruption::EveryKeyUnder(kek)) || self.is_due());
        let mut bytes = Zeroizing::new(key.expose(<[u8]>::to_vec));
        let is_bit_clear = bytes.last().is_some_and(|last| last & 1 == 0);
        flip_if(is_wrong || is_key && is_bit_clear && self.is(Corruption::StuckBit), &mut bytes);
        let corruption = *lock(&self.0);
        if let Some(Corruption::Delay(delay)) = corruption.filter(|_| is_key) {
            std::thread::sleep(delay);
        }
        Ok(SecretBytes::from_zeroizing(bytes))
    }

    fn is(&self, corruption: Corruption) -> bool {
        *lock(&self.0) == Some(corruption)
    }
}

fn flip_if(is_wrong: bool, bytes: &mut [u8]) {
    if let Some(last) = bytes.last_mut() {
        *last ^= u8::from(is_wrong);
    }
}
