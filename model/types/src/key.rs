//! What is chosen for a key when it is made, and how keys are listed.

use crate::words;

words! {
    /// Whether the material of a key may leave the cluster.
    #[derive(Default)]
    Export {
        #[default]
        None = "none",
        /// Only sealed to a recipient, or wrapped under another key.
        Sealed = "sealed",
        /// In the clear as well.
        Plaintext = "plaintext",
    }
}

words! {
    /// Where the material of a key comes from.
    #[derive(Default)]
    Origin {
        /// The cluster makes it.
        #[default]
        Generated = "generated",
        /// It is imported.
        External = "external",
    }
}

words! {
    /// The order of a list of keys. Keys that are equal in it are ordered by name.
    #[derive(Default)]
    KeyOrder {
        #[default]
        Name = "name",
        /// The oldest first.
        Created = "created",
        /// The most recently used first, and those that were never used last.
        LastUsed = "last_used",
        /// The soonest first, and those without a rotation last.
        NextRotation = "next_rotation",
    }
}
