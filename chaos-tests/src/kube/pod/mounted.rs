//! The mounted volumes of a simulated pod. Their files are updated when the `ConfigMap` or Secret
//! behind them changes.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::time::sleep;

use super::super::template::{PodSpec, Source};
use super::super::volumes::{self, Files, MountError, PodFields};
use super::super::world::World;
use crate::machine::quoted_path;
use crate::sync::lock;

/// How often the simulated kubelet copies `ConfigMap` and Secret changes into mounted volumes. A
/// real kubelet takes up to a minute.
pub(super) const REFRESH_INTERVAL: Duration = Duration::from_secs(2);

pub(super) struct Volumes<'a> {
    pod: &'a str,
    spec: &'a PodSpec,
    fields: &'a PodFields,
    folder: PathBuf,
    /// The files last written to each volume, used to detect changes.
    written: BTreeMap<String, Files>,
    number: usize,
}

impl<'a> Volumes<'a> {
    /// Returns when all volumes are mounted.
    pub(super) async fn mount(
        pod: &'a str,
        spec: &'a PodSpec,
        fields: &'a PodFields,
        world: &World,
        folder: &Path,
    ) -> Self {
        let folder = folder.join("volumes");
        let mut volumes = Self { pod, spec, fields, folder, written: BTreeMap::new(), number: 0 };
        for volume in &spec.volumes {
            let path = volumes.folder.join(&volume.name);
            fs::create_dir_all(&path).expect("the directory is created");
            if let Source::EmptyDir(empty) = &volume.source {
                let size = if empty.medium == "Memory" { "size=16m," } else { "" };
                let group = volumes.group().unwrap_or(0);
                let mount_command = format!("mount -t tmpfs -o {size}mode=3777,gid={group} volume");
                let result =
                    world.machine.run(&format!("{mount_command} {}", quoted_path(&path))).await;
                result.unwrap_or_else(|error| panic!("{error}"));
            }
        }
        // Like the kubelet, retry mounting until every required `ConfigMap` and Secret exists.
        while let Err(error) = volumes.try_refresh(world) {
            world.log_event(pod, &error.to_string());
            sleep(REFRESH_INTERVAL).await;
        }
        volumes
    }

    /// Updates the mounted files. If their `ConfigMap` or Secret was deleted, the old files remain.
    pub(super) fn refresh(&mut self, world: &World) {
        if let Err(error) = self.try_refresh(world) {
            world.log_event(self.pod, &error.to_string());
        }
    }

    fn try_refresh(&mut self, world: &World) -> Result<(), MountError> {
        for volume in &self.spec.volumes {
            let files = volumes::content(&volume.source, &lock(&world.objects), self.fields)?;
            let Some(files) = files.filter(|files| self.written.get(&volume.name) != Some(files))
            else {
                continue;
            };
            self.number += 1;
            volumes::write(&self.folder.join(&volume.name), &files, self.group(), self.number);
            self.written.insert(volume.name.clone(), files);
        }
        Ok(())
    }

    fn group(&self) -> Option<u32> {
        self.spec.security_context.fs_group
    }
}
