//! End-to-end tests against clusters of real processes.
//!
//! Run them with `cargo xtask test`, which provides the server binary and external tools.
//!
//! Test sizes come from environment variables. They are small by default, and `cargo xtask measure`
//! sets the full sizes from `xtask/measurements.toml`. A failing test prints its seed (set `CHAOS_SEED`
//! to repeat it), saves the operation history in the build directory and keeps the cluster's data
//! and logs.

mod e2e {
    mod access;
    mod approvals;
    mod audit;
    mod authentication;
    mod aws;
    mod certificates;
    mod console;
    mod databases;
    mod deployment;
    mod faults;
    mod forwarding;
    mod guards;
    mod interfaces;
    mod keys;
    mod kmip;
    mod operations;
    mod pkcs11;
    mod reused_names;
    mod security;
    mod support;
    mod vault;
}
