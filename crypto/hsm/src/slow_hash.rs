//! Hashes a PIN with Argon2id. The working memory is zeroized, because the hash could be recomputed
//! from it.

use argon2::{Algorithm, Argon2, Block, Params, Version};
use secrecy::{ExposeSecret, SecretString};
use zeroize::Zeroizing;

#[derive(Clone, Copy)]
pub(crate) struct Argon2Cost {
    pub(crate) memory_kib: u32,
    pub(crate) passes: u32,
    pub(crate) lanes: u32,
}

pub(crate) fn slow_hash<const LENGTH: usize>(
    pin: &SecretString,
    salt: &[u8],
    Argon2Cost { memory_kib, passes, lanes }: Argon2Cost,
) -> Result<Zeroizing<[u8; LENGTH]>, argon2::Error> {
    let params = Params::new(memory_kib, passes, lanes, Some(LENGTH))?;
    let mut output = Zeroizing::new([0; LENGTH]);
    let mut memory = Zeroizing::new(vec![Block::new(); params.block_count()]);
    Argon2::new(Algorithm::Argon2id, Version::V0x13, params).hash_password_into_with_memory(
        pin.expose_secret().as_bytes(),
        salt,
        &mut *output,
        &mut *memory,
    )?;
    Ok(output)
}
