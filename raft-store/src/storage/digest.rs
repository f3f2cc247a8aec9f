//! An order-independent digest of all records, which can be updated incrementally.
//!
//! It is the sum modulo 2^256 of HMAC-SHA256(key length | key | value), keyed with the lineage ID,
//! which identifies the cluster across restores. The digest detects diverged replicas and
//! accidental corruption (after a bit flip, sled has been seen to return an older state without an
//! error). It does not stop an attacker who knows the lineage ID.

use std::sync::Arc;

use aws_lc_rs::hmac;

/// The HMAC key for the digest of all replicated records. It comes from the lineage ID, which
/// identifies a cluster across restores, so that the digests of unrelated clusters differ even if
/// their records are equal.
#[derive(Clone)]
pub(crate) struct DigestKey(Arc<hmac::Key>);

#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub(crate) struct SetDigest([u64; 4]);

impl DigestKey {
    pub(crate) fn new(lineage: &[u8]) -> Self {
        Self(Arc::new(hmac::Key::new(hmac::HMAC_SHA256, lineage)))
    }

    pub(crate) fn record(&self, key: &[u8], value: &[u8]) -> SetDigest {
        let length = u32::try_from(key.len()).expect("keys are short").to_be_bytes();
        SetDigest::from_bytes(self.mac(&[&length, key, value]))
    }

    /// Computes an HMAC tag for data other than records, such as the state's metadata.
    pub(crate) fn tag(&self, bytes: &[u8]) -> [u8; 32] {
        self.mac(&[b"tag", bytes])
    }

    fn mac(&self, parts: &[&[u8]]) -> [u8; 32] {
        let mut mac = hmac::Context::with_key(&self.0);
        for part in parts {
            mac.update(part);
        }
        mac.sign().as_ref().try_into().expect("SHA-256 has 32 bytes")
    }
}

impl std::fmt::Debug for DigestKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("DigestKey")
    }
}

impl SetDigest {
    pub(crate) fn from_bytes(bytes: [u8; 32]) -> Self {
        let (limbs, _) = bytes.as_chunks::<8>();
        Self(std::array::from_fn(|at| u64::from_le_bytes(limbs[at])))
    }

    pub(crate) fn to_bytes(self) -> [u8; 32] {
        let mut bytes = [0; 32];
        for (limb, eight) in self.0.iter().zip(bytes.as_chunks_mut::<8>().0) {
            *eight = limb.to_le_bytes();
        }
        bytes
    }

    pub(crate) fn to_hex(self) -> String {
        use std::fmt::Write;
        self.to_bytes().iter().fold(String::new(), |mut hex, byte| {
            write!(hex, "{byte:02x}").expect("writing to a String cannot fail");
            hex
        })
    }

    pub(crate) fn add(&mut self, other: Self) {
        let mut carry = false;
        for (limb, other) in self.0.iter_mut().zip(other.0) {
            let (sum, first) = limb.overflowing_add(other);
            let (sum, second) = sum.overflowing_add(u64::from(carry));
            (*limb, carry) = (sum, first || second);
        }
    }

    pub(crate) fn remove(&mut self, other: Self) {
        let mut borrow = false;
        for (limb, other) in self.0.iter_mut().zip(other.0) {
            let (rest, first) = limb.overflowing_sub(other);
            let (rest, second) = rest.overflowing_sub(u64::from(borrow));
            (*limb, borrow) = (rest, first || second);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{DigestKey, SetDigest};

    #[test]
    fn order_does_not_matter_and_removing_undoes_adding() {
        let key = DigestKey::new(b"lineage");
        let records = [("a", "1"), ("b", "2"), ("ab", ""), ("", "ab")]
            .map(|(name, value)| key.record(name.as_bytes(), value.as_bytes()));
        let mut forwards = SetDigest::default();
        let mut backwards = SetDigest::default();
        for record in records {
            forwards.add(record);
        }
        for record in records.into_iter().rev() {
            backwards.add(record);
        }
        assert_eq!(forwards, backwards);
        assert_eq!(SetDigest::from_bytes(forwards.to_bytes()), forwards);

        for record in records {
            forwards.remove(record);
        }
        assert_eq!(forwards, SetDigest::default());
    }

    #[test]
    fn carries_and_borrows_go_through_all_limbs() {
        let mut digest = SetDigest([u64::MAX; 4]);
        digest.add(SetDigest([1, 0, 0, 0]));
        assert_eq!(digest, SetDigest::default());
        digest.remove(SetDigest([1, 0, 0, 0]));
        assert_eq!(digest, SetDigest([u64::MAX; 4]));
    }

    #[test]
    fn the_key_and_the_border_between_key_and_value_matter() {
        let key = DigestKey::new(b"lineage");
        assert_ne!(key.record(b"ab", b"c"), key.record(b"a", b"bc"));
        assert_ne!(key.record(b"a", b"b"), DigestKey::new(b"other").record(b"a", b"b"));
    }
}
