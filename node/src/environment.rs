//! Sets the environment variables configured in `[hsm.environment]` for the PKCS#11 module. Some
//! modules read them as soon as they are loaded, so the program re-executes itself with the
//! variables set, before it starts any thread.

use std::collections::BTreeMap;
use std::io;
use std::os::unix::process::CommandExt;
use std::process::Command;

/// Restarts this process with the same arguments and environment. Returns only on failure.
pub(crate) fn restart() -> io::Error {
    execute(&BTreeMap::new())
}

/// Re-executes this process with the variables set. Returns only if they are already set, or on
/// failure.
pub(crate) fn apply(variables: &BTreeMap<String, String>) -> io::Result<()> {
    let set = variables.iter().all(|(name, value)| {
        std::env::var_os(name).is_some_and(|present| present == std::ffi::OsStr::new(value))
    });
    if set {
        return Ok(());
    }
    Err(execute(variables))
}

fn execute(variables: &BTreeMap<String, String>) -> io::Error {
    let mut args = std::env::args_os();
    let name = args.next().unwrap_or_else(|| "strongroom".into());
    let program = match std::env::current_exe() {
        Ok(program) if program.exists() => program,
        // The executable was replaced on disk. Re-execute the running version, to avoid an
        // unintended upgrade.
        Ok(_) => "/proc/self/exe".into(),
        Err(error) => return error,
    };
    Command::new(program).arg0(name).args(args).envs(variables).exec()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    /// Tells a copy of the test binary to replace itself on disk and then re-execute.
    const REPLACED: &str = "STRONGROOM_TEST_REPLACED";
    const AGAIN: &str = "STRONGROOM_TEST_AGAIN";

    #[test]
    fn a_program_that_was_replaced_on_disk_starts_again() {
        if std::env::var_os(AGAIN).is_some() {
            return;
        }
        if let Some(copy) = std::env::var_os(REPLACED) {
            fs::remove_file(&copy).unwrap();
            fs::write(&copy, "another program").unwrap();
            let error = execute(&BTreeMap::from([(AGAIN.to_owned(), String::new())]));
            panic!("re-executing failed: {error}");
        }
        let folder = tempfile::tempdir().unwrap();
        let copy = folder.path().join("program");
        fs::copy(std::env::current_exe().unwrap(), &copy).unwrap();
        let name = "environment::tests::a_program_that_was_replaced_on_disk_starts_again";
        let output = Command::new(&copy).args(["--exact", name]).env(REPLACED, &copy).output();
        let output = output.unwrap();
        let stdout = String::from_utf8_lossy(&output.stdout);
        assert!(output.status.success() && stdout.contains("1 passed"), "{stdout}");
    }
}
