//! Benchmarks that compare Strongroom with a baseline server that does only the cryptography.
//!
//! Absolute throughput mostly reflects the machine. The ratio to the [`bare`] server, under the
//! same [`load`] in the same run, shows the cost of authentication, consensus and storage. The load
//! generator shares the machine with the server, so [`cpu`] time is also measured for each, which
//! gives a less noisy ratio.

#![forbid(unsafe_code)]

pub mod access;
pub mod bare;
pub mod cluster;
pub mod cpu;
pub mod etcd;
pub mod load;
pub mod memory;
pub mod replica;
pub mod report;
pub mod scrape;
pub mod token;
