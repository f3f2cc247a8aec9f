//! Decides whether a file that already has a write's name is the result of an earlier attempt.

use std::io;

/// By how much two encryptions of one plaintext can differ in size. The `age` crate adds a stanza
/// of random length to every header.
const SIZE_DIFFERENCE_MAX: u64 = 177;

/// Returns the existing file's size if it can hold the same plaintext as the new one. A node can
/// neither decrypt a file nor read it from a bucket, so only the sizes are compared.
pub(super) fn accept(existing_bytes: u64, new_bytes: u64) -> io::Result<u64> {
    if existing_bytes.abs_diff(new_bytes) <= SIZE_DIFFERENCE_MAX {
        return Ok(existing_bytes);
    }
    let message = format!(
        "another file already has this name, with {existing_bytes} bytes instead of {new_bytes}. \
         Files are never replaced: check who else can write to the destination"
    );
    Err(io::Error::new(io::ErrorKind::AlreadyExists, message))
}

#[cfg(test)]
mod tests {
    use crypto::backup::{EncryptingWriter, Identities};

    use super::*;

    #[test]
    fn all_encryptions_of_one_plaintext_count_as_the_same_file() {
        let recipients = Identities::generate().recipients();
        let encrypt = |_| {
            let writer = EncryptingWriter::start(&recipients, Vec::new()).unwrap();
            writer.finish().unwrap().len() as u64
        };
        let sizes: Vec<_> = (0..500).map(encrypt).collect();
        let smallest = *sizes.iter().min().unwrap();
        let largest = *sizes.iter().max().unwrap();
        assert!(smallest < largest, "the sizes can be compared exactly");
        assert_eq!(accept(smallest, largest).unwrap(), smallest);
        assert_eq!(accept(largest, smallest).unwrap(), largest);
        accept(1, smallest).unwrap_err();
        accept(largest + 200, smallest).unwrap_err();
    }
}
