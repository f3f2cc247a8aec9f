//! A Kubernetes KMS v2 provider, which `strongroom k8s-kms` runs next to each API server.
//!
//! The API server encrypts its resources itself, with keys that it derives from a seed. It calls the
//! provider over gRPC on a Unix socket only to encrypt and decrypt seeds, and to poll the key's id.
//! The provider passes each call to the cluster's public API, and caches neither keys nor seeds.

#![forbid(unsafe_code)]

mod credential;
mod error;
mod grpc;
mod key_version;
pub mod messages;
mod metrics;
mod monitoring;
mod provider;
mod server;
mod socket;

pub use metrics::METRICS;
pub use provider::Provider;
pub use server::serve;
pub use socket::{Socket, SocketError};
