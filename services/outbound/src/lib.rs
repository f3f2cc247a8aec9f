//! Outbound traffic: audit records to sinks, checkpoints to witnesses, requests to issuers, and
//! spans to a trace collector.
//!
//! API callers choose the destinations, so the node's configuration restricts them with [`AllowedHosts`]
//! and [`SinkDirectory`]. Every attempt has a timeout. Errors never include the remote response, except
//! for the start of a sink's reason for rejecting a batch.
//!
//! This crate has no access to the replicated state. Only the span exporter retries a failed request;
//! the other clients leave that to their callers.

#![forbid(unsafe_code)]

mod batch;
mod error;
mod file;
mod http_client;
mod json;
mod metrics;
mod otlp;
mod proxy;
mod remote;
mod sink_client;
mod sink_directory;
mod syslog;
#[cfg(test)]
mod tests;
mod tls;
mod traces;
mod witness;

pub use batch::{SinkBatch, SinkRecord};
pub use error::{DestinationError, SendError};
pub use file::LogFile;
pub use http_client::Url;
pub use metrics::METRICS;
pub use otlp::spans::{Span, SpanKind};
pub use proxy::{NoProxy, Proxy};
pub use remote::{AllowedHosts, RemoteEndpoint};
pub use sink_client::{SinkClient, SinkSecrets};
pub use sink_directory::SinkDirectory;
pub use tls::ClientCertificate;
pub use traces::{Collector, SpanExporter, SpanQueue};
pub use witness::{WitnessResponse, add_checkpoint};
