//! Checks every result of a token on which a key depends, whatever the type of the token.
//!
//! A device verifies a GCM tag before it sends the plaintext, so even a successful call can return
//! wrong bytes. A failed check returns [`Fault::Mismatch`], and the caller repeats the whole call.

#[cfg(test)]
mod tests;

use crypto::{GcmCiphertext, SecretBytes};

use crate::contract::Session;
use crate::error::HsmError;
use crate::fault::Fault;
use crate::kek::canary;
use crate::kek::known_keys::KnownKeys;
use crate::keys::{GeneratedKek, KekId, WrappedKey};

/// A session whose methods return only results that passed a check.
pub(crate) struct CheckedSession<'a> {
    pub(crate) session: &'a mut dyn Session,
    pub(crate) known_keys: &'a KnownKeys,
}

impl CheckedSession<'_> {
    /// Wraps a key, and checks that the result unwraps to the same key.
    pub(crate) fn wrap(
        &mut self,
        kek: KekId,
        key: &SecretBytes,
        aad: &[u8],
    ) -> Result<GcmCiphertext, Fault> {
        let sealed = self.session.wrap(kek, key, aad);
        let sealed = sealed.map_err(|fault| self.known_keys.diagnose(self.session, kek, fault))?;
        if !self.unwrap_once(kek, &sealed, aad)?.is_some_and(|unwrapped| unwrapped.ct_eq(key)) {
            return Err(Fault::Mismatch("a key that it had just wrapped did not unwrap correctly"));
        }
        Ok(sealed)
    }

    /// Unwraps a key twice. Returns `None` if both attempts find the wrapped key corrupt.
    pub(crate) fn unwrap(&mut self, wrapped: &WrappedKey) -> Result<Option<SecretBytes>, Fault> {
        let WrappedKey { kek, sealed, aad } = wrapped;
        match (self.unwrap_once(*kek, sealed, aad)?, self.unwrap_once(*kek, sealed, aad)?) {
            (Some(first), Some(second)) if first.ct_eq(&second) => Ok(Some(first)),
            (None, None) => Ok(None),
            _ => Err(Fault::Mismatch("it unwrapped one key twice with different results")),
        }
    }

    /// Returns whether two wrapped keys are intact and hold the same key.
    pub(crate) fn are_equal(&mut self, [old, new]: &[WrappedKey; 2]) -> Result<bool, Fault> {
        let are_same = |old: Option<SecretBytes>, new: Option<SecretBytes>| {
            old.zip(new).is_some_and(|(old, new)| old.ct_eq(&new))
        };
        // One wrong result cannot make different keys equal, so only a difference is confirmed.
        let old_key = self.unwrap_once(old.kek, &old.sealed, &old.aad)?;
        if are_same(old_key, self.unwrap_once(new.kek, &new.sealed, &new.aad)?) {
            return Ok(true);
        }
        if are_same(self.unwrap(old)?, self.unwrap(new)?) {
            return Err(Fault::Mismatch("it compared two keys twice with different results"));
        }
        self.check_canary(new.kek)?;
        Ok(false)
    }

    /// Decrypts the KEK's canary, if it is known. Call this last: it detects a token that changes
    /// every result in the same way, or that uses another key as this KEK.
    pub(crate) fn check_canary(&mut self, kek: KekId) -> Result<(), Fault> {
        let Some(known) = self.known_keys.canary(kek) else { return Ok(()) };
        match canary::verify_kek(self.session, kek, Some(&known)) {
            Ok(true) => Ok(()),
            Ok(false) => Err(Fault::Device("the KEK does not decrypt its canary".to_owned())),
            Err(fault) => Err(self.known_keys.diagnose(self.session, kek, fault)),
        }
    }

    /// Wraps and unwraps a key of zeros and a key of ones, which exposes a stuck bit in a 256-bit key.
    pub(crate) fn self_test(&mut self, kek: KekId) -> Result<(), Fault> {
        let tested = self.session.random(16).and_then(|_| {
            [0x00, 0xff].into_iter().try_for_each(|byte| {
                let pattern = SecretBytes::from_zeroizing(vec![byte; 32].into());
                self.wrap(kek, &pattern, b"strongroom.self-test").map(drop)
            })
        });
        match tested {
            // A token that repeats IVs may only unwrap.
            Err(Fault::Permanent(HsmError::Refused(_))) => Ok(()),
            tested => tested,
        }
    }

    /// Replaces a failed check with the device's error if the device cannot sign either. Devices use
    /// the same error codes for a wrong ciphertext and for an outage.
    pub(crate) fn rule_out_outage(&mut self, fault: Fault) -> Fault {
        if matches!(fault, Fault::Mismatch(_) | Fault::Permanent(HsmError::BadShare(_)))
            && let Ok(name) = self.known_keys.node()
            && let Err(outage) = self.session.sign(&name, b"strongroom.self-test")
        {
            return outage;
        }
        fault
    }

    /// Generates a KEK, and checks its canary and a copy that is wrapped to this node. The copies
    /// for other recipients can be checked only by them.
    pub(crate) fn generate_kek(
        &mut self,
        kek: KekId,
        recipients: &[Vec<u8>],
    ) -> Result<GeneratedKek, Fault> {
        let name = self.known_keys.node()?;
        let own_key = self.known_keys.enrolment_key()?;
        let mut all = recipients.to_vec();
        let own = all.iter().position(|key| *key == own_key).unwrap_or_else(|| {
            all.push(own_key);
            recipients.len()
        });
        let mut generated = self.session.generate_kek(kek, &all)?;
        match self.session.check_share(&name, kek, &generated.shares[own], &generated.canary) {
            Err(Fault::Permanent(HsmError::BadShare(_))) => {
                return Err(Fault::Mismatch("a KEK that it had just generated did not unwrap"));
            }
            checked => checked?,
        }
        generated.shares.truncate(recipients.len());
        Ok(generated)
    }

    /// Imports a KEK. The wrapped KEK is reported as invalid only if the token rejects it twice.
    pub(crate) fn import_kek(
        &mut self,
        kek: KekId,
        share: &[u8],
        canary: &[u8],
    ) -> Result<(), Fault> {
        let name = self.known_keys.node()?;
        match self.session.import_kek(&name, kek, share, canary) {
            Err(Fault::Permanent(HsmError::BadShare(_))) => {
                self.session.import_kek(&name, kek, share, canary)?;
                Err(Fault::Mismatch("it rejected a KEK that it then accepted"))
            }
            imported => imported,
        }
    }

    /// Returns one result, or `None` if the wrapped key is corrupt. A single error is no wrong result,
    /// so a failed decryption is repeated.
    fn unwrap_once(
        &mut self,
        kek: KekId,
        sealed: &GcmCiphertext,
        aad: &[u8],
    ) -> Result<Option<SecretBytes>, Fault> {
        let unwrapped = match self.session.unwrap(kek, sealed, aad) {
            Err(Fault::DecryptFailed(_)) => self.session.unwrap(kek, sealed, aad),
            first => first,
        };
        match unwrapped.map_err(|fault| self.known_keys.diagnose(self.session, kek, fault)) {
            Err(Fault::Permanent(HsmError::Integrity)) => Ok(None),
            result => result.map(Some),
        }
    }
}
