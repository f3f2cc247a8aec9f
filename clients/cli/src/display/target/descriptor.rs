//! Handles paths that refer to inherited file descriptors, such as `/dev/stdout` or a shell's
//! `>(command)`.
//!
//! The descriptor is duplicated instead of reopened. That preserves a file's offset, and works for
//! sockets, which cannot be reopened.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::fd::AsFd;
use std::path::Path;

use rustix::process::{PidfdFlags, PidfdGetfdFlags, getpid, pidfd_getfd, pidfd_open};

pub(crate) const STDIN: i32 = 0;
pub(super) const STDOUT: i32 = 1;
const STDERR: i32 = 2;
/// The `O_CLOEXEC` bit in the flags of `/proc/self/fdinfo`.
const O_CLOEXEC: u32 = 0o2_000_000;

/// Returns the descriptor number if `path` refers to an open file descriptor.
pub(super) fn number(path: &Path) -> Option<i32> {
    match path.to_str()? {
        "/dev/stdout" => Some(STDOUT),
        "/dev/stderr" => Some(STDERR),
        path => {
            let number = ["/dev/fd/", "/proc/self/fd/"].iter().find_map(|at| path.strip_prefix(at));
            number?.parse().ok().filter(|number| *number >= 0)
        }
    }
}

pub(crate) fn duplicate(number: i32) -> io::Result<File> {
    let duplicate = match number {
        STDIN => io::stdin().as_fd().try_clone_to_owned()?,
        STDOUT => io::stdout().as_fd().try_clone_to_owned()?,
        STDERR => io::stderr().as_fd().try_clone_to_owned()?,
        _ => return duplicate_inherited(number),
    };
    Ok(duplicate.into())
}

fn duplicate_inherited(number: i32) -> io::Result<File> {
    let closed = || io::Error::new(io::ErrorKind::NotFound, "no such descriptor is open");
    let fdinfo = fs::read_to_string(format!("/proc/self/fdinfo/{number}")).map_err(|_| closed())?;
    if is_own(&fdinfo) {
        return Err(closed());
    }
    let duplicate = pidfd_open(getpid(), PidfdFlags::empty())
        .and_then(|own| pidfd_getfd(own, number, PidfdGetfdFlags::empty()));
    match duplicate {
        Ok(duplicate) => Ok(duplicate.into()),
        // If the descriptor cannot be duplicated (some containers forbid `pidfd_getfd`), reopen it
        // through `/proc`. Append mode keeps existing content from being overwritten.
        Err(_) => OpenOptions::new().append(true).open(format!("/proc/self/fd/{number}")),
    }
}

/// Returns whether this process opened a file descriptor itself instead of inheriting it. It checks
/// the close-on-exec flag, which all our own descriptors have and which no descriptor that survived
/// `exec` has.
fn is_own(fdinfo: &str) -> bool {
    let flags = fdinfo.lines().find_map(|line| line.strip_prefix("flags:"));
    let flags = flags.and_then(|flags| u32::from_str_radix(flags.trim(), 8).ok());
    flags.is_some_and(|flags| flags & O_CLOEXEC != 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_of_descriptors_have_a_number() {
        for (path, expected) in [
            ("/dev/stdout", Some(1)),
            ("/dev/stderr", Some(2)),
            ("/dev/fd/63", Some(63)),
            ("/proc/self/fd/4", Some(4)),
            ("/dev/fd/-1", None),
            ("/dev/fd/x", None),
            ("/dev/null", None),
            ("stdout", None),
        ] {
            assert_eq!(number(Path::new(path)), expected, "{path}");
        }
    }

    #[test]
    fn own_descriptors_are_not_treated_as_inherited() {
        assert!(is_own("pos:\t0\nflags:\t02100001\nmnt_id:\t15\n"));
        assert!(!is_own("pos:\t0\nflags:\t0100001\nmnt_id:\t15\n"));
        let own = File::open("/dev/null").unwrap();
        let number = std::os::fd::AsRawFd::as_raw_fd(&own);
        assert!(duplicate(number).unwrap_err().to_string().contains("no such descriptor"));
    }
}
