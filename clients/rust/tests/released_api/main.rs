//! Names every public item that the released versions of `client` and `wire` had. This test has
//! nothing to run: it fails to compile if a change would break a caller's code.
//!
//! `generate.py` writes `items.rs` at each release. Never edit that file to make it compile. An item
//! may move to another crate or get another name, as long as its released path still leads to it.
//! A type that callers cannot name appears as `_`. Generic parameters come first, in brackets.

#![allow(
    clippy::all,
    clippy::pedantic,
    dead_code,
    deprecated,
    elided_lifetimes_in_paths,
    irrefutable_let_patterns,
    unused_imports,
    unused_qualifications,
    reason = "generated code that is only type-checked"
)]

/// Stands for any value of type `T`.
fn any<T>() -> T {
    unreachable!("the checks are never called")
}

fn require_send<T: Send>(value: T) -> T {
    value
}

/// Checks the types of a struct's or variant's fields. Without `..`, the list must be complete,
/// because a new field in a request would break the struct literals of callers. The compiler
/// reports such a field as "inaccessible".
macro_rules! fields {
    ([$($generics:tt)*] $path:path { $($field:ident: $type:ty),* $(; $rest:tt)? }) => {
        const _: () = {
            fn check<$($generics)*>() {
                if let $path { $($field,)* $($rest)? } = &any() {
                    // Inside a tuple, a reference is not coerced to another type.
                    let found = ($($field,)*);
                    let _: ($(&$type,)*) = found;
                }
            }
        };
    };
    ($($item:tt)*) => { fields! { [] $($item)* } };
}

/// Checks the signature of a function, a method, or the constructor of a tuple struct or variant.
macro_rules! function {
    ([$($generics:tt)*] $path:path: fn($($input:ty),*) -> $output:ty) => {
        const _: () = {
            fn check<$($generics)*>() {
                let _: $output = $path($(any::<$input>()),*);
            }
        };
    };
    ([$($generics:tt)*] $path:path: async fn($($input:ty),*) -> $output:ty) => {
        const _: () = {
            async fn check<$($generics)*>() {
                let _: $output = $path($(any::<$input>()),*).await;
            }
        };
    };
    // Callers spawn these futures on other threads.
    ($path:path: async fn($($input:ty),*) -> $output:ty) => {
        const _: () = {
            async fn check() {
                let _: $output = require_send($path($(any::<$input>()),*)).await;
            }
        };
    };
    ($($item:tt)*) => { function! { [] $($item)* } };
}

/// Checks that an enum has these variants without fields.
macro_rules! variants {
    ([$($generics:tt)*] $type:ty: $($variant:ident)*) => {
        const _: () = {
            fn check<$($generics)*>() {
                $(let _: $type = <$type>::$variant;)*
            }
        };
    };
    ($($item:tt)*) => { variants! { [] $($item)* } };
}

macro_rules! constant {
    ([$($generics:tt)*] $path:path: $type:ty) => {
        const _: () = {
            fn check<$($generics)*>() {
                let _: $type = $path;
            }
        };
    };
    ($($item:tt)*) => { constant! { [] $($item)* } };
}

/// Checks that each of the types implements the traits.
macro_rules! implement {
    ($generics:tt $traits:tt for $($type:ty),*) => { $(implement! { $generics $type: $traits })* };
    ([$($generics:tt)*] $type:ty: ($($traits:tt)*)) => {
        const _: () = {
            fn check<$($generics)*>() -> impl $($traits)* {
                any::<$type>()
            }
        };
    };
    ($($item:tt)*) => { implement! { [] $($item)* } };
}

#[rustfmt::skip]
mod items;
