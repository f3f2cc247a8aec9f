//! How a noun writes down its changes.

/// A change, the noun's group that it belongs to, and what it is answered.
pub trait Asks {
    type Group;
    type Receipt;
}

/// The changes of one noun, each a type of the same name, with what each is answered.
///
/// They are boxed: commands wait in the log's memory, and the largest would set the size of all.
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

            impl $crate::Asks for $change {
                type Group = $group;
                type Receipt = $receipt;
            }
        )+
    };
}
pub(crate) use changes;
