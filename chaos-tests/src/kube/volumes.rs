//! The files that the kubelet writes into a pod's volumes.
//!
//! The files of a `ConfigMap`, a Secret or the pod's fields are in a separate folder. `..data`
//! links to it, and each file links through `..data`. A change writes a new folder and replaces the
//! link, so a reader sees either all old files or all new ones
//! (`pkg/volume/util/atomic_writer.go`).

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::{PermissionsExt, chown, symlink};
use std::path::Path;

use thiserror::Error;

use super::objects::Objects;
use super::template::{Fields, Keys, Projection, Source, StringMap};
use crate::machine::HOST_ADDRESS;

/// The fields of a pod that `fieldRef` can name.
#[derive(Clone, Debug)]
pub(super) struct PodFields {
    pub(super) name: String,
    pub(super) namespace: String,
    pub(super) address: String,
    pub(super) node: String,
    pub(super) labels: StringMap,
}

impl PodFields {
    pub(super) fn value(&self, path: &str) -> String {
        let label = path.strip_prefix("metadata.labels['").and_then(|rest| rest.strip_suffix("']"));
        if let Some(label) = label {
            return self.labels.get(label).cloned().unwrap_or_default();
        }
        match path {
            "metadata.name" => self.name.clone(),
            "metadata.namespace" => self.namespace.clone(),
            "status.podIP" | "status.podIPs" => self.address.clone(),
            "spec.nodeName" => self.node.clone(),
            "status.hostIP" => HOST_ADDRESS.to_string(),
            other => panic!("the field {other} is not simulated"),
        }
    }
}

/// The files of a pod volume: maps each file's path to its contents and Unix permissions.
pub(super) type Files = BTreeMap<String, (String, u32)>;

const MODE: u32 = 0o644;

/// A volume refers to a missing `ConfigMap`, Secret or key. The kubelet does not start the
/// container until it exists.
#[derive(Debug, Error)]
pub(super) enum MountError {
    #[error("{0} not found")]
    Object(String),
    #[error("{object} has no key {key}")]
    Key { object: String, key: String },
}

/// Returns the files that a pod volume should contain now, or `None` for an `emptyDir` volume.
/// Fails if a required `ConfigMap` or Secret is missing.
pub(super) fn content(
    source: &Source,
    objects: &Objects,
    pod: &PodFields,
) -> Result<Option<Files>, MountError> {
    let mut files = Files::new();
    match source {
        Source::EmptyDir(_) => return Ok(None),
        Source::ConfigMap(keys) => add_keys(&mut files, keys, &objects.config_maps, MODE)?,
        Source::Secret(keys) => add_keys(&mut files, keys, &objects.secrets, MODE)?,
        Source::DownwardApi(fields) => add_fields(&mut files, fields, pod, MODE),
        Source::Projected(projected) => {
            let mode = projected.default_mode.unwrap_or(MODE);
            for projection in &projected.sources {
                match projection {
                    Projection::ConfigMap(keys) => {
                        add_keys(&mut files, keys, &objects.config_maps, mode)?;
                    }
                    Projection::Secret(keys) => {
                        add_keys(&mut files, keys, &objects.secrets, mode)?;
                    }
                    Projection::DownwardApi(fields) => add_fields(&mut files, fields, pod, mode),
                }
            }
        }
    }
    Ok(Some(files))
}

fn add_keys(
    files: &mut Files,
    keys: &Keys,
    objects: &BTreeMap<String, StringMap>,
    mode: u32,
) -> Result<(), MountError> {
    let mode = keys.default_mode.unwrap_or(mode);
    let Some(texts) = objects.get(&keys.name) else {
        return if keys.optional { Ok(()) } else { Err(MountError::Object(keys.name.clone())) };
    };
    let Some(items) = &keys.items else {
        files.extend(texts.iter().map(|(key, text)| (key.clone(), (text.clone(), mode))));
        return Ok(());
    };
    for item in items {
        match texts.get(&item.key) {
            Some(text) => {
                files.insert(item.path.clone(), (text.clone(), item.mode.unwrap_or(mode)));
            }
            None if keys.optional => {}
            None => {
                return Err(MountError::Key { object: keys.name.clone(), key: item.key.clone() });
            }
        }
    }
    Ok(())
}

