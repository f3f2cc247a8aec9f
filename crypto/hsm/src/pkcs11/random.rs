//! Random bytes for keys and IVs. The device's bytes are combined with the operating system's by
//! XOR, so the result is unpredictable if either generator works.

use crypto::SecretBytes;
use cryptoki::context::Function;
use cryptoki::error::{Error, RvError};
use cryptoki::session::Session as Raw;
use zeroize::Zeroizing;

use super::faults::classify;
use crate::fault::Fault;

pub(super) fn fill(raw: &Raw, bytes: &mut [u8]) -> Result<(), Error> {
    raw.generate_random_slice(bytes)?;
    let mut from_host = Zeroizing::new(vec![0; bytes.len()]);
    crypto::random(&mut from_host)
        .map_err(|_| Error::Pkcs11(RvError::RandomNoRng, Function::GenerateRandom))?;
    bytes.iter_mut().zip(from_host.iter()).for_each(|(byte, mask)| *byte ^= mask);
    Ok(())
}

pub(super) fn secret(raw: &Raw, length: usize) -> Result<SecretBytes, Fault> {
    check_generator(raw)?;
    SecretBytes::fill(length, |bytes| fill(raw, bytes)).map_err(|error| classify(&error))
}

/// Fails if the device's generator is stuck. A KEK that the device generates depends on it alone.
pub(super) fn check_generator(raw: &Raw) -> Result<(), Fault> {
    let sample = || raw.generate_random_vec(16).map_err(|error| classify(&error));
    if sample()? == sample()? {
        return Err(Fault::Mismatch("it returned the same random bytes twice"));
    }
    Ok(())
}
