//! Erases the copies of keys that a call leaves on the stack.
//!
//! A cipher is zeroized when it is dropped, but each move of it leaves its key schedule behind.

/// Several times the stack that an unoptimized build uses to create a cipher.
const ERASED_BYTES: usize = 128 * 1024;

/// Runs `call`, and then erases the stack that it used.
pub fn erase_after<T>(call: impl FnOnce() -> T) -> T {
    let result = in_own_frame(call);
    zeroize::zeroize_stack::<ERASED_BYTES>();
    result
}

/// The variables of an inlined call would lie in the caller's frame, which is not erased.
#[inline(never)]
fn in_own_frame<T>(call: impl FnOnce() -> T) -> T {
    call()
}
