//! Tests of the chaos tool and its scenarios, and of how a cluster with failed nodes looks to an
//! operator or when idle.

mod command_line;
pub(crate) mod early_election;
mod hanging_disk;
mod high_latency;
mod outage;
mod porcupine;
mod scenarios;
mod voter_down;
