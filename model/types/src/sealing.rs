//! What binds a sealed plaintext to its request: both who seals and who opens have to say the same.

/// The HPKE `info` that binds a sealed plaintext to its request.
///
/// It consists of `strongroom sealed v1`, the request id, the name of the key, the version in decimal
/// and the SHA-256 of the aad. Each part follows its length, eight bytes in big-endian order. Random
/// bytes have no key: the name is empty, the version is 0 and the aad is empty.
pub fn sealing_info(request_id: &str, key: &str, version: u32, aad_digest: &[u8; 32]) -> Vec<u8> {
    let version = version.to_string();
    let parts: [&[u8]; 5] = [
        b"strongroom sealed v1",
        request_id.as_bytes(),
        key.as_bytes(),
        version.as_bytes(),
        aad_digest,
    ];
    let mut info = Vec::new();
    for part in parts {
        info.extend_from_slice(&(part.len() as u64).to_be_bytes());
        info.extend_from_slice(part);
    }
    info
}
