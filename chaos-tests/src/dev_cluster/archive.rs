//! The folder of a stopped `strongroom dev` cluster, as an archive that can be unpacked anywhere.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::program::run;

/// Placeholder for the data directory's absolute path in archived text files.
const ROOT: &str = "@ROOT@";

/// Decompresses the file named by the first argument into the second. `tar` would need the `xz`
/// program, which a minimal system lacks.
const DECOMPRESS_XZ: &str = "
import lzma, shutil, sys
with lzma.open(sys.argv[1]) as source, open(sys.argv[2], 'wb') as target:
    shutil.copyfileobj(source, target)
";

/// An archive of a stopped test cluster's files, with the options needed to start it again. It must
/// restart on its original ports, because the nodes have stored each other's addresses.
#[derive(Clone, Debug)]
pub struct ClusterArchive {
    pub archive: PathBuf,
    pub nodes: usize,
    pub base_port: u16,
}

impl ClusterArchive {
    /// Unpacks the archive into `<folder>/data` and returns that path.
    pub fn unpack(&self, folder: &Path) -> PathBuf {
        let data = folder.join("data");
        fs::create_dir(&data).expect("an empty folder");
        let decompressed = tempfile::NamedTempFile::new().expect("a temporary file");
        let archive = if self.archive.extension().is_some_and(|extension| extension == "xz") {
            let mut python = Command::new("python3");
            python.args(["-c", DECOMPRESS_XZ]).arg(&self.archive).arg(decompressed.path());
            run(&mut python).unwrap_or_else(|error| panic!("{error}"));
            decompressed.path()
        } else {
            &self.archive
        };
        let mut tar = Command::new("tar");
        tar.args(["--extract", "--strip-components=1", "--file"]).arg(archive);
        run(tar.arg("--directory").arg(&data)).unwrap_or_else(|error| panic!("{error}"));
        replace_in_text_files(&data, ROOT, &data.display().to_string());
        data
    }
}

/// Archives a stopped cluster's data directory. This rewrites paths in its files, so the cluster
/// can no longer be resumed in place. The archive's suffix selects the compression.
pub fn pack(data: &Path, archive: &Path) {
    replace_in_text_files(data, &data.display().to_string(), ROOT);
    // Write-ahead log segments are mostly zeros, so make them sparse to speed up packing and
    // unpacking.
    let mut find = Command::new("find");
    find.arg(data).args(["-name", "*.wal", "-exec", "fallocate", "--dig-holes", "{}", ";"]);
    run(&mut find).unwrap_or_else(|error| panic!("{error}"));
    let mut tar = Command::new("tar");
    tar.args(["--create", "--auto-compress", "--sparse", "--sort=name", "--owner=0", "--group=0"]);
    tar.args(["--exclude=server.log", "--exclude=admin.sock", "--exclude=LOCK", "--file"]);
    tar.arg(archive).arg("--directory").arg(data.join("..")).arg("data");
    run(tar.env("XZ_OPT", "-9e")).unwrap_or_else(|error| panic!("{error}"));
}

/// Replaces `from` with `to` in the text files of the top two directory levels. Deeper files never
/// contain the data directory's path.
fn replace_in_text_files(data: &Path, from: &str, to: &str) {
    let inside = fs::read_dir(data).expect("the folder exists").flatten();
    let folders = inside.map(|entry| entry.path()).filter(|path| path.is_dir());
    for folder in folders.chain([data.to_owned()]) {
        for file in fs::read_dir(folder).expect("the folder exists").flatten() {
            if let Ok(text) = fs::read_to_string(file.path())
                && text.contains(from)
            {
                fs::write(file.path(), text.replace(from, to)).expect("written");
            }
        }
    }
}
