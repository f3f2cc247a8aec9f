//! Limits the CPU time of a process with a control group, so that it can stand in for a machine.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

const ROOT: &str = "/sys/fs/cgroup";
/// Short enough that a throttled node misses no heartbeat.
const PERIOD_MICROS: u32 = 20_000;

/// Dropping this lifts the limit.
#[derive(Debug)]
pub struct CpuQuota {
    group: PathBuf,
    process: u32,
    /// The group that the process came from.
    origin: PathBuf,
}

impl CpuQuota {
    /// Gives `process` at most `percent` of one core. This needs root, and either version of cgroups.
    pub fn new(process: u32, percent: u32) -> io::Result<Self> {
        let is_v2 = Path::new(ROOT).join("cgroup.controllers").exists();
        let root = Path::new(ROOT).join(if is_v2 { "" } else { "cpu" });
        let groups = fs::read_to_string(format!("/proc/{process}/cgroup"))?;
        let origin = groups.lines().find_map(|line| {
            let (controllers, path) = line.split_once(':')?.1.split_once(":/")?;
            (is_v2 || controllers.split(',').any(|name| name == "cpu")).then(|| root.join(path))
        });
        let origin = origin.ok_or_else(|| io::Error::other("the process has no CPU controller"))?;
        let group = root.join(format!("strongroom-quota-{process}"));
        fs::create_dir(&group)?;
        let quota = Self { group, process, origin };
        let write = |file: &str, value: String| fs::write(quota.group.join(file), value);
        let micros = PERIOD_MICROS / 100 * percent;
        if is_v2 {
            write("cpu.max", format!("{micros} {PERIOD_MICROS}"))?;
        } else {
            write("cpu.cfs_period_us", PERIOD_MICROS.to_string())?;
            write("cpu.cfs_quota_us", micros.to_string())?;
        }
        write("cgroup.procs", process.to_string())?;
        Ok(quota)
    }
}

impl Drop for CpuQuota {
    fn drop(&mut self) {
        // The process may have ended, and then has left the group.
        let _ = fs::write(self.origin.join("cgroup.procs"), self.process.to_string());
        let _ = fs::remove_dir(&self.group);
    }
}
