//! The Rust client for Strongroom, a key management service that runs as a cluster.
//!
//! ```no_run
//! use client::Client;
//! use client::wire::{Bytes64, CreateKey, Decrypt, Encrypt};
//!
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! let client = Client::builder(["kms-1.example", "kms-2.example", "kms-3.example"])
//!     .ca_file("ca.pem".as_ref())?
//!     .token(std::env::var("STRONGROOM_TOKEN")?)
//!     .build()?;
//! client.create_key(&CreateKey { name: "orders".into(), ..CreateKey::default() }).await?;
//!
//! let aad = Bytes64(b"order 17".to_vec());
//! let plaintext = b"4111 1111 1111 1111".to_vec().into();
//! let item = Encrypt { plaintext, aad: aad.clone(), ..Encrypt::default() };
//! let ciphertext = client.encrypt("orders", &item).await?.ciphertext;
//!
//! let item = Decrypt { ciphertext, aad, ..Decrypt::default() };
//! let opened = client.decrypt("orders", &item).await?;
//! opened.plaintext.expose(|bytes| assert_eq!(bytes, b"4111 1111 1111 1111"));
//! # Ok(())
//! # }
//! ```
//!
//! It is not on crates.io. Depend on it by the path of a clone of this repository, as below, or
//! replace `path` with `git` and the URL that you cloned from:
//!
//! ```toml
//! [dependencies]
//! strongroom = { package = "client", path = "../strongroom/clients/rust" }
//! tokio = { version = "1", features = ["macros", "rt-multi-thread"] }
//! ```
//!
//! # Calls
//!
//! [`Client`] has one method per API endpoint. Requests and responses are the types of [`wire`],
//! whose fields match the JSON. Requests gain fields in new releases, so fill them with
//! `..Default::default()`. A batch returns one `Result` per item. [`Client::call`] sends any
//! [`Request`] and also returns the response headers, such as the `ETag`. So do the methods that
//! accept a `recipient`, because opening a sealed response requires the request id.
//!
//! Clones share their connections, so build one client per program.
//!
//! # Local encryption
//!
//! [`Client::envelopes`] encrypts messages and files of any size in this process, under data keys
//! from the cluster, and can cache those keys. The Python client and the command line use the same
//! formats.
//!
//! # Namespaces and sessions
//!
//! A client works in the namespace `default`; [`Client::in_namespace`] selects another.
//! [`Client::login`] exchanges a JWT, a machine secret or a certificate for a session, which you
//! pass to [`Client::with_token`]. For a program that outlives a session, use
//! [`Client::with_login`] or [`Client::with_login_file`], which log in again automatically.
//!
//! The files given to [`Builder::ca_file`], [`Builder::certificate_files`] and
//! [`Builder::token_file`] are reloaded when they change. While a file is missing or invalid, the
//! client keeps its previous content.
//!
//! # Retries
//!
//! The client takes the addresses of several nodes. It stays with the node that responded last and
//! tries the next one when that node fails, until the call's deadline ([`Builder::deadline`]).
//! Every change that it may retry carries the same `Idempotency-Key` in each attempt, so the
//! cluster applies it only once. [`Repeat`] sets whether a request may be retried, and
//! [`Client::pinned`] makes a single attempt on one node.
//!
//! A client and its clones have at most 250 requests in flight, or that many for each node with load
//! balancing. Further calls wait, which counts toward their deadline but not as a failed attempt.
//!
//! # Load balancing
//!
//! [`Client::with_load_balancing`] spreads cryptographic operations over all addresses.
//!
//! # Errors
//!
//! A rejected request returns an [`Error::Problem`] with a stable [`wire::Code`].
//! [`Error::is_definite`] returns whether the request certainly had no effect. If not, a change may
//! have been applied: check before you retry it.
//!
//! # Limitations
//!
//! The client does not discover addresses from the cluster. The only
//! environment variable that it reads is `SSL_CERT_FILE`.

#![forbid(unsafe_code)]

mod attempt_error;
mod batches;
mod calls;
mod connect;
mod connector;
mod credential;
mod digest;
mod download;
mod envelopes;
mod error;
pub mod formats;
mod namespace;
mod reloading;
mod request;
mod retry;
mod session;
mod spread;
mod trust;
mod web;

pub use batches::batches;
pub use calls::{Call, Place};
pub use connect::{Builder, Client};
pub use download::Download;
pub use envelopes::{CacheLimits, EnvelopeItem, Envelopes, FileOptions, RewrapItem, RewrapMemo};
pub use error::Error;
pub use request::{Answered, Head, Repeat, Request, Response};
pub use web::{Proxy, Web};
pub use wire;
