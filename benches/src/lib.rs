//! Benchmarks that compare Strongroom with other servers, and with itself under other settings.
//!
//! Absolute figures mostly reflect the machine, so each benchmark alternates between the things
//! that it compares and reports their ratio. The [`load`] generator shares the machine with the
//! servers, so their [`cpu`] time is measured too.

#![forbid(unsafe_code)]

pub mod access;
pub mod backup;
pub mod callgrind;
pub mod chart;
pub mod child;
pub mod cluster;
pub mod cpu;
pub mod etcd;
pub mod generated_keys;
pub mod load;
pub mod memory;
mod process;
pub mod projection;
pub mod pykmip;
pub mod replica;
pub mod report;
pub mod rotation;
pub mod scrape;
pub mod token;
pub mod vault;
