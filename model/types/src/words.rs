//! Enums whose variants are words.

/// The word is none of the expected ones.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
#[error("expected one of {expected}")]
pub struct UnknownWord {
    pub expected: String,
}

/// An enum whose variants are words. One table defines its JSON, `Display`, `FromStr`, `ALL` and its schema
/// in the `OpenAPI` document, where the comments stand as well.
///
/// In JSON a variant is its word, in stored bytes its place: where such an enum is stored, new
/// variants come last.
///
/// `..Unknown` at the end is for enums of answers: whoever reads a word that a newer server has gets this
/// variant. It is no word of its own, so it is neither parsed nor in `ALL`. An enum that is stored or
/// asked for has none.
#[macro_export]
macro_rules! words {
    ($(#[$($meta:tt)*])* $name:ident {
        $($(#[$($variant_meta:tt)*])* $variant:ident = $word:literal,)+
        $(..$unknown:ident)?
    }) => {
        $(#[$($meta)*])*
        #[derive(
            Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, serde::Deserialize, serde::Serialize,
        )]
        pub enum $name {
            $($(#[$($variant_meta)*])* #[serde(rename = $word)] $variant,)+
            $(
                /// A word that this version does not know yet.
                #[serde(other, rename = "unknown")]
                $unknown,
            )?
        }

        impl $name {
            /// Every variant, in the order of the table.
            pub const ALL: &'static [Self] = &[$(Self::$variant),+];

            /// The word of the API.
            pub const fn as_str(self) -> &'static str {
                match self {
                    $(Self::$variant => $word,)+
                    $(Self::$unknown => "unknown",)?
                }
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.pad(self.as_str())
            }
        }

        impl std::str::FromStr for $name {
            type Err = $crate::UnknownWord;

            fn from_str(word: &str) -> Result<Self, Self::Err> {
                match word {
                    $($word => Ok(Self::$variant),)+
                    _ => Err($crate::UnknownWord { expected: [$($word),+].join(", ") }),
                }
            }
        }

        #[cfg(feature = "openapi")]
        impl utoipa::PartialSchema for $name {
            fn schema() -> utoipa::openapi::RefOr<utoipa::openapi::schema::Schema> {
                $crate::words_schema(
                    $crate::comment!($([$($meta)*])*),
                    &[$(($word, $crate::comment!($([$($variant_meta)*])*))),+],
                )
            }
        }

        #[cfg(feature = "openapi")]
        impl utoipa::ToSchema for $name {
            fn name() -> std::borrow::Cow<'static, str> {
                std::borrow::Cow::Borrowed(stringify!($name))
            }
        }
    };
}

/// The text of the doc comments among attributes, line by line.
#[cfg(feature = "openapi")]
#[doc(hidden)]
#[macro_export]
macro_rules! comment {
    (@ doc = $line:literal) => { concat!($line, "\n") };
    (@ $($other:tt)*) => { "" };
    ($([$($attribute:tt)*])*) => { concat!("" $(, $crate::comment!(@ $($attribute)*))*) };
}

/// The words with what is said of them, as the `OpenAPI` document has them.
#[cfg(feature = "openapi")]
#[doc(hidden)]
pub fn words_schema(
    comment: &str,
    words: &[(&str, &str)],
) -> utoipa::openapi::RefOr<utoipa::openapi::schema::Schema> {
    let line = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
    let said = words.iter().filter(|(_, said)| !said.is_empty());
    let said: Vec<_> = said.map(|(word, said)| format!("- `{word}`: {}", line(said))).collect();
    // Markdown wants an empty line between a text and the list after it.
    let texts = [line(comment), said.join("\n")].into_iter().filter(|text| !text.is_empty());
    let description = texts.collect::<Vec<_>>().join("\n\n");
    utoipa::openapi::schema::ObjectBuilder::new()
        .schema_type(utoipa::openapi::schema::Type::String)
        .enum_values(Some(words.iter().map(|(word, _)| *word)))
        .description((!description.is_empty()).then_some(description))
        .into()
}
