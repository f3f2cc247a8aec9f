//! Simulates a container with a local process. It gets read-only image files, its pod's volumes and
//! network, its own PID namespace, and the user and capabilities set in the pod template.
//!
//! The image is this machine's `/usr` with the program under test. Limits on system calls and
//! resources are not modelled.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use tokio::process::{Child, Command};
use tokio::time::{Instant, sleep};

use super::template::SecurityContext;
use crate::machine::{Machine, descendant, quoted, quoted_path};

/// The image's entry point. Must match the Dockerfile.
pub(super) const ENTRY_POINT: &str = "strongroom";
const SEARCH_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// The parameters of a container.
#[derive(Debug)]
pub(super) struct ContainerConfig {
    pub(super) pod: String,
    /// The network namespace of the pod.
    pub(super) network: String,
    /// The binary to install in the simulated image, or a directory of binaries.
    pub(super) program: PathBuf,
    pub(super) argv: Vec<String>,
    pub(super) env: BTreeMap<String, String>,
    pub(super) mounts: Vec<Mount>,
    pub(super) user: SecurityContext,
    /// An empty directory on which the container's root file system is mounted.
    pub(super) root: PathBuf,
    pub(super) etc: PathBuf,
    pub(super) log: PathBuf,
    /// The script that runs a command in the container.
    pub(super) exec: PathBuf,
}

#[derive(Debug)]
pub(super) struct Mount {
    pub(super) source: PathBuf,
    pub(super) target: String,
    pub(super) read_only: bool,
}

#[derive(Debug)]
pub(super) struct Container {
    child: Child,
    /// The host process id of the container's PID 1.
    init_pid: u32,
    exec: PathBuf,
}

impl ContainerConfig {
    /// Returns the shell script that mounts the container's files and then execs its command as PID
    /// 1.
    fn script(&self) -> String {
        let mut script = format!(
            "set -e\nroot={root}\nmount -t tmpfs -o mode=0755 image $root\ncd $root\n\
             mkdir usr etc proc dev tmp var run\nchmod 1777 tmp\n\
             for dir in bin sbin lib lib32 lib64; do\n\
             if [ -L /$dir ]; then cp -P /$dir .; elif [ -d /$dir ]; then\n\
             mkdir $dir; mount --bind -o ro /$dir $dir; fi; done\n\
             mount --bind -o ro /usr usr\n\
             {programs}\
             mount --bind {etc} etc\nmount --bind /dev dev\nmount -t proc proc proc\n",
            root = quoted_path(&self.root),
            programs = self.programs(),
            etc = quoted_path(&self.etc),
        );
        for Mount { source, target, read_only } in &self.mounts {
            let target = quoted(target.trim_start_matches('/'));
            let mount_options = if *read_only { "-o ro " } else { "" };
            let source = quoted_path(source);
            let _ = writeln!(
                script,
                "mkdir -p {target}\nmount --bind {mount_options}{source} {target}"
            );
        }
        if self.user.read_only_root_filesystem {
            script += "mount -o remount,bind,ro etc\nmount -o remount,ro $root\n";
        }
        let args: Vec<_> = self.argv.iter().map(|word| quoted(word)).collect();
        let (confined, args) = (self.confinement_prefix(), args.join(" "));
        script + &format!("hostname {}\nexec chroot . {confined} {args}\n", quoted(&self.pod))
    }

    fn programs(&self) -> String {
        let program = quoted_path(&self.program);
        if self.program.is_dir() {
            return format!("mount --bind -o ro {program} usr/local/bin\n");
        }
        format!(
            "mount -t tmpfs -o mode=0755 image usr/local/bin\n\
             touch usr/local/bin/{ENTRY_POINT}\n\
             mount --bind {program} usr/local/bin/{ENTRY_POINT}\n"
        )
    }

    /// The command prefix that sets the container's user, variables and capabilities.
    fn confinement_prefix(&self) -> String {
        let SecurityContext { run_as_user, run_as_group, fs_group, .. } = self.user;
        let (user, group) = (run_as_user.unwrap_or(0), run_as_group.unwrap_or(0));
        let groups = fs_group.map_or("--clear-groups".into(), |group| format!("--groups={group}"));
        let env: Vec<_> =
            self.env.iter().map(|(name, value)| quoted(&format!("{name}={value}"))).collect();
        format!(
            "env -i PATH={SEARCH_PATH} HOSTNAME={} HOME=/ {} setpriv --reuid={user} --regid={group} \
             {groups} --inh-caps=-all --bounding-set=-all --no-new-privs --",
            quoted(&self.pod),
            env.join(" ")
        )
    }
}

