//! Finds mistakes in the set-up of SoftHSM, which reports nearly all of them as
//! `CKR_GENERAL_ERROR` or as an empty list of tokens.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use crate::error::OpenError;

/// Where Debian and other distributions keep SoftHSM's configuration.
const SYSTEM_FILES: [&str; 2] = ["/etc/softhsm/softhsm2.conf", "/etc/softhsm2.conf"];

#[derive(Debug, thiserror::Error)]
enum SetupError {
    #[error(
        "SoftHSM cannot read its configuration {0}: {1}. Write the line `directories.tokendir = \
         DIRECTORY` to a file that the server's user can read, and name it as SOFTHSM2_CONF in \
         [hsm.environment]"
    )]
    UnreadableConfig(PathBuf, io::Error),
    #[error("SoftHSM's configuration {0} {1}")]
    InvalidConfig(PathBuf, &'static str),
    #[error(
        "SoftHSM cannot read the token directory {directory}, which {config} names: {error}. It \
         must exist and belong to the server's user"
    )]
    UnreadableDirectory { directory: PathBuf, config: PathBuf, error: io::Error },
    #[error(
        "SoftHSM has no token yet: as the server's user, and with SOFTHSM2_CONF set to {0}, run \
         `softhsm2-util --init-token --free --label LABEL`"
    )]
    NoToken(PathBuf),
    #[error(
        "SoftHSM cannot open the token {0}: {1}. If another user created it for this node, give it \
         to the server's user with `chown -R`"
    )]
    InaccessibleToken(PathBuf, io::Error),
}

/// Adds the likely cause to an error from loading `module` or finding its token, if it is SoftHSM.
pub(super) fn explain(module: &Path, mut error: OpenError) -> OpenError {
    if let OpenError::ModuleFailed { advice, .. } | OpenError::NoSuchToken { advice, .. } =
        &mut error
        && module.file_name().is_some_and(|name| name.to_string_lossy().contains("softhsm"))
        && let Err(mistake) = check_setup(&config_file())
    {
        *advice = mistake.to_string();
    }
    error
}

/// Returns why SoftHSM cannot store keys in the token with this serial number, if it cannot.
pub(super) fn write_problem(serial: &str) -> Option<String> {
    let tokens = token_directories(&config_file()).ok()?;
    // SoftHSM names a token's directory with a UUID that ends with the serial number.
    let token =
        tokens.iter().find(|token| token.to_string_lossy().replace('-', "").ends_with(serial))?;
    let error = access_error(token)?;
    Some(format!(
        "SoftHSM cannot write to {}: {error}. Give the server's user write access",
        token.display()
    ))
}

/// Returns the configuration file that SoftHSM reads in this process.
fn config_file() -> PathBuf {
    if let Some(file) = std::env::var_os("SOFTHSM2_CONF") {
        return file.into();
    }
    let personal = std::env::var_os("HOME")
        .map(|home| Path::new(&home).join(".config/softhsm2/softhsm2.conf"));
    let mut files = personal.into_iter().chain(SYSTEM_FILES.map(PathBuf::from));
    files.find(|file| file.exists()).unwrap_or_else(|| SYSTEM_FILES[0].into())
}

fn check_setup(config: &Path) -> Result<(), SetupError> {
    let tokens = token_directories(config)?;
    if tokens.is_empty() {
        return Err(SetupError::NoToken(config.into()));
    }
    for token in tokens {
        if let Some(error) = access_error(&token) {
            return Err(SetupError::InaccessibleToken(token, error));
        }
    }
    Ok(())
}

fn access_error(token: &Path) -> Option<io::Error> {
    let error = File::options().read(true).write(true).open(token.join("token.object")).err()?;
    // The database backend has no such file.
    (error.kind() != io::ErrorKind::NotFound).then_some(error)
}

fn token_directories(config: &Path) -> Result<Vec<PathBuf>, SetupError> {
    let bytes =
        fs::read(config).map_err(|error| SetupError::UnreadableConfig(config.into(), error))?;
    let text = String::from_utf8_lossy(&bytes);
    let directory =
        token_store(&text).map_err(|rule| SetupError::InvalidConfig(config.into(), rule))?;
    let entries = fs::read_dir(directory).map_err(|error| SetupError::UnreadableDirectory {
        directory: directory.into(),
        config: config.into(),
        error,
    })?;
    Ok(entries.flatten().map(|entry| entry.path()).filter(|path| path.is_dir()).collect())
}

/// Returns the directory of all tokens from a configuration, or the rule that the text breaks.
fn token_store(config: &str) -> Result<&str, &'static str> {
    let setting = |wanted: &str| {
        let mut settings =
            config.lines().filter_map(|line| line.split('#').next()?.split_once('='));
        settings.rfind(|(name, _)| name.trim() == wanted).map(|(_, value)| value.trim())
    };
    if !matches!(setting("objectstore.backend"), None | Some("file" | "db")) {
        return Err("must set `objectstore.backend` to `file` or `db`");
    }
    if !matches!(setting("log.level"), None | Some("ERROR" | "WARNING" | "INFO" | "DEBUG")) {
        return Err("must set `log.level` to ERROR, WARNING, INFO or DEBUG");
    }
    match setting("directories.tokendir") {
        None if config.starts_with('\u{feff}') => Err("must not begin with a byte-order mark"),
        None | Some("") => Err("must have the line `directories.tokendir = DIRECTORY`"),
        Some(path) if path.starts_with(['"', '\'', '~', '$']) => {
            Err("must give `directories.tokendir` as a plain path, without quotes, `~` or `$`")
        }
        Some(path) => Ok(path),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_mistake_in_the_setup_is_named() {
        let folder = tempfile::tempdir().unwrap();
        let config = folder.path().join("conf");
        assert!(
            check_setup(&config).unwrap_err().to_string().contains("cannot read its configuration")
        );
        let valid = format!("directories.tokendir = {}", folder.path().display());
        for (text, expected) in [
            (format!("# {valid}"), "must have the line"),
            (format!("\u{feff}{valid}"), "byte-order mark"),
            ("directories.tokendir = \"/tokens\"".into(), "without quotes"),
            (format!("{valid}\nobjectstore.backend = files"), "`file` or `db`"),
            (format!("{valid}\nlog.level = info"), "`log.level`"),
            (format!("{valid}/missing"), "cannot read the token directory"),
            (format!("{valid}/missing\r\n{valid} # the last one counts\r\n"), "--init-token"),
        ] {
            fs::write(&config, &text).unwrap();
            let mistake = check_setup(&config).unwrap_err().to_string();
            assert!(mistake.contains(expected), "{text}: {mistake}");
        }
        fs::create_dir(folder.path().join("token")).unwrap();
        check_setup(&config).unwrap();
    }
}
