//! End-to-end tests against clusters of real processes.
//!
//! Run them with `cargo xtask test`, which provides the server binary and external tools.
//!
//! Test sizes come from environment variables. They are small by default, and `cargo xtask prove`
//! sets the full sizes from `xtask/proofs.toml`. A failing test prints its seed (set `CHAOS_SEED`
//! to repeat it), saves the operation history in the build directory and keeps the cluster's data
//! and logs.

mod e2e {
    mod access_ceiling;
    mod access_explain;
    mod access_issuers;
    mod access_issuers_certificates;
    mod access_issuers_jwt;
    mod access_issuers_keys;
    mod access_issuers_kubernetes;
    mod access_issuers_machines;
    mod access_issuers_real;
    mod access_issuers_sessions;
    mod access_limits;
    mod access_matrix;
    mod access_namespaces;
    mod access_node;
    mod access_policies;
    mod access_recipes;
    mod access_revocation;
    mod access_tenants;
    mod access_walks;
    mod audit_copies;
    mod audit_disks;
    mod audit_history;
    mod audit_log;
    mod audit_sinks;
    mod audit_witnesses;
    mod auditor;
    mod backup;
    mod bad_disk;
    mod bad_input;
    mod beside_openbao;
    mod campaign;
    mod chart;
    mod command_line;
    mod containers;
    mod crosscheck;
    mod deploy;
    mod dev;
    mod enrolment;
    mod every_key;
    mod failover;
    mod far_apart;
    mod faulty_member;
    mod files;
    mod flood;
    mod founding;
    mod full_disk;
    mod host;
    mod join;
    mod kek_rotation;
    mod key_commands;
    mod key_counts;
    mod keyring;
    mod kills;
    mod kit;
    mod kubernetes;
    mod leaving;
    mod lost_state;
    mod members_word;
    mod memory;
    mod metrics;
    mod mixed_slots;
    mod mutations;
    mod openapi;
    mod outage;
    mod outside;
    mod partition;
    mod people;
    mod power;
    mod python_client;
    mod quorum_loss;
    mod refused_pin;
    mod released;
    mod replace;
    mod restore;
    mod revocation;
    mod safeguards;
    mod secrets;
    mod secrets_typed;
    mod slots;
    mod start;
    mod strangers;
    mod support;
    mod surface;
    mod three_hosts;
    mod tokens;
    mod transfer;
    mod upgrade;
    mod vectors;
    mod voter_down;
    mod zones;
}
