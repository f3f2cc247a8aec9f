//! Seeded random choices for property tests.

/// Runs `property` with the seeds `0..count`, or only with the seed in the environment variable `TEST_SEED`.
pub fn for_each_seed(count: u64, property: &dyn Fn(&mut Random)) {
    let chosen =
        std::env::var("TEST_SEED").map(|it| it.parse().expect("TEST_SEED must be a number"));
    for seed in chosen.map_or(0..count, |seed| seed..seed + 1) {
        property(&mut Random { seed, state: seed });
    }
}

/// A `SplitMix64` generator. If the test fails, it prints how to repeat it.
#[derive(Debug)]
pub struct Random {
    seed: u64,
    state: u64,
}

impl Random {
    pub fn seed(&self) -> u64 {
        self.seed
    }

    /// A number in `0..end`.
    pub fn below(&mut self, end: u64) -> u64 {
        self.state = self.state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = (self.state ^ (self.state >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (mixed ^ (mixed >> 31)) % end
    }

    /// An index into a slice of this length.
    pub fn index(&mut self, length: usize) -> usize {
        usize::try_from(self.below(length as u64)).expect("it is less than a usize")
    }

    pub fn pick<'a, T>(&mut self, items: &'a [T]) -> &'a T {
        &items[self.index(items.len())]
    }

    pub fn one_in(&mut self, count: u64) -> bool {
        self.below(count) == 0
    }
}

impl Drop for Random {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let (seed, thread) = (self.seed, std::thread::current());
            let test = thread.name().unwrap_or_default();
            eprintln!(
                "failed with seed {seed}; to repeat: TEST_SEED={seed} cargo xtask test {test}"
            );
        }
    }
}
