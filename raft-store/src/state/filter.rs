//! A Bloom filter: excludes most keys that are not in a set, without a lookup.
//!
//! Filters are saved in index files, so changing the hash function needs a new index version.

use serde::{Deserialize, Serialize};

/// With five bits set per key, about 0.5 % of the keys that are absent pass the filter.
const BITS_PER_KEY: usize = 16;
const HASHES_PER_KEY: u64 = 5;

/// All bits of a key are in one word, so that checking a sorted run costs at most one cache miss.
#[derive(Debug, Deserialize, Serialize)]
pub(super) struct BloomFilter(Vec<u64>);

impl BloomFilter {
    /// Creates a Bloom filter sized for `keys` keys.
    pub(super) fn new(keys: usize) -> Self {
        Self(vec![0; (keys * BITS_PER_KEY).div_ceil(64).max(1)])
    }

    pub(super) fn add(&mut self, key: &[u8]) {
        let hash = KeyHash::of(key);
        let word = self.word(hash);
        self.0[word] |= hash.bits;
    }

    pub(super) fn may_contain(&self, hash: KeyHash) -> bool {
        self.0[self.word(hash)] & hash.bits == hash.bits
    }

    fn word(&self, hash: KeyHash) -> usize {
        ((hash.fraction * self.0.len() as u64) >> 32) as usize
    }
}

/// Where a key is in a filter of any size.
#[derive(Clone, Copy)]
pub(super) struct KeyHash {
    /// The position of the key's word, in units of 2^-32 of the filter's length.
    fraction: u64,
    bits: u64,
}

impl KeyHash {
    pub(super) fn of(key: &[u8]) -> Self {
        let hash = hash(key);
        let bits =
            (0..HASHES_PER_KEY).fold(0, |bits, round| bits | 1 << (hash >> (6 * round) & 63));
        Self { fraction: hash >> 32, bits }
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
    use super::{BloomFilter, KeyHash};

    /// A saved filter that is read with other bit positions would hide existing records.
    #[test]
    fn bit_positions_match_saved_filters() {
        let mut filter = BloomFilter::new(4_000);
        filter.add(b"record key");
        assert_eq!(filter.0[148], 0x0230_0000_0020_0100);
    }

    #[test]
    fn no_false_negatives_and_few_false_positives() {
        let key = |number: u32| number.to_be_bytes();
        let mut filter = BloomFilter::new(10_000);
        (0..10_000).for_each(|number| filter.add(&key(number)));
        assert!((0..10_000).all(|number| filter.may_contain(KeyHash::of(&key(number)))));
        let wrong = (10_000..20_000)
            .filter(|number| filter.may_contain(KeyHash::of(&key(*number))))
            .count();
        assert!(wrong < 400, "{wrong}");
        assert!(!BloomFilter::new(0).may_contain(KeyHash::of(b"anything")));
    }
}
