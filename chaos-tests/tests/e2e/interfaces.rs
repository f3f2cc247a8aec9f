//! Tests of the CLI, the REST API, client libraries and metrics.

pub(crate) mod applications;
pub(crate) mod bad_input;
pub(crate) mod command_line;
pub(crate) mod dev;
pub(crate) mod envelope_vectors;
pub(crate) mod envelopes;
pub(crate) mod files;
pub(crate) mod k8s_kms;
pub(crate) mod key_commands;
pub(crate) mod metrics;
pub(crate) mod openapi;
pub(crate) mod python_client;
pub(crate) mod secret_commands;
pub(crate) mod surface;
