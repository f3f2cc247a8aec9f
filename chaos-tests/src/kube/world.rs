//! State shared by all simulated pods: the host's namespaces, a working directory and the API
//! objects.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;
use std::time::Instant;

use super::objects::Objects;
use super::template::{KeyRef, StringMap};
use crate::machine::Machine;
use crate::sync::lock;

/// The Kubernetes namespace in which the chart is installed.
pub const NAMESPACE: &str = "kms";

#[derive(Debug)]
pub(super) struct World {
    pub(super) machine: Machine,
    pub(super) folder: PathBuf,
    pub(super) objects: Mutex<Objects>,
    pub(super) started: Instant,
}

impl World {
    /// Sets up the simulator's working directory, `folder`, with the files that simulated pods and
    /// test scripts need.
    pub(super) fn new(machine: Machine, folder: PathBuf) -> Self {
        for name in ["bin", "claims", "etc", "exec", "logs", "operator", "pods", "requests"] {
            fs::create_dir(folder.join(name)).expect("the directory is created");
        }
        populate_etc(&folder);
        Self { machine, folder, objects: Mutex::default(), started: Instant::now() }
    }

    pub(super) fn text(
        &self,
        of: impl Fn(&Objects) -> &BTreeMap<String, StringMap>,
        KeyRef { name, key, optional }: &KeyRef,
    ) -> Option<String> {
        let text = of(&lock(&self.objects)).get(name).and_then(|texts| texts.get(key)).cloned();
        assert!(text.is_some() || *optional, "no key {key} in {name}");
        text
    }

    pub(super) fn log(&self, pod: &str) -> PathBuf {
        self.folder.join("logs").join(pod)
    }

    /// Logs an event, as `kubectl get events` would show it.
    pub(super) fn log_event(&self, source: &str, message: &str) {
        let mut log = File::options().create(true).append(true).open(self.log("events"));
        if let Ok(log) = &mut log {
            let _ = writeln!(
                log,
                "{:8.2} {source}: {}",
                self.started.elapsed().as_secs_f64(),
                message.trim()
            );
        }
    }
}

/// Creates the files that pods see in `/etc`.
fn populate_etc(folder: &Path) {
    let etc = folder.join("etc");
    for (name, text) in [
        ("hosts", "127.0.0.1 localhost\n"),
        // Pods resolve host names only from `/etc/hosts`, which the simulator writes in place of
        // DNS.
        ("nsswitch.conf", "passwd: files\ngroup: files\nhosts: files\n"),
        ("passwd", "root:x:0:0:root:/root:/bin/sh\n"),
        ("group", "root:x:0:\n"),
    ] {
        fs::write(etc.join(name), text).expect("written");
    }
    // Pods use the host's `/usr`, so they also need its linker cache and `alternatives` links.
    for name in ["ld.so.cache", "alternatives"] {
        let copied =
            Command::new("cp").arg("-a").arg(Path::new("/etc").join(name)).arg(&etc).output();
        copied.expect("cp is there");
    }
}
