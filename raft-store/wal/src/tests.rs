//! Model-based tests of the write-ahead log on an in-memory disk with fault injection.

mod damage;
mod failing_disk;
mod model;
mod working_disk;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use crate::fault::FaultFiles;
use crate::{Entry, Files, LogOwner, Options};

const IDENTITY: LogOwner = LogOwner { cluster: [7; 16], node: 3 };
const HOUR: Duration = Duration::from_hours(1);

fn dir() -> PathBuf {
    PathBuf::from("/data/wal")
}

fn options(files: &FaultFiles, idle_mark: Duration) -> Options {
    let files: Arc<dyn Files> = Arc::new(files.clone());
    Options { segment_bytes: 4096, idle_mark, cache_bytes: 512, files, ..Options::new(IDENTITY) }
}

fn entry(index: u64, term: u64, length: usize) -> Entry {
    let fill = u8::try_from((index * 31 + term) % 251).unwrap();
    Entry { index, term, payload: vec![fill; length] }
}
