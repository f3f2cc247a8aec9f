//! A real ext4 file system under a node's data directory that can lose power.
//!
//! The image is a sparse file behind a loop device. `EXT4_IOC_SHUTDOWN` without a flush of the
//! journal has the effect of a power loss: unsynced data is lost, and the next mount replays the
//! journal. It needs root and loop devices.

use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;

use crate::program::{ProgramError, run};
use crate::tools;

/// Prefix of the temporary directories. The process id follows it, so that leftovers of dead
/// processes can be recognised.
const PREFIX: &str = "strongroom-ext4-";

/// A loop-mounted ext4 file system. Dropping it unmounts lazily.
#[derive(Debug)]
pub struct Ext4 {
    mounted_at: PathBuf,
    mounted: bool,
    folder: Option<TempDir>,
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
    /// Mounts a new file system at `dir` and moves the directory's contents onto it.
    pub fn mount_at(dir: &Path, mebibytes: u64) -> Self {
        assert!(rustix::process::geteuid().is_root(), "this test needs root, for loop devices");
        remove_leftovers();
        let folder = TempDir::with_prefix(prefix()).expect("a temporary folder");
        let (mount_point, aside) = (dir.to_path_buf(), folder.path().join("aside"));
        run(Command::new("cp").arg("-a").arg(dir).arg(&aside)).expect("it can be copied");
        for entry in fs::read_dir(dir).expect("it is a directory").flatten() {
            let (path, kind) = (entry.path(), entry.file_type().expect("the file exists"));
            let removed =
                if kind.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) };
            removed.expect("it can be removed");
        }
        let created =
            Self::make(folder, &mount_point, mebibytes).unwrap_or_else(|error| panic!("{error}"));
        // Do not let `cp` create sparse files, because the write-ahead log relies on its disk space
        // being preallocated.
        let mut copy = Command::new("cp");
        run(copy.args(["-aT", "--sparse=never"]).arg(&aside).arg(&mount_point))
            .expect("it is copied back");
        fs::remove_dir_all(&aside).expect("it can be removed");
        run(Command::new("sync").arg("-f").arg(&mount_point)).expect("it can be synced");
        created
    }

    /// Creates an ext4 disk image in `folder` and mounts it at `at`, which may be relative to
    /// `folder`.
    fn make(folder: TempDir, at: &Path, mebibytes: u64) -> Result<Self, ProgramError> {
        let mounted_at = folder.path().join(at);
        fs::create_dir_all(&mounted_at).map_err(ProgramError::io("the mount point"))?;
        let image = folder.path().join("image");
        let file = fs::File::create(&image).map_err(ProgramError::io("the image"))?;
        file.set_len(mebibytes << 20).map_err(ProgramError::io("the image"))?;
        let mut created = Self { mounted_at, mounted: false, folder: Some(folder) };
        run(Command::new("mkfs.ext4").args(["-q", "-F", "-m", "0"]).arg(&image))?;
        created.mount()?;
        Ok(created)
    }

    /// Simulates a power loss of all these disks at the same moment.
    pub fn power_off(disks: &[Self]) {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let source = include_str!("tools/power_off.c");
        let program = tools::build(source, "power_off", &[], folder.path());
        let mut canaries = Vec::new();
        for disk in disks {
            let path = disk.canary_path();
            let mut file = fs::File::create(&path).expect("the canary file is created");
            file.write_all(b"never synced").expect("the canary file is written");
            canaries.push(path);
        }
        let off = run(Command::new(program).args(disks.iter().map(|disk| &disk.mounted_at)));
        off.unwrap_or_else(|error| panic!("the power is still on: {error}"));
        for canary in canaries {
            let written = fs::File::create(canary.with_extension("late"));
            assert!(written.is_err(), "{} still takes writes", canary.display());
        }
    }

    /// Remounts the file system after a power loss. No process may still be using it.
    pub fn power_on(&mut self) {
        self.unmount().and_then(|()| self.mount()).unwrap_or_else(|error| panic!("{error}"));
        // Check that the simulated power loss really discarded unsynced data.
        let survived = fs::read(self.canary_path()).is_ok_and(|bytes| !bytes.is_empty());
        assert!(!survived, "unsynced data survived the power loss");
        let _ = fs::remove_file(self.canary_path());
    }

    /// Fills the file system until only `mebibytes` are free. `None` releases the space again.
    pub fn limit_free_space(&self, mebibytes: Option<u64>) {
        let ballast = self.mounted_at.join("ballast.log");
        let _ = fs::remove_file(&ballast);
        let Some(leave) = mebibytes else { return };
        let free = rustix::fs::statvfs(&self.mounted_at).expect("it is mounted");
        let free = free.f_bavail * free.f_frsize;
        let take = free.saturating_sub(leave << 20).to_string();
        let created = run(Command::new("fallocate").args(["-l", &take]).arg(&ballast));
        // Allocating the filler file can fail with ENOSPC if another process writes at the same
        // time. That is harmless: the file keeps the blocks that it got, so the disk is full
        // anyway.
        if let Err(error) = created {
            assert!(leave == 0 && error.to_string().contains("No space"), "{error}");
        }
    }

    fn canary_path(&self) -> PathBuf {
        self.mounted_at.join("witness.log")
    }

    fn mount(&mut self) -> Result<(), ProgramError> {
        let image = self.folder.as_ref().expect("set until drop").path().join("image");
        run(Command::new("mount").args(["-o", "loop"]).arg(image).arg(&self.mounted_at))?;
        self.mounted = true;
        Ok(())
    }

    fn unmount(&mut self) -> Result<(), ProgramError> {
        run(Command::new("umount").arg(&self.mounted_at))?;
        self.mounted = false;
        Ok(())
    }
}

impl Drop for Ext4 {
    fn drop(&mut self) {
        if self.mounted {
            // Unmount lazily, because a failed test may have left processes with open files.
            let _ = run(Command::new("umount").arg("-l").arg(&self.mounted_at));
        }
        if std::thread::panicking()
            && let Some(folder) = self.folder.take()
        {
            println!("kept: {}", folder.keep().join("image").display());
        }
    }
}
