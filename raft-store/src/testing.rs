//! Changes a stopped replica's state, for the tests of other crates.

use crate::config::Config;
use crate::fatal::FatalSignal;
use crate::recovery::{self, OpenStorage};

/// Writes a record on this replica alone, as a nondeterministic `apply` would. The replica's own
/// checksums and digest stay valid.
pub fn put_record(config: &Config, key: Vec<u8>, value: Vec<u8>) {
    let opened = recovery::open(config, &FatalSignal::new(), &recovery::no_peers);
    let OpenStorage { lock: _lock, log, store, .. } = opened.expect("the replica is stopped");
    store.commit([(key, Some(value))].into(), store.meta()).expect("the state is intact");
    store.flush_now().expect("the disk works");
    store.close();
    log.close().expect("the disk works");
}
