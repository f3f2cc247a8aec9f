//! The `changes!` macro, which declares the state machine commands for one kind of entity, such as
//! keys or members.

/// Associates a change type with the enum that contains it and with the type of its result.
pub trait TypedChange {
    type Group;
    type Receipt;
}

/// Defines an entity's change enum from a list of `ChangeType -> ResultType` pairs.
///
/// Variants are boxed because commands are buffered in memory, where the largest variant would
/// determine the size of all.
macro_rules! changes {
    ($(#[$meta:meta])* $group:ident { $($change:ident -> $receipt:ty,)+ }) => {
        $(#[$meta])*
        #[derive(Clone, Debug, PartialEq)]
        pub enum $group {
            $($change(Box<$change>),)+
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
