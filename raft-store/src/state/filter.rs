//! A Bloom filter: excludes most keys that are not in a set, without a lookup.
//!
//! Filters are saved in index files, so changing the hash function needs a new index version.

use serde::{Deserialize, Serialize};

/// With five bits set per key, about 1 % of the keys that are absent pass the filter.
const BITS_PER_KEY: usize = 10;
const HASHES_PER_KEY: u64 = 5;

#[derive(Debug, Deserialize, Serialize)]
pub(super) struct BloomFilter(Vec<u64>);

impl BloomFilter {
    /// Creates a Bloom filter sized for `keys` keys.
    pub(super) fn new(keys: usize) -> Self {
        Self(vec![0; (keys * BITS_PER_KEY).div_ceil(64).max(1)])
    }

    pub(super) fn add(&mut self, key: &[u8]) {
        for bit in self.bits(key) {
            self.0[bit / 64] |= 1 << (bit % 64);
        }
    }

    pub(super) fn may_contain(&self, key: &[u8]) -> bool {
        self.bits(key).all(|bit| self.0[bit / 64] & (1 << (bit % 64)) != 0)
    }

    fn bits(&self, key: &[u8]) -> impl Iterator<Item = usize> + use<> {
        let bits = self.0.len() as u64 * 64;
        let hash = hash(key);
        // Derive all hash functions from the two halves of one hash (Kirsch and Mitzenmacher,
        // 2006).
        let (start, step) = (hash & u64::from(u32::MAX), hash >> 32 | 1);
        (0..HASHES_PER_KEY).map(move |round| {
            let bit = start.wrapping_add(round.wrapping_mul(step)) % bits;
            usize::try_from(bit).expect("the bit index fits in usize")
        })
    }
}

/// A multiplicative hash. Unlike the hashers for hash maps, it is the same in every build.
fn hash(key: &[u8]) -> u64 {
    /// 2^64 divided by the golden ratio.
    const MULTIPLIER: u64 = 0x9e37_79b9_7f4a_7c15;
    let mix = |state: u64, word: u64| {
        let product = (state ^ word).wrapping_mul(MULTIPLIER);
        product ^ (product >> 32)
    };
    let (words, rest) = key.as_chunks();
    let last = rest.iter().fold(0, |word, byte| word << 8 | u64::from(*byte));
    words.iter().map(|word| u64::from_le_bytes(*word)).chain([last, key.len() as u64]).fold(0, mix)
}

#[cfg(test)]
mod tests {
    use super::BloomFilter;

    /// A saved filter that is read with other bit positions would hide existing records.
    #[test]
    fn bit_positions_match_saved_filters() {
        let mut filter = BloomFilter::new(1);
        filter.add(b"record key");
        assert_eq!(
            (super::hash(b"record key"), filter.0[0]),
            (0x2621_283b_f4d7_9215, 0x0000_0000_0021_0842)
        );
    }

    #[test]
    fn no_false_negatives_and_few_false_positives() {
        let key = |number: u32| number.to_be_bytes();
        let mut filter = BloomFilter::new(10_000);
        (0..10_000).for_each(|number| filter.add(&key(number)));
        assert!((0..10_000).all(|number| filter.may_contain(&key(number))));
        let wrong = (10_000..20_000).filter(|number| filter.may_contain(&key(*number))).count();
        assert!(wrong < 400, "{wrong}");
        assert!(!BloomFilter::new(0).may_contain(b"anything"));
    }
}
