//! Runs other programs. Prints each command first; a failure names the command.

use std::fmt;
use std::io::{self, BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// Why an xtask command failed, as a message for the person who typed it.
#[derive(Debug)]
pub(crate) struct Failure(pub(crate) String);

pub(crate) type Outcome<T = ()> = Result<T, Failure>;

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Failure {}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        Self(error.to_string())
    }
}

/// Returns the root of the checkout in which `cargo xtask` was run. It is determined at run time,
/// because checkouts that share a target directory can also share one xtask binary.
pub(crate) fn root() -> PathBuf {
    let here = std::env::var_os("CARGO_MANIFEST_DIR");
    let here = here.map_or_else(|| PathBuf::from(env!("CARGO_MANIFEST_DIR")), PathBuf::from);
    here.parent().expect("xtask is a folder of the checkout").to_owned()
}

/// A command for the cargo that started xtask, run in the root of the checkout.
pub(crate) fn cargo(arguments: &[&str]) -> Command {
    let mut command = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    command.args(arguments).current_dir(root());
    command
}

pub(crate) fn program(name: impl AsRef<std::ffi::OsStr>, arguments: &[&str]) -> Command {
    let mut command = Command::new(name);
    command.args(arguments).current_dir(root());
    command
}

/// Runs a command with inherited output. Fails if its exit status is not zero.
pub(crate) fn run(command: &mut Command) -> Outcome {
    announce(command);
    let status =
        command.status().map_err(|error| Failure(format!("{}: {error}", name(command))))?;
    if status.success() {
        Ok(())
    } else {
        Err(Failure(format!("`{}` failed: {status}", line(command))))
    }
}

/// Runs a command, printing each line of its standard output and also passing it to the callback.
pub(crate) fn run_and_inspect(command: &mut Command, mut on_line: impl FnMut(&str)) -> Outcome {
    run_and_capture(command, |line| {
        println!("{line}");
        on_line(line);
    })
}

/// Runs a command and passes each line of its standard output to the callback without printing it.
pub(crate) fn run_and_capture(command: &mut Command, mut on_line: impl FnMut(&str)) -> Outcome {
    announce(command);
    let mut child = command
        .stdout(Stdio::piped())
        .spawn()
        .map_err(|error| Failure(format!("{}: {error}", name(command))))?;
    let output = child.stdout.take().expect("standard output is piped");
    for text in BufReader::new(output).split(b'\n') {
        let text = text?;
        on_line(&String::from_utf8_lossy(&text));
    }
    let status = child.wait()?;
    if status.success() {
        Ok(())
    } else {
        Err(Failure(format!("`{}` failed: {status}", line(command))))
    }
}

/// The trimmed output of a program that must succeed.
pub(crate) fn read(command: &mut Command) -> Outcome<String> {
    let output = command.stderr(Stdio::inherit()).output();
    let output = output.map_err(|error| Failure(format!("{}: {error}", name(command))))?;
    if !output.status.success() {
        return Err(Failure(format!("`{}` failed: {}", line(command), output.status)));
    }
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

/// The paths of the checkout's files that Git does not ignore, relative to its root.
pub(crate) fn repository_files() -> Outcome<Vec<String>> {
    let list = ["ls-files", "--cached", "--others", "--exclude-standard"];
    let files = read(&mut program("git", &list))?;
    Ok(files.lines().filter(|file| root().join(file).is_file()).map(str::to_owned).collect())
}

/// Whether a program can be started by its bare name.
pub(crate) fn on_path(program: &str) -> bool {
    std::env::var_os("PATH").is_some_and(|path| {
        std::env::split_paths(&path).any(|folder| folder.join(program).is_file())
    })
}

pub(crate) fn is_root() -> bool {
    read(&mut program("id", &["-u"])).is_ok_and(|user| user == "0")
}

fn announce(command: &Command) {
    println!("$ {}", line(command));
}

fn name(command: &Command) -> String {
    Path::new(command.get_program())
        .file_name()
        .map_or_else(String::new, |name| name.to_string_lossy().into_owned())
}

fn line(command: &Command) -> String {
    let mut line = name(command);
    for argument in command.get_args() {
        line.push(' ');
        line.push_str(&argument.to_string_lossy());
    }
    line
}
