//! The TLS listener for all protocols: PROXY headers, connection limits and graceful shutdown.
//!
//! This layer handles byte streams only. A binary protocol implements [`StreamProtocol`] directly;
//! an HTTP protocol uses [`HttpServer`](crate::http::HttpServer).

mod accept;
mod client;
mod connection;
mod handshake_failures;
mod idle;
mod options;
mod paced;
mod proxy_header;
mod state;
mod unauthenticated;

pub(crate) use self::accept::LAST_REQUEST_GRACE;
pub use self::accept::{ClientStream, StreamProtocol, serve};
pub use self::client::ClientInfo;
pub(crate) use self::client::ProxyTrust;
pub use self::connection::{
    CloseReason, Connection, KnownCallers, NoCallers, RejectedRequest, RequestSlot,
};
pub use self::options::ServeOptions;
pub use self::paced::PacedStream;
pub use self::state::RequestOutcome;
pub use self::unauthenticated::Overload;
#[cfg(test)]
pub(crate) use self::unauthenticated::UNAUTHENTICATED_MAX;
