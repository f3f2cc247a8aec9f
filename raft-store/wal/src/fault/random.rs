//! Reproducible random numbers for tests.

/// A seeded `SplitMix64` generator, implemented here to avoid a dependency that only tests need.
#[derive(Debug)]
pub struct Random(pub u64);

impl Random {
    /// Returns a random number below `bound`, which must not be 0.
    pub fn below(&mut self, bound: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let word = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let word = (word ^ (word >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (word ^ (word >> 31)) % bound
    }

    pub(super) fn toss(&mut self) -> bool {
        self.below(2) == 1
    }
}
