//! Runs commands in a pseudoterminal, to test their interactive behaviour.

use std::fs::File;
use std::io::{Read, Write};
use std::os::fd::OwnedFd;
use std::process::{Child, Command, ExitStatus};

use rustix::pty::{OpenptFlags, grantpt, ioctl_tiocgptpeer, openpt, unlockpt};
use rustix::termios::{Winsize, tcsetwinsize};

/// Runs a command in a terminal that is `columns` wide and returns its output.
pub fn run_with_width(mut command: Command, columns: u16) -> String {
    let (master, slave) = open_pty(columns);
    let child = command.stdout(slave).spawn().expect("the program runs");
    // `command` keeps the terminal's slave end open, which would prevent end-of-file.
    drop(command);
    let (status, text) = read_until_exit(master, child);
    assert!(status.success(), "{status}: {text}");
    text
}

/// Runs an interactive command, enters `line` at its prompt, and returns the exit status and
/// terminal output.
pub fn run_with_input(mut command: Command, line: &str) -> (ExitStatus, String) {
    let (mut master, slave) = open_pty(100);
    let end = || slave.try_clone().expect("a file descriptor");
    let child = command.stdin(end()).stdout(end()).stderr(end()).spawn().expect("the process runs");
    drop((command, slave));
    // The terminal buffers the input until the command reads it.
    master.write_all(format!("{line}\n").as_bytes()).expect("the terminal accepts input");
    read_until_exit(master, child)
}

/// Opens a pseudoterminal and returns its master and slave ends.
fn open_pty(columns: u16) -> (File, OwnedFd) {
    let flags = OpenptFlags::RDWR | OpenptFlags::NOCTTY;
    let master = openpt(flags).expect("a pseudoterminal");
    grantpt(&master).expect("this process is the owner");
    unlockpt(&master).expect("this process is the owner");
    let slave = ioctl_tiocgptpeer(&master, flags).expect("it is unlocked");
    let size = Winsize { ws_row: 24, ws_col: columns, ws_xpixel: 0, ws_ypixel: 0 };
    tcsetwinsize(&slave, size).expect("it is a terminal");
    (master.into(), slave)
}

fn read_until_exit(mut master: File, mut child: Child) -> (ExitStatus, String) {
    let mut text = Vec::new();
    // On Linux, reading a closed pseudoterminal ends with an error instead of end-of-file.
    let _ = master.read_to_end(&mut text);
    let status = child.wait().expect("it is a child");
    (status, String::from_utf8(text).expect("the output is UTF-8"))
}
