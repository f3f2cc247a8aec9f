//! Runs the benchmark that the first argument names. Environment variables set its size.
//!
//! Each benchmark starts its own runtime, because the number of threads affects the results.

mod access_cost;
mod access_scale;
mod against_previous;
mod audit_isolation;
mod backup_cost;
mod capacity;
mod commands;
mod console;
mod create_rate;
mod growth;
mod instructions;
mod issuing;
mod keys_in_use;
mod kmip;
mod large_backup;
mod large_node;
mod large_state;
mod latency;
mod linked_signing;
mod local_encryption;
mod many_keys;
mod overload;
mod past_access;
mod pkcs11;
mod protocol_cost;
mod rewrap_rate;
mod sites;
mod slow_failover;
mod unwrap_rate;
mod xks_handover;

use std::process::{ExitCode, Termination};

type Benchmark = fn() -> ExitCode;

const BENCHMARKS: &[(&str, Benchmark)] = &[
    ("access-cost", access_cost::main),
    ("access-scale", access_scale::main),
    ("against-previous", against_previous::main),
    ("audit-isolation", audit_isolation::main),
    ("backup-cost", backup_cost::main),
    ("capacity", capacity::main),
    ("commands", || exit_code(commands::main)),
    ("console", console::main),
    ("create-rate", || exit_code(create_rate::main)),
    ("growth", growth::main),
    ("instructions", instructions::main),
    ("issuing", issuing::main),
    ("keys-in-use", keys_in_use::main),
    ("kmip", kmip::main),
    ("large-backup", large_backup::main),
    ("large-node", large_node::main),
    ("large-state", large_state::main),
    ("latency", latency::main),
    ("linked-signing", linked_signing::main),
    ("local-encryption", local_encryption::main),
    ("many-keys", many_keys::main),
    ("overload", overload::main),
    ("past_access", past_access::main),
    ("pkcs11", pkcs11::main),
    ("protocol-cost", protocol_cost::main),
    ("rewrap-rate", || exit_code(rewrap_rate::main)),
    ("sites", || exit_code(sites::main)),
    ("slow-failover", slow_failover::main),
    ("unwrap-rate", || exit_code(unwrap_rate::main)),
    ("xks-handover", xks_handover::main),
];

fn main() -> ExitCode {
    let requested = std::env::args().nth(1).unwrap_or_default();
    let Some((_, benchmark)) = BENCHMARKS.iter().find(|(name, _)| *name == requested) else {
        eprintln!("Usage: strongroom-bench BENCHMARK\n\nBENCHMARK must be one of:");
        for (name, _) in BENCHMARKS {
            eprintln!("  {name}");
        }
        return ExitCode::FAILURE;
    };
    benchmark()
}

fn exit_code<T: Termination>(benchmark: fn() -> T) -> ExitCode {
    benchmark().report()
}
