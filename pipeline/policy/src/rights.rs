//! A bit set of the actions (`Right` values) that policies can permit or forbid.

use model_types::Right;

const WORDS: usize = Right::ALL.len().div_ceil(64);

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Rights([u64; WORDS]);

impl Rights {
    pub(crate) fn has(self, right: Right) -> bool {
        self.0[right as usize / 64] & (1 << (right as usize % 64)) != 0
    }

    pub(crate) fn iter(self) -> impl Iterator<Item = Right> {
        Right::ALL.iter().copied().filter(move |right| self.has(*right))
    }

    pub(crate) fn insert(&mut self, right: Right) {
        self.0[right as usize / 64] |= 1 << (right as usize % 64);
    }

    pub(crate) fn union(self, other: Self) -> Self {
        Self(std::array::from_fn(|word| self.0[word] | other.0[word]))
    }
}

impl FromIterator<Right> for Rights {
    fn from_iter<I: IntoIterator<Item = Right>>(rights: I) -> Self {
        let mut set = Self::default();
        for right in rights {
            set.insert(right);
        }
        set
    }
}
