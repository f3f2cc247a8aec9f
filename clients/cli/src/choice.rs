//! Parses enum arguments so that their values appear in help and shell completions.

/// Builds a clap value parser for an API enum from its `ALL` list.
macro_rules! one_of {
    ($type:ty) => {
        crate::choice::one_of!($type, |_| true)
    };
    // This form hides the enum values that `$is_shown` rejects from help and completions. They are
    // still parsed, so that a user who passes one gets the server's more specific error.
    ($type:ty, $is_shown:expr) => {{
        use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
        let is_shown: fn($type) -> bool = $is_shown;
        let words = <$type>::ALL.iter().map(|word| {
            let value = PossibleValue::new(word.as_str());
            if is_shown(*word) { value } else { value.hide(true) }
        });
        PossibleValuesParser::new(words).try_map(|word| word.parse::<$type>())
    }};
}

pub(crate) use one_of;
