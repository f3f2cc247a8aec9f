//! Lets `strongroom dev` start again after its first start in a directory was interrupted.

use std::fs;
use std::io;
use std::path::Path;

use super::plan::node_dir;

/// A file that exists from before the first file of a new cluster until the cluster is complete.
const MARKER: &str = "first-start";
/// What a first start creates besides the nodes' directories.
const CLUSTER_FILES: [&str; 10] = [
    "operator.pem",
    "ca.pem",
    "token",
    "env",
    "aws.env",
    "vault.env",
    "kmip.env",
    "kmip-cert.pem",
    "kmip-key.pem",
    "recovery-kit",
];
const MARKER_TEXT: &str = "strongroom dev has not finished creating this cluster.\n";
const NODES_MAX: u16 = 9;

pub(super) fn begin(dir: &Path) -> io::Result<()> {
    fs::write(dir.join(MARKER), MARKER_TEXT)
}

pub(super) fn finish(dir: &Path) -> io::Result<()> {
    if is_unfinished(dir) { fs::remove_file(dir.join(MARKER)) } else { Ok(()) }
}

pub(super) fn is_unfinished(dir: &Path) -> bool {
    fs::read(dir.join(MARKER)).is_ok_and(|text| text == MARKER_TEXT.as_bytes())
}

/// Moves the files of an interrupted first start into a new subdirectory. They are not deleted,
/// because the user may have changed or added some.
pub(super) fn set_aside_unfinished(dir: &Path) -> io::Result<()> {
    if !is_unfinished(dir) || dir.join("cluster.json").exists() {
        return Ok(());
    }
    let mut names = (1..=u32::MAX).map(|number| dir.join(format!("unfinished-{number}")));
    let target = names.find(|path| !path.exists()).ok_or(io::ErrorKind::AlreadyExists)?;
    fs::create_dir(&target)?;
    let nodes = (0..NODES_MAX).map(|index| node_dir(dir, index));
    for path in nodes.chain(CLUSTER_FILES.map(|name| dir.join(name))) {
        if let Some(name) = path.file_name().filter(|_| path.exists()) {
            fs::rename(&path, target.join(name))?;
        }
    }
    crate::logging::print_stderr(format_args!(
        "the first start was interrupted: its files are now in {}",
        target.display()
    ));
    Ok(())
}

#[test]
fn only_the_files_of_an_unfinished_cluster_are_set_aside() {
    let temporary = tempfile::tempdir().unwrap();
    let dir = temporary.path();
    fs::create_dir(dir.join("n1")).unwrap();
    fs::write(dir.join("notes"), "").unwrap();
    set_aside_unfinished(dir).unwrap();
    assert!(dir.join("n1").exists());

    begin(dir).unwrap();
    set_aside_unfinished(dir).unwrap();
    assert!(!dir.join("n1").exists());
    assert!(dir.join("unfinished-1/n1").exists() && dir.join("notes").exists());
    finish(dir).unwrap();
    assert!(!is_unfinished(dir));
}
