//! A file that can not be opened for want of descriptors or memory is not a broken disk.

use std::io;
use std::time::Duration;

/// `ENOMEM`, `ENFILE` and `EMFILE`: the same numbers on every Unix.
const SHORTAGES: [i32; 3] = [12, 23, 24];
const PAUSE: Duration = Duration::from_millis(20);

pub fn is_shortage(error: &io::Error) -> bool {
    error.raw_os_error().is_some_and(|number| SHORTAGES.contains(&number))
}

/// Tries until it is over. Meanwhile the node is one with a slow disk.
pub(crate) fn outlast<T>(mut open: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    let mut is_told = false;
    loop {
        match open() {
            Err(error) if is_shortage(&error) => {
                if !std::mem::replace(&mut is_told, true) {
                    tracing::warn!(%error, "a file can not be opened for now: waiting");
                }
                std::thread::sleep(PAUSE);
            }
            opened => return opened,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_shortage_is_tried_again() {
        const EIO: i32 = 5;
        let mut errors = [24, 23, 12, EIO].into_iter().map(io::Error::from_raw_os_error);
        let opened = outlast(|| errors.next().map_or(Ok(()), Err));
        assert_eq!(opened.unwrap_err().raw_os_error(), Some(EIO));
    }
}
