//! Random bytes from the operating system, for keys, nonces and salts.

/// Fills `bytes` with random data. On error, the buffer must not be used.
#[expect(clippy::disallowed_methods, reason = "keys come from the operating system alone")]
pub fn random(bytes: &mut [u8]) -> Result<(), getrandom::Error> {
    getrandom::fill(bytes)
}
