//! Key ids, and the rule that they never go back to an older key version.

use wire::Time;

/// One version of the provider's key.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct KeyVersion {
    pub(crate) number: u32,
    /// A cluster that was restored from a backup can issue a version number again, with different
    /// key material. The creation time tells the two apart.
    pub(crate) created_at: Time,
}

impl KeyVersion {
    /// The id that Kubernetes stores with each resource. Existing ids must stay valid.
    pub(crate) fn key_id(self, key: &str) -> String {
        format!("{}{}", key_id_prefix(key, self.number), self.created_at.0)
    }

    /// Splits a key id into the key's name and the version.
    pub(crate) fn parse(key_id: &str) -> Option<(&str, Self)> {
        let (rest, created_at) = key_id.rsplit_once('/')?;
        let (key, number) = rest.rsplit_once("/v")?;
        Some((
            key,
            Self { number: number.parse().ok()?, created_at: Time(created_at.parse().ok()?) },
        ))
    }

    /// Neither field is enough: numbers repeat after a restore, and the clocks of leaders differ.
    pub(crate) fn is_older_than(self, other: Self) -> bool {
        self.number < other.number && self.created_at <= other.created_at
    }
}

pub(crate) fn key_id_prefix(key: &str, version: u32) -> String {
    format!("{key}/v{version}/")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn version(number: u32, created_at: u64) -> KeyVersion {
        KeyVersion { number, created_at: Time(created_at) }
    }

    #[test]
    fn the_key_id_has_the_name_the_version_and_its_creation_time() {
        assert_eq!(version(12, 1_798_000_000_000).key_id("etcd"), "etcd/v12/1798000000000");
    }

    #[test]
    fn only_a_return_to_an_earlier_version_counts_as_older() {
        let newest = version(5, 500);
        for (case, current, is_older) in [
            ("unchanged", newest, false),
            ("rotated", version(6, 600), false),
            ("rotated by a leader with a slow clock", version(6, 490), false),
            ("an earlier primary version", version(4, 400), true),
            ("an earlier version of the same import", version(4, 500), true),
            ("rotated after a restore", version(3, 700), false),
        ] {
            assert_eq!(current.is_older_than(newest), is_older, "{case}");
        }
    }
}
