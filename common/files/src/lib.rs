//! Reads the files that people bring: PINs, tokens, keys, certificates, recipients, configurations.
//!
//! Editors, mail programs and other systems change such files on the way. What cannot be misunderstood is
//! read as it was meant: byte-order marks, line ends of Windows, blanks at the ends of lines. Everything
//! else is refused with its cause, and with the command that helps. What a text means is not known here.
#![forbid(unsafe_code)]

mod foreign;
mod lines;
pub mod pem;
mod refused;
mod text;

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use zeroize::Zeroizing;

pub use foreign::ForeignFormat;
pub use lines::{entries, word};
pub use refused::{Refused, Unread};
pub use text::{decode_text, text};

/// Far above every file of this kind. Without a limit, a wrong name such as `/dev/zero` would fill the
/// memory.
pub const BYTES_MAX: u64 = 16 << 20;

/// The bytes of a file. `/dev/stdin` is read as the stdin that is open.
pub fn read(path: &Path) -> Result<Zeroizing<Vec<u8>>, Unread> {
    let whole = || -> Result<_, Refused> {
        // Under `sudo -u` it belongs to another user, so opening it again fails.
        if path == Path::new("/dev/stdin") {
            return limited(io::stdin());
        }
        let file = File::open(path)?;
        if file.metadata()?.is_dir() {
            return Err(Refused::Directory);
        }
        limited(file)
    };
    whole().map_err(|why| why.at(path))
}

/// The text of a file: see [`text`].
pub fn read_text(path: &Path) -> Result<Zeroizing<String>, Unread> {
    text(read(path)?).map_err(|why| why.at(path))
}

fn limited(source: impl Read) -> Result<Zeroizing<Vec<u8>>, Refused> {
    // Reserved in full for ordinary files: a buffer that grows leaves copies of a secret behind.
    let mut bytes = Zeroizing::new(Vec::with_capacity(64 << 10));
    source.take(BYTES_MAX + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > BYTES_MAX {
        Err(Refused::TooLong { max: BYTES_MAX })
    } else {
        Ok(bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_that_can_not_be_read_is_named() {
        let directory = tempfile::tempdir().unwrap();
        let [long, missing] = ["long", "missing"].map(|name| directory.path().join(name));
        File::create(&long).unwrap().set_len(BYTES_MAX + 1).unwrap();
        for (path, why) in [
            (directory.path(), "it is a directory"),
            (missing.as_path(), "No such file"),
            (long.as_path(), "it is longer than 16 MiB"),
        ] {
            let refused = read(path).unwrap_err().to_string();
            assert!(refused.starts_with(&path.display().to_string()), "{refused}");
            assert!(refused.contains(why), "{refused}");
        }
    }
}
