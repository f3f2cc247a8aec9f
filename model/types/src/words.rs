//! The `words!` macro, which defines enums that are represented as strings.

/// The string does not name any variant of the enum.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
#[error("expected one of {expected}")]
pub struct UnknownWord {
    pub expected: String,
}

/// Defines an enum with a string for each variant. Generates serde support, `Display`, `FromStr`,
/// `ALL`, and an OpenAPI schema that includes the doc comments.
///
/// JSON uses the string, but stored bytes use the variant index. Add new variants of a stored enum
/// at the end.
///
/// End a response enum with `..Unknown`, so that values from a newer server deserialize to that
/// variant. `Unknown` is excluded from `FromStr` and `ALL`. Do not use it in stored enums or in
/// requests.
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
                /// A value from a newer server that this version does not recognize.
                #[serde(other, rename = "unknown")]
                $unknown,
            )?
        }

        impl $name {
            /// All known variants, in declaration order.
            pub const ALL: &'static [Self] = &[$(Self::$variant),+];

            /// The string that represents this variant in the API.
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

/// Extracts the doc comments from a list of attributes and concatenates their lines.
#[cfg(feature = "openapi")]
#[doc(hidden)]
#[macro_export]
macro_rules! comment {
    (@ doc = $line:literal) => { concat!($line, "\n") };
    (@ $($other:tt)*) => { "" };
    ($([$($attribute:tt)*])*) => { concat!("" $(, $crate::comment!(@ $($attribute)*))*) };
}

/// Builds the OpenAPI schema of a string enum, listing each value's doc comment in the description.
#[cfg(feature = "openapi")]
#[doc(hidden)]
pub fn words_schema(
    comment: &str,
    words: &[(&str, &str)],
) -> utoipa::openapi::RefOr<utoipa::openapi::schema::Schema> {
    let line = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
    let documented = words.iter().filter(|(_, documented)| !documented.is_empty());
    let documented: Vec<_> =
        documented.map(|(word, documented)| format!("- `{word}`: {}", line(documented))).collect();
    // Markdown requires a blank line between a paragraph and a list.
    let texts = [line(comment), documented.join("\n")].into_iter().filter(|text| !text.is_empty());
    let description = texts.collect::<Vec<_>>().join("\n\n");
    utoipa::openapi::schema::ObjectBuilder::new()
        .schema_type(utoipa::openapi::schema::Type::String)
        .enum_values(Some(words.iter().map(|(word, _)| *word)))
        .description((!description.is_empty()).then_some(description))
        .into()
}
