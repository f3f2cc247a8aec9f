//! Adds a JSON field to a request body without changing the body's public Rust struct.
//!
//! A new struct field would break the struct literals in users' code. Deserializing with
//! `#[serde(flatten)]` is no alternative, because it accepts unknown fields and omits the field
//! path from error messages.

use std::fmt;
use std::marker::PhantomData;

use serde::de::value::{self, MapAccessDeserializer};
use serde::de::{DeserializeSeed, Error, IntoDeserializer, MapAccess, Visitor};
use serde::ser::SerializeMap;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// An optional JSON field that is added to an existing type of request body.
pub trait Extension: Default + PartialEq {
    /// The JSON name of the added field.
    const FIELD: &'static str;

    /// Whether the extension has its default value. It is then omitted from the JSON, so that older
    /// servers accept the request.
    fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

/// One JSON object with the fields of `base`, and with `extension` under [`Extension::FIELD`].
#[derive(Clone, Debug, Eq, PartialEq, Serialize)]
#[serde(bound = "T: Serialize, E: Extension + Serialize")]
pub struct Extended<T, E> {
    #[serde(flatten)]
    pub base: T,
    #[serde(flatten, serialize_with = "serialize_member")]
    pub extension: E,
}

fn serialize_member<E: Extension + Serialize, S: Serializer>(
    extension: &E,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    let mut map = serializer.serialize_map(None)?;
    if !extension.is_default() {
        map.serialize_entry(E::FIELD, extension)?;
    }
    map.end()
}

impl<'de, T: Deserialize<'de>, E: Extension + Deserialize<'de>> Deserialize<'de>
    for Extended<T, E>
{
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(ExtendedVisitor(PhantomData))
    }
}

struct ExtendedVisitor<T, E>(PhantomData<(T, E)>);

impl<'de, T: Deserialize<'de>, E: Extension + Deserialize<'de>> Visitor<'de>
    for ExtendedVisitor<T, E>
{
    type Value = Extended<T, E>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Self::Value, A::Error> {
        let mut fields = BaseFields::<A, E> { map, extension: None };
        let base = T::deserialize(MapAccessDeserializer::new(&mut fields))?;
        Ok(Extended { base, extension: fields.extension.unwrap_or_default() })
    }
}

/// A `MapAccess` that takes the added (extension) field out of a JSON object, and passes all other
/// fields to the base type's deserializer.
struct BaseFields<A, E> {
    map: A,
    extension: Option<E>,
}

impl<'de, A: MapAccess<'de>, E: Extension + Deserialize<'de>> MapAccess<'de> for BaseFields<A, E> {
    type Error = A::Error;

    fn next_key_seed<K: DeserializeSeed<'de>>(
        &mut self,
        seed: K,
    ) -> Result<Option<K::Value>, A::Error> {
        while let Some(name) = self.map.next_key::<String>()? {
            if name != E::FIELD {
                // The base type's error for an unknown field lists only its own fields.
                let add_field =
                    |error: value::Error| Error::custom(format_args!("{error}, or `{}`", E::FIELD));
                return seed.deserialize(name.into_deserializer()).map(Some).map_err(add_field);
            }
            if self.extension.replace(self.map.next_value()?).is_some() {
                return Err(Error::duplicate_field(E::FIELD));
            }
        }
        Ok(None)
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value, A::Error> {
        self.map.next_value_seed(seed)
    }
}

/// Gives `Extended<T, E>` the same OpenAPI schema name as `T`. Generated clients name their types
/// after the schema, so a new name would break them.
#[cfg(feature = "openapi")]
mod schema {
    use utoipa::openapi::{Ref, RefOr, Schema};
    use utoipa::{PartialSchema, ToSchema};

    use super::{Extended, Extension};

    impl<T: ToSchema, E: Extension + ToSchema> PartialSchema for Extended<T, E> {
        fn schema() -> RefOr<Schema> {
            let mut schema = T::schema();
            if let RefOr::T(Schema::Object(object)) = &mut schema {
                object.properties.insert(E::FIELD.into(), Ref::from_schema_name(E::name()).into());
            }
            schema
        }
    }

    impl<T: ToSchema, E: Extension + ToSchema> ToSchema for Extended<T, E> {
        fn name() -> std::borrow::Cow<'static, str> {
            T::name()
        }

        fn schemas(schemas: &mut Vec<(String, RefOr<Schema>)>) {
            schemas.push((E::name().into_owned(), E::schema()));
            T::schemas(schemas);
            E::schemas(schemas);
        }
    }
}
