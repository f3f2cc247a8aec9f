//! Hashes a PIN with Argon2id. The working memory is zeroized, because the hash could be recomputed
//! from it.

use std::alloc::System;

use argon2::{Algorithm, Argon2, Block, Params, Version};
use secrecy::{ExposeSecret, SecretString};
use zeroize::{Zeroize, Zeroizing};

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
    // The system allocator returns this memory to the kernel when it is freed. The program's own
    // allocator would keep it for as long as the node is idle.
    let mut memory = Vec::with_capacity_in(params.block_count(), System);
    memory.resize(params.block_count(), Block::new());
    let argon2 = Argon2::new(Algorithm::Argon2id, Version::V0x13, params);
    let pin = pin.expose_secret().as_bytes();
    let hashed = argon2.hash_password_into_with_memory(pin, salt, &mut *output, &mut *memory);
    memory.iter_mut().zeroize();
    hashed.map(|()| output)
}
