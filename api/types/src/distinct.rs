//! Deserializes JSON objects, rejecting duplicate keys that have different values.
//!
//! JSON does not define which duplicate wins. Most parsers take the last, but a proxy that
//! inspected the request may have seen the first.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fmt;
use std::marker::PhantomData;

use serde::de::{Deserialize, Deserializer, Error, MapAccess, Visitor};

use crate::Patch;

/// Deserializes an optional map without conflicting duplicate keys. `null` becomes `None`.
pub(crate) fn optional<'de, D, V>(deserializer: D) -> Result<Option<BTreeMap<String, V>>, D::Error>
where
    D: Deserializer<'de>,
    V: Deserialize<'de> + PartialEq,
{
    Ok(Option::<UniqueKeyMap<V>>::deserialize(deserializer)?.map(|UniqueKeyMap(map)| map))
}

/// Deserializes a map patch without conflicting duplicate keys. `null` becomes `Patch::Clear`.
pub(crate) fn patch<'de, D, V>(deserializer: D) -> Result<Patch<BTreeMap<String, V>>, D::Error>
where
    D: Deserializer<'de>,
    V: Deserialize<'de> + PartialEq,
{
    Ok(optional(deserializer)?.map_or(Patch::Clear, Patch::Set))
}

struct UniqueKeyMap<V>(BTreeMap<String, V>);

impl<'de, V: Deserialize<'de> + PartialEq> Deserialize<'de> for UniqueKeyMap<V> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(UniqueKeyVisitor(PhantomData))
    }
}

struct UniqueKeyVisitor<V>(PhantomData<V>);

impl<'de, V: Deserialize<'de> + PartialEq> Visitor<'de> for UniqueKeyVisitor<V> {
    type Value = UniqueKeyMap<V>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<Self::Value, A::Error> {
        let mut map = BTreeMap::new();
        while let Some((name, value)) = members.next_entry::<String, V>()? {
            match map.entry(name) {
                Entry::Vacant(entry) => drop(entry.insert(value)),
                Entry::Occupied(entry) if *entry.get() == value => {}
                Entry::Occupied(entry) => {
                    let name = entry.key();
                    return Err(A::Error::custom(format_args!("`{name}` has two values")));
                }
            }
        }
        Ok(UniqueKeyMap(map))
    }
}

#[cfg(test)]
mod tests {
    use crate::{CreateKey, Patch, UpdateKey};

    #[test]
    fn a_label_with_two_values_is_rejected() {
        let create = |labels: &str| {
            let body = format!(r#"{{"name":"a","labels":{labels}}}"#);
            serde_json::from_str::<CreateKey>(&body).map(|it| it.labels.map(|it| it.len()))
        };
        assert_eq!(create(r#"{"team":"a","tier":"a"}"#).unwrap(), Some(2));
        assert_eq!(create(r#"{"team":"a","team":"a"}"#).unwrap(), Some(1));
        assert_eq!(create("null").unwrap(), None);
        let error = create(r#"{"team":"a","team":"b"}"#).unwrap_err().to_string();
        assert!(error.contains("`team` has two values"), "{error}");

        let update = |body: &str| serde_json::from_str::<UpdateKey>(body).map(|it| it.labels);
        assert_eq!(update("{}").unwrap(), Patch::Keep);
        assert_eq!(update(r#"{"labels":null}"#).unwrap(), Patch::Clear);
        let removed = Patch::Set([("team".to_owned(), None)].into());
        assert_eq!(update(r#"{"labels":{"team":null}}"#).unwrap(), removed);
        assert!(update(r#"{"labels":{"team":"a","team":null}}"#).is_err());
    }
}
