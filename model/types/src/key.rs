//! A key's export policy and origin, and the sort orders for listing keys.

use crate::words;

words! {
    /// Whether the material of a key may leave the cluster.
    #[derive(Default)]
    Export {
        #[default]
        None = "none",
        /// The key can only be exported encrypted to a recipient or wrapped under another key.
        Sealed = "sealed",
        /// The key can also be exported unencrypted.
        Plaintext = "plaintext",
    }
}

words! {
    /// Whether new keys may have `export: plaintext`.
    #[derive(Default)]
    PlaintextExport {
        #[default]
        Allowed = "allowed",
        Forbidden = "forbidden",
    }
}

words! {
    /// Where the material of a key comes from.
    #[derive(Default)]
    Origin {
        /// The cluster generates the key material.
        #[default]
        Generated = "generated",
        /// The key material is imported.
        External = "external",
    }
}

words! {
    /// The sort order of a list of keys. Ties are sorted by name.
    #[derive(Default)]
    KeyOrder {
        #[default]
        Name = "name",
        /// By creation time, oldest first.
        Created = "created",
        /// Most recently used first. Keys that were never used come last.
        LastUsed = "last_used",
        /// Earliest next rotation first. Keys without automatic rotation come last.
        NextRotation = "next_rotation",
    }
}

words! {
    /// Something about a key that a review should look at.
    KeyFinding {
        /// The key is enabled, and its scheduled rotation is more than an hour late.
        RotationOverdue = "rotation_overdue",
        /// The key is enabled and has no rotation period.
        NoRotation = "no_rotation",
        /// The key is enabled, and has not been used for 90 days.
        Unused = "unused",
        Exportable = "exportable",
        Compromised = "compromised",
        /// A lost HSM can unwrap a version that is still trusted.
        Exposed = "exposed",
    }
}
