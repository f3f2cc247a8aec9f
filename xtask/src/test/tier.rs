//! The tiers, which decide which runs include a test.

use std::fmt;

#[derive(Clone, Copy, Debug, Default, Eq, Ord, PartialEq, PartialOrd)]
pub(crate) enum Tier {
    /// Small tests that need only Rust, a C compiler, Python and a Linux base system.
    #[default]
    Default,
    /// The slow tests that CI runs for every commit.
    Gate,
    /// The other slow tests, of which CI runs a share.
    Slow,
    /// Tests that need root, containers, older releases, large programs or several minutes.
    Full,
}

impl Tier {
    pub(super) const ALL: [Self; 4] = [Self::Default, Self::Gate, Self::Slow, Self::Full];

    pub(crate) fn always_runs_in_ci(self) -> bool {
        self <= Self::Gate
    }
}

impl fmt::Display for Tier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Default => "default",
            Self::Gate => "gate",
            Self::Slow => "slow",
            Self::Full => "full",
        })
    }
}
