//! A container for secret bytes with a deliberately small interface.

use std::fmt;
use std::sync::Arc;

use subtle::ConstantTimeEq;
use zeroize::Zeroizing;

use crate::locked_memory::{LockedBytes, LockedMemory};

/// Secret bytes that are zeroized on drop. They live on the heap or in locked memory ([`LockedMemory`]),
/// so moves leave no copies.
///
/// The type deliberately lacks `Clone`, `PartialEq`, `Serialize` and `Deref`. Only `expose` reads
/// the bytes, so a search for it finds every reader.
///
/// ```compile_fail
/// let secret = crypto::SecretBytes::random(32).unwrap();
/// let copy = secret.clone();
/// ```
pub struct SecretBytes(Memory);

enum Memory {
    Heap(Zeroizing<Vec<u8>>),
    Locked(LockedBytes),
}

impl SecretBytes {
    /// Builds a secret in place. The buffer is zeroized if `fill` fails.
    pub fn fill<E>(
        length: usize,
        fill: impl FnOnce(&mut [u8]) -> Result<(), E>,
    ) -> Result<Self, E> {
        let mut bytes = Zeroizing::new(vec![0; length]);
        fill(&mut bytes)?;
        Ok(Self(Memory::Heap(bytes)))
    }

    /// Generates a secret with the operating system's RNG.
    pub fn random(length: usize) -> Result<Self, getrandom::Error> {
        Self::fill(length, crate::random)
    }

    /// Takes ownership of a self-zeroizing buffer. The buffer must not have been reallocated while
    /// it was filled, since that leaves a copy behind.
    pub fn from_zeroizing(bytes: Zeroizing<Vec<u8>>) -> Self {
        Self(Memory::Heap(bytes))
    }

    /// Moves the secret into locked memory. Returns it unchanged as `Err` if there is no room.
    pub fn lock_in(self, pool: &Arc<LockedMemory>) -> Result<Self, Self> {
        match pool.store(self.bytes()) {
            Some(locked) => Ok(Self(Memory::Locked(locked))),
            None => Err(self),
        }
    }

    fn bytes(&self) -> &[u8] {
        match &self.0 {
            Memory::Heap(bytes) => bytes,
            Memory::Locked(locked) => locked.bytes(),
        }
    }

    pub fn len(&self) -> usize {
        self.bytes().len()
    }

    pub fn is_empty(&self) -> bool {
        self.bytes().is_empty()
    }

    /// Passes the secret bytes to a closure. This is the only accessor, so searching for `expose`
    /// finds every reader.
    pub fn expose<T>(&self, read: impl FnOnce(&[u8]) -> T) -> T {
        read(self.bytes())
    }

    /// Compares two secrets in constant time. Timing depends only on their lengths.
    #[must_use]
    pub fn ct_eq(&self, other: &Self) -> bool {
        self.bytes().ct_eq(other.bytes()).into()
    }
}

impl fmt::Debug for SecretBytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SecretBytes(..)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secret_is_redacted_and_comparable() {
        let ours = SecretBytes::random(32).unwrap();
        let theirs = SecretBytes::random(32).unwrap();
        assert_eq!(format!("{ours:?}"), "SecretBytes(..)");
        assert!(ours.ct_eq(&ours));
        assert!(!ours.ct_eq(&theirs));
        assert_eq!(ours.len(), 32);
        assert!(!ours.is_empty());
    }

    #[test]
    fn locking_preserves_the_bytes() {
        let pool = LockedMemory::new(1).unwrap();
        let secret = SecretBytes::from_zeroizing(b"key".to_vec().into());
        let locked = secret.lock_in(&pool).unwrap();
        assert_eq!((locked.len(), locked.expose(<[u8]>::to_vec)), (3, b"key".to_vec()));
        let other = SecretBytes::random(32).unwrap();
        let other = other.lock_in(&pool).expect_err("it is full");
        assert_eq!(other.len(), 32);
    }

    #[test]
    fn fill_propagates_errors() {
        assert_eq!(SecretBytes::fill(4, |_| Err::<(), _>("no")).unwrap_err(), "no");
    }
}
