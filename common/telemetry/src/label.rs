//! Metric labels whose values are known at compile time.

/// A metric label with a name and a fixed set of values.
pub trait Label: Copy + PartialEq + 'static {
    const NAME: &'static str;

    fn all() -> impl Iterator<Item = Self>;

    fn word(self) -> &'static str;
}

/// The label set of a metric: one label or a pair of labels.
pub trait Labels: 'static {
    const NAMES: &'static [&'static str];

    /// Returns every combination of label values, in the order in which a metric stores its time
    /// series.
    fn all() -> impl Iterator<Item = Vec<&'static str>>;

    fn series_index(&self) -> usize;
}

impl<L: Label> Labels for L {
    const NAMES: &'static [&'static str] = &[L::NAME];

    fn all() -> impl Iterator<Item = Vec<&'static str>> {
        <L as Label>::all().map(|label| vec![label.word()])
    }

    fn series_index(&self) -> usize {
        <L as Label>::all().take_while(|label| label != self).count()
    }
}

impl<A: Label, B: Label> Labels for (A, B) {
    const NAMES: &'static [&'static str] = &[A::NAME, B::NAME];

    fn all() -> impl Iterator<Item = Vec<&'static str>> {
        <A as Label>::all().flat_map(|a| <B as Label>::all().map(move |b| vec![a.word(), b.word()]))
    }

    fn series_index(&self) -> usize {
        self.0.series_index() * <B as Label>::all().count() + self.1.series_index()
    }
}

/// Defines an enum whose variants are the values of a metric label.
///
/// ```
/// telemetry::label! {
///     /// How an attempt ended.
///     Outcome in "outcome" { Answered = "answered", Lost = "lost" }
/// }
/// # assert_eq!(telemetry::Label::word(Outcome::Answered), "answered");
/// # let _ = Outcome::Lost;
/// ```
#[macro_export]
macro_rules! label {
    ($(#[$meta:meta])* $label:ident in $name:literal {
        $($(#[$variant_meta:meta])* $variant:ident = $word:literal),+ $(,)?
    }) => {
        $(#[$meta])*
        #[derive(Clone, Copy, Debug, PartialEq)]
        pub(crate) enum $label {
            $($(#[$variant_meta])* $variant),+
        }

        impl $crate::Label for $label {
            const NAME: &'static str = $name;

            fn all() -> impl Iterator<Item = Self> {
                [$(Self::$variant),+].into_iter()
            }

            fn word(self) -> &'static str {
                match self {
                    $(Self::$variant => $word),+
                }
            }
        }
    };
}
