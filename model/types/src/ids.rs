//! Newtypes for ids and counters, so that they cannot be mixed up.

use std::fmt;

use serde::{Deserialize, Serialize};

macro_rules! id16 {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Deserialize, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize)]
        pub struct $name(pub [u8; 16]);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, concat!(stringify!($name), "({})"), self)
            }
        }

        impl $name {
            /// Reads the 32 hexadecimal digits that `Display` writes.
            pub fn parse(text: &str) -> Option<Self> {
                // Check the digits first, because `from_str_radix` would accept a leading `+`.
                if text.len() != 32 || !text.bytes().all(|digit| digit.is_ascii_hexdigit()) {
                    return None;
                }
                Some(Self(u128::from_str_radix(text, 16).ok()?.to_be_bytes()))
            }
        }
    };
}

id16!(
    /// The permanent id of a key. Ciphertexts refer to a key by id, not by name.
    KeyId
);
id16!(
    /// The id of a KEK in the HSM slots (its `CKA_ID`).
    KekId
);
id16!(
    /// The id of a cluster. `init`, `restore` and `recover` each generate a new one.
    ClusterId
);
id16!(
    /// Identifies a cluster and all clusters restored or recovered from it, which can unwrap each
    /// other's keys.
    Lineage
);
id16!(
    /// A server-generated id that makes a change idempotent: proposing it twice applies it once.
    OperationId
);
id16!(
    /// The public id of a bearer token or join token.
    TokenId
);

id16!(
    /// The id of a request that needs approval.
    ApprovalId
);
id16!(
    /// The id of a role binding.
    BindingId
);
id16!(
    /// The permanent id of a machine identity. Unlike its name, the id is never reused.
    MachineId
);
id16!(
    /// The id of a recovery kit.
    KitId
);

impl KeyId {
    /// Writes the id as a lower-case UUID, which is how other protocols spell it.
    pub fn to_uuid(self) -> String {
        let mut text = self.to_string();
        for at in [8, 13, 18, 23] {
            text.insert(at, '-');
        }
        text
    }

    /// Reads an id that is written as a UUID or as 32 hexadecimal digits, in either case.
    pub fn parse_any(text: &str) -> Option<Self> {
        let is_uuid = text.split('-').map(str::len).eq([8, 4, 4, 4, 12]);
        if is_uuid { Self::parse(&text.replace('-', "")) } else { Self::parse(text) }
    }
}

/// The id of a cluster member. Ids are never reused: a node that lost its Raft log rejoins with a
/// new one.
#[derive(
    Clone, Copy, Debug, Default, Deserialize, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize,
)]
pub struct NodeId(pub u64);

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A key version number, starting at 1.
#[derive(Clone, Copy, Debug, Deserialize, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize)]
pub struct Version(pub u32);

impl Version {
    pub const FIRST: Self = Self(1);

    #[must_use]
    pub fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The generation number of a KEK, starting at 1.
#[derive(Clone, Copy, Debug, Deserialize, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize)]
pub struct Epoch(pub u32);

impl fmt::Display for Epoch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The Raft log index of the last change to a record. The API returns it as the `ETag`.
#[derive(
    Clone, Copy, Debug, Default, Deserialize, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize,
)]
pub struct Revision(pub u64);
