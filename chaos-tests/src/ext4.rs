//! A real ext4 file system under a node's data directory that can lose power.
//!
//! The image is a sparse file behind a loop device. `EXT4_IOC_SHUTDOWN` without a flush of the
//! journal has the effect of a power loss: unsynced data is lost, and the next mount replays the
//! journal. It needs root and loop devices.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

use rustix::fs::{FallocateFlags, fallocate};
use rustix::io::Errno;
use tempfile::TempDir;

use crate::program::{ProgramError, copy_directory, run};
use crate::tools;

/// Prefix of the temporary directories. The process id follows it, so that leftovers of dead
/// processes can be recognised.
const PREFIX: &str = "strongroom-ext4-";

/// A loop-mounted ext4 file system. Dropping it unmounts lazily.
#[derive(Debug)]
pub struct Ext4 {
    mounted_at: PathBuf,
    folder: TempDir,
}

fn prefix() -> String {
    format!("{PREFIX}{}-", std::process::id())
}

/// Unmounts and deletes the disk images left behind by dead test processes.
fn remove_leftovers() {
    let dead = |path: &str| {
        let rest = &path[path.find(PREFIX)? + PREFIX.len()..];
        let process: u32 = rest.split('-').next()?.parse().ok()?;
        (!Path::new("/proc").join(process.to_string()).exists()).then_some(())
    };
    for device in fs::read_dir("/sys/block").into_iter().flatten().flatten() {
        let backing = fs::read_to_string(device.path().join("loop/backing_file"));
        if backing.is_ok_and(|backing| dead(&backing).is_some()) {
            let device = Path::new("/dev").join(device.file_name());
            let _ = run(Command::new("umount").arg("-l").arg(&device));
        }
    }
    for entry in fs::read_dir(std::env::temp_dir()).into_iter().flatten().flatten() {
        if entry.file_name().to_str().is_some_and(|name| dead(name).is_some()) {
            let _ = fs::remove_dir_all(entry.path());
        }
    }
}

impl Ext4 {
    /// Mounts a new file system at `dir`, with a copy of the directory's contents.
    pub fn mount_at(dir: &Path, mebibytes: u64) -> Result<Self, ProgramError> {
        remove_leftovers();
        let folder = TempDir::with_prefix(prefix()).map_err(ProgramError::io("the disk image"))?;
        let image = folder.path().join("image");
        let contents = folder.path().join("contents");
        copy_directory(dir, &contents)?;
        let created = fs::File::create(&image).and_then(|file| file.set_len(mebibytes << 20));
        created.map_err(ProgramError::io("the disk image"))?;
        run(Command::new("mkfs.ext4").args(["-q", "-F", "-m", "0", "-N", "65536"]).arg(&image))?;
        tools::build(include_str!("tools/power_off.c"), "power_off", folder.path())?;
        let disk = Self { mounted_at: dir.to_owned(), folder };
        disk.mount()?;
        copy_directory(&contents, dir)?;
        Ok(disk)
    }

    /// Simulates a power loss of all these disks at the same moment.
    pub fn power_off(disks: &[&Self]) -> Result<(), ProgramError> {
        let Some(first) = disks.first() else { return Ok(()) };
        for disk in disks {
            fs::write(disk.canary_path(), "never synced")
                .map_err(ProgramError::io("the canary"))?;
        }
        let mut power_off = Command::new(first.folder.path().join("power_off"));
        run(power_off.args(disks.iter().map(|disk| &disk.mounted_at))).map(drop)
    }

    /// Remounts the file system after a power loss, and checks that unsynced data was really lost.
    /// No process may still be using the file system.
    pub fn power_on(&self) -> Result<(), ProgramError> {
        run(Command::new("umount").arg(&self.mounted_at))?;
        self.mount()?;
        let survived = fs::read(self.canary_path()).is_ok_and(|bytes| !bytes.is_empty());
        let _ = fs::remove_file(self.canary_path());
        if survived {
            return Err(ProgramError::io("power loss")(io::Error::other("unsynced data survived")));
        }
        Ok(())
    }

    /// Fills the file system until only `mebibytes` are free. `None` releases the space again.
    pub fn limit_free_space(&self, mebibytes: Option<u64>) -> io::Result<()> {
        let ballast = self.mounted_at.join("ballast.log");
        let _ = fs::remove_file(&ballast);
        let Some(leave) = mebibytes else { return Ok(()) };
        let space = rustix::fs::statvfs(&self.mounted_at)?;
        let take = (space.f_bavail * space.f_frsize).saturating_sub(leave << 20).max(1);
        match fallocate(fs::File::create(ballast)?, FallocateFlags::empty(), 0, take) {
            // Another process may have taken some of the space meanwhile. The ballast file keeps
            // the blocks that it got, so the disk is full anyway.
            Err(Errno::NOSPC) if leave == 0 => Ok(()),
            result => Ok(result?),
        }
    }

    fn canary_path(&self) -> PathBuf {
        self.mounted_at.join("canary.log")
    }

    fn mount(&self) -> Result<(), ProgramError> {
        let image = self.folder.path().join("image");
        run(Command::new("mount").args(["-o", "loop"]).arg(image).arg(&self.mounted_at)).map(drop)
    }
}

impl Drop for Ext4 {
    fn drop(&mut self) {
        // Unmount lazily, because a failed test may have left processes with open files.
        let _ = run(Command::new("umount").arg("-l").arg(&self.mounted_at));
    }
}
