//! The HTTP API: routes, and the edge that takes a request to the node that leads.
//!
//! One straight line a request: `serve` (TLS, connections), the axum router, `edge` (parse what came
//! with the request, find the leader, repeat safely), a handler (one resource a file), the service of
//! its noun.
//! What fails becomes HTTP in `problem` and nowhere else.
//!
//! Deliberately absent: authentication and authorization (`decision` decides them on the view that a
//! verb reads), the log, the slot. This crate can not name them.

#![forbid(unsafe_code)]

mod agreement;
mod answer;
mod audit_log;
mod auth;
mod backup;
mod batch;
mod bindings;
mod call;
mod cluster;
mod conditional;
mod door;
mod headers;
mod issuers;
mod jwk;
mod keys;
mod kits;
mod lifecycle;
mod machines;
mod members;
mod metrics;
mod namespaces;
mod older;
mod openapi;
mod page;
mod pages;
mod policies;
mod problem;
mod public;
mod render;
mod reply;
mod route;
mod routes;
mod serve;
mod settings;
mod signing;
mod single;
mod sinks;
mod status;
mod sys;
mod table;
mod tokens;
mod transfer;
mod uses;
mod versions;
mod witnesses;

pub use door::Options;
pub use metrics::METRICS;
pub use older::serve_forwarded;
pub use routes::router;
pub use serve::{AllStrangers, Callers, ServeOptions, serve};
