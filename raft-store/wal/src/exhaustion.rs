//! Retries opening a file when the process is out of file descriptors or memory, instead of
//! treating that as a disk failure.

use std::io;
use std::time::Duration;

/// `ENOMEM`, `ENFILE` and `EMFILE`: the same numbers on every Unix.
const EXHAUSTION_ERRNOS: [i32; 3] = [12, 23, 24];
const RETRY_DELAY: Duration = Duration::from_millis(20);

/// Whether the error means that file descriptors or memory are exhausted.
pub fn is_resource_exhausted(error: &io::Error) -> bool {
    error.raw_os_error().is_some_and(|number| EXHAUSTION_ERRNOS.contains(&number))
}

/// Retries `open` for as long as file descriptors or memory are exhausted. To the caller, this
/// looks like a slow disk.
pub(crate) fn retry_while_exhausted<T>(mut open: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    let mut has_warned = false;
    loop {
        match open() {
            Err(error) if is_resource_exhausted(&error) => {
                if !std::mem::replace(&mut has_warned, true) {
                    tracing::warn!(%error, "cannot open a file because descriptors or memory are exhausted: retrying");
                }
                std::thread::sleep(RETRY_DELAY);
            }
            opened => return opened,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_resource_exhaustion_is_retried() {
        const EIO: i32 = 5;
        let mut errors = [24, 23, 12, EIO].into_iter().map(io::Error::from_raw_os_error);
        let opened = retry_while_exhausted(|| errors.next().map_or(Ok(()), Err));
        assert_eq!(opened.unwrap_err().raw_os_error(), Some(EIO));
    }
}
