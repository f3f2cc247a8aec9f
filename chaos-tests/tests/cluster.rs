//! Stories of real clusters. Each says what happens, and what must be true afterwards.
//!
//! Sizes come from the environment: small here by default, full by `cargo xtask prove`
//! (`xtask/proofs.toml`). A failure prints the seed (`CHAOS_SEED` repeats it), keeps the history
//! beside the build and the cluster's folder with its logs.

mod stories {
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
    mod leaving;
    mod lost_state;
    mod members_word;
    mod memory;
    mod metrics;
    mod mixed_slots;
    mod mutations;
    mod openapi;
    mod outside;
    mod partition;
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
