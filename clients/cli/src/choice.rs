//! Arguments that take one of some words: the help shows them, and a shell completes them.

/// Parses an enum of `wire`, whose words are known.
macro_rules! one_of {
    ($type:ty) => {
        crate::choice::one_of!($type, |_| true)
    };
    // Words that are not shown are taken all the same: the cluster says what is wrong with them.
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
