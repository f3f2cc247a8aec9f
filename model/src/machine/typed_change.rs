//! The `changes!` macro, which declares the state machine commands for one kind of entity, such as
//! keys or members.

/// Associates a change type with the enum that contains it and with the type of its result.
pub trait TypedChange {
    type Group;
    type Receipt;
}

/// Defines an entity's change enum. Each row names a change and its result, and then gives what the
/// methods of [`Change`](crate::Change) return for it. A value may depend on the change, which has
/// the name given after the enum's.
///
/// | column | method |
/// |---|---|
/// | `since` | `format` |
/// | `reserve` | `may_use_reserve` |
/// | `text` | `stores_caller_text` |
/// | `sensitive` | `sensitive_fields` |
///
/// Variants are boxed because commands are buffered in memory, where the largest variant would
/// determine the size of all.
macro_rules! changes {
    ($(#[$meta:meta])* $group:ident($value:ident) {$(
        $change:ident -> $receipt:ty, since $since:expr, reserve $reserve:expr, text $text:expr,
        sensitive [$($sensitive:expr)?];
    )+}) => {
        $(#[$meta])*
        #[derive(Clone, Debug, PartialEq)]
        pub enum $group {
            $($change(Box<$change>),)+
        }

        #[allow(unused_variables, reason = "most values do not depend on the change")]
        impl $group {
            pub(crate) fn format(&self) -> u16 {
                match self {
                    $(Self::$change($value) => $since,)+
                }
            }

            pub(crate) fn may_use_reserve(&self) -> bool {
                match self {
                    $(Self::$change($value) => $reserve,)+
                }
            }

            pub(crate) fn stores_caller_text(&self) -> bool {
                match self {
                    $(Self::$change($value) => $text,)+
                }
            }

            pub(crate) fn sensitive_fields(&self) -> $crate::SensitiveFields<'_> {
                match self {
                    $(Self::$change($value) => {
                        None::<$crate::SensitiveFields<'_>>$(.or(Some($sensitive)))?.unwrap_or_default()
                    })+
                }
            }
        }

        $(
            impl From<$change> for $group {
                fn from(change: $change) -> Self {
                    Self::$change(Box::new(change))
                }
            }

            impl $crate::TypedChange for $change {
                type Group = $group;
                type Receipt = $receipt;
            }
        )+
    };
}
pub(crate) use changes;