fn add_fields(files: &mut Files, fields: &Fields, pod: &PodFields, mode: u32) {
    let mode = fields.default_mode.unwrap_or(mode);
    for item in &fields.items {
        files.insert(item.path.clone(), (pod.value(&item.field_ref.field_path), mode));
    }
}

/// Replaces the content of a volume's folder atomically. `number` must differ in each call for the
/// same folder.
pub(super) fn write(folder: &Path, files: &Files, group: Option<u32>, number: usize) {
    let payload = format!("..payload_{number}");
    let payload_dir = folder.join(&payload);
    fs::create_dir_all(&payload_dir).expect("the directory is created");
    for (path, (text, mode)) in files {
        let file = payload_dir.join(path);
        fs::create_dir_all(file.parent().expect("the path has a parent")).expect("created");
        fs::write(&file, text).expect("written");
        set_ownership(&file, group, *mode);
    }
    set_ownership(&payload_dir, group, 0o755);
    let data = folder.join("..data");
    let before = fs::read_link(&data).ok();
    let link = folder.join("..data_tmp");
    symlink(&payload, &link).expect("the link is created");
    fs::rename(&link, &data).expect("a link can be moved");

    let first = |path: &String| path.split('/').next().unwrap_or_default().to_owned();
    let names: BTreeSet<String> = files.keys().map(first).collect();
    for name in &names {
        let link = folder.join(name);
        if fs::symlink_metadata(&link).is_err() {
            symlink(Path::new("..data").join(name), link).expect("the link is created");
        }
    }
    for entry in fs::read_dir(folder).expect("a folder").flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        if !name.starts_with("..") && !names.contains(&name) {
            fs::remove_file(entry.path()).expect("a link can be removed");
        }
    }
    if let Some(before) = before {
        fs::remove_dir_all(folder.join(before)).expect("the old directory is removed");
    }
}

/// Gives the file to root and the pod's `fsGroup` and makes it group-readable, like the kubelet's
/// `SetVolumeOwnership`.
fn set_ownership(path: &Path, group: Option<u32>, mode: u32) {
    let mode = if group.is_some() { mode | 0o040 } else { mode };
    fs::set_permissions(path, fs::Permissions::from_mode(mode)).expect("its mode can be set");
    // Only root may change the owner, and this module's unit test also runs without root.
    if rustix::process::geteuid().is_root() {
        chown(path, Some(0), group.or(Some(0))).expect("its owner can be set");
    }
}

/// Creates a persistent volume that looks like an empty ext4 file system, owned by root and
/// writable by the pod's `fsGroup`.
pub(super) fn make_claim(folder: &Path, group: Option<u32>) {
    fs::create_dir_all(folder.join("lost+found")).expect("the directory is created");
    for (path, mode) in [(folder.join("lost+found"), 0o700), (folder.to_path_buf(), 0o755)] {
        let mode = if group.is_some() { mode | 0o2070 } else { mode };
        chown(&path, Some(0), group.or(Some(0))).expect("its owner can be set");
        fs::set_permissions(&path, fs::Permissions::from_mode(mode)).expect("its mode can be set");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_replaces_all_files_at_once() {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let files = |texts: &[(&str, &str)]| -> Files {
            texts.iter().map(|(path, text)| ((*path).into(), ((*text).into(), 0o600))).collect()
        };
        let read = |name: &str| fs::read_to_string(folder.path().join(name)).ok();
        write(folder.path(), &files(&[("a", "1"), ("b/c", "2")]), None, 0);
        assert_eq!((read("a").as_deref(), read("b/c").as_deref()), (Some("1"), Some("2")));
        let old_path = fs::canonicalize(folder.path().join("a")).expect("the file exists");
        write(folder.path(), &files(&[("a", "3")]), None, 1);
        assert_eq!((read("a").as_deref(), read("b/c")), (Some("3"), None));
        assert!(!old_path.exists(), "the old directory must be removed");
    }
}
