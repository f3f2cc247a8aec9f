//! Expands `~` and `$HOME` at the start of a configured path.
//!
//! Version 0.1 did not expand them, and created directories with those literal names. If such a
//! path holds data, it stays in use, so that an upgraded node does not start empty.

use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};

use thiserror::Error;

const HOME: [&str; 3] = ["~", "$HOME", "${HOME}"];

/// An error from expanding a path. The message is printed after the configuration key.
#[derive(Debug, Error, PartialEq)]
pub(super) enum HomeExpansionError {
    #[error("begins with `{0}`, and HOME is not set: write the whole path")]
    Unset(String),
    #[error("begins with `{0}`, which is not expanded: write the whole path")]
    OtherUser(String),
}

/// Expands a leading `~` or `$HOME` to `home`, the current user's home directory.
pub(super) fn expand(text: &str, home: Option<OsString>) -> Result<PathBuf, HomeExpansionError> {
    let literal = PathBuf::from(text);
    let (first, rest) = text.split_once('/').unwrap_or((text, ""));
    let is_home = HOME.contains(&first);
    let is_another_home = first.starts_with('~') && !is_home && !rest.is_empty();
    if !is_home && !is_another_home || holds_data(&literal) {
        return Ok(literal);
    }
    if is_another_home {
        return Err(HomeExpansionError::OtherUser(first.to_owned()));
    }
    let home = home.map(PathBuf::from).filter(|home| home.is_absolute());
    let home = home.ok_or_else(|| HomeExpansionError::Unset(first.to_owned()))?;
    Ok(home.join(rest.trim_start_matches('/')))
}

/// Returns whether a path was left unexpanded because data exists under its literal name.
pub(super) fn is_literal(path: &Path) -> bool {
    HOME.iter().any(|home| path.starts_with(home))
}

fn holds_data(path: &Path) -> bool {
    match fs::read_dir(path) {
        Ok(mut entries) => entries.next().is_some(),
        Err(_) => path.is_file(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_home_is_expanded_only_at_the_start() {
        let expand = |text: &str| expand(text, Some("/home/kms".into()));
        for (text, expected) in [
            ("~", "/home/kms"),
            ("~/data", "/home/kms/data"),
            ("~//data", "/home/kms/data"),
            ("$HOME/data", "/home/kms/data"),
            ("${HOME}/data", "/home/kms/data"),
            ("/srv/~/data", "/srv/~/data"),
            ("$HOMER/data", "$HOMER/data"),
            ("~lock", "~lock"),
            ("data", "data"),
        ] {
            assert_eq!(expand(text), Ok(expected.into()), "{text}");
        }
        assert_eq!(expand("~kms/data"), Err(HomeExpansionError::OtherUser("~kms".into())));
        for home in [None, Some(""), Some("relative")] {
            let result = super::expand("~/data", home.map(OsString::from));
            assert_eq!(result, Err(HomeExpansionError::Unset("~".into())));
        }
    }

    #[test]
    fn only_files_and_non_empty_directories_count_as_data() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        fs::create_dir_all(path("~/empty")).unwrap();
        fs::write(path("~/pin"), "1234").unwrap();
        assert!(holds_data(&path("~")) && holds_data(&path("~/pin")));
        assert!(!holds_data(&path("~/empty")) && !holds_data(&path("~/missing")));
        assert!(is_literal(Path::new("~/data")) && !is_literal(Path::new("/home/kms/~")));
    }
}