impl Container {
    /// Starts the container and waits until its PID 1 has exec'd the command or exited.
    pub(super) async fn start(machine: &Machine, config: &ContainerConfig) -> Self {
        let log = File::options().create(true).append(true).open(&config.log).expect("a log file");
        let errors = log.try_clone().expect("a file can be opened twice");
        let prefix = machine.prefix();
        let mut child = Command::new(&prefix[0])
            .args(&prefix[1..])
            .arg("nsenter")
            .arg(format!("--net=/run/netns/{}", config.network))
            .args(["--", "unshare", "--mount", "--uts", "--ipc", "--pid", "--fork"])
            .args(["sh", "-c", &config.script()])
            .stdin(Stdio::null())
            .stdout(log)
            .stderr(errors)
            .spawn()
            .expect("nsenter is there");
        let parent = child.id().expect("it was not awaited");
        let deadline = Instant::now() + Duration::from_secs(30);
        let init_pid = loop {
            // The container's PID 1 is a grandchild: `nsenter` and `unshare` each fork once to
            // enter a PID namespace.
            let init_pid = descendant(parent, 2);
            if let Some(init_pid) =
                init_pid.filter(|init_pid| is_program(*init_pid, &config.argv[0]))
            {
                break init_pid;
            }
            if let Ok(Some(_)) = child.try_wait() {
                break 0;
            }
            assert!(Instant::now() < deadline, "{} does not start: {config:?}", config.pod);
            sleep(Duration::from_millis(5)).await;
        };
        let script = format!(
            "#!/bin/sh\nexec nsenter --target {init_pid} --mount --uts --ipc --net --pid --root --wd -- \
             {} \"$@\"\n",
            config.confinement_prefix()
        );
        fs::write(&config.exec, script).expect("written");
        fs::set_permissions(&config.exec, fs::Permissions::from_mode(0o755))
            .expect("permissions are set");
        Self { child, init_pid, exec: config.exec.clone() }
    }

    pub(super) fn signal(&self, signal: Signal) {
        let init_pid = i32::try_from(self.init_pid).ok().and_then(Pid::from_raw);
        if let Some(init_pid) = init_pid.filter(|_| self.child.id().is_some()) {
            // Ignore errors, because the process may already have exited.
            let _ = kill_process(init_pid, signal);
        }
    }

    /// Waits until all of the container's processes have exited.
    pub(super) async fn wait(&mut self) {
        self.child.wait().await.expect("a child can be awaited");
    }

    /// Returns a command that runs inside the container, as a lifecycle hook does.
    pub(super) fn command(&self, args: &[String]) -> Command {
        let mut command = Command::new(&self.exec);
        command.args(args).stdin(Stdio::null());
        command
    }
}

/// Whether the container's setup shell has exec'd the program `name`.
fn is_program(process: u32, name: &str) -> bool {
    let line = fs::read(format!("/proc/{process}/cmdline")).unwrap_or_default();
    let word = line.split(|byte| *byte == 0).next().unwrap_or_default();
    let root = fs::read_link(format!("/proc/{process}/root")).unwrap_or_default();
    word == name.as_bytes() && root != Path::new("/")
}

/// Expands variables as the kubelet does (`third_party/forked/golang/expansion`): `$(NAME)` becomes
/// its value and `$$` a dollar sign. Unknown names are left unchanged.
pub(super) fn expand(text: &str, env: &BTreeMap<String, String>) -> String {
    let (mut expanded, mut rest) = (String::new(), text);
    while let Some(dollar) = rest.find('$') {
        expanded += &rest[..dollar];
        rest = &rest[dollar + 1..];
        if let Some(after) = rest.strip_prefix('$') {
            expanded.push('$');
            rest = after;
        } else if let Some((name, after)) =
            rest.strip_prefix('(').and_then(|inner| inner.split_once(')'))
        {
            match env.get(name) {
                Some(value) => expanded += value,
                None => {
                    let _ = write!(expanded, "$({name})");
                }
            }
            rest = after;
        } else {
            expanded.push('$');
        }
    }
    expanded + rest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variables_are_expanded_as_the_kubelet_does() {
        let env = BTreeMap::from([("POD_NAME".to_owned(), "kms-0".to_owned())]);
        let table = [
            ("/etc/$(POD_NAME).toml", "/etc/kms-0.toml"),
            ("$$(POD_NAME)", "$(POD_NAME)"),
            ("$(OTHER) $POD_NAME $", "$(OTHER) $POD_NAME $"),
            ("$(POD_NAME", "$(POD_NAME"),
        ];
        for (text, expanded) in table {
            assert_eq!(expand(text, &env), expanded);
        }
    }
}
