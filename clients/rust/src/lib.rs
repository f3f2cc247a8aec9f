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
//! let item = Encrypt { plaintext, aad: aad.clone(), scheme: None, version: None };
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
//! [`Client`] has one method for each call of the API. Requests and answers are the types of [`wire`],
//! whose fields are those of the JSON. A batch answers one `Result` an item. [`Client::call`] sends any
//! [`Request`] and also returns the headers of the answer, such as the `ETag`. So do the methods whose
//! request may name a `recipient`: to open what is sealed takes the id of the request.
//!
//! Clones share their connections: make one client for a program.
//!
//! # Namespaces and sessions
//!
//! A client works in the namespace `default`, and [`Client::in_namespace`] gives one for another.
//! [`Client::login`] exchanges a JWT, the secret of a machine or a certificate for a session, and
//! [`Client::with_token`] gives a client that uses it. For a program that outlives a session, use
//! [`Client::with_login`] or [`Client::with_login_file`], which log in again by themselves.
//!
//! The files of [`Builder::ca_file`], [`Builder::certificate_files`] and [`Builder::token_file`] are read
//! again when they change. While a file is missing or invalid, the client keeps its previous content.
//!
//! # What is repeated
//!
//! The client takes the addresses of several nodes. It stays with the node that answered last and
//! tries the next one when that node fails, until the deadline of the call ([`Builder::deadline`]). Every
//! change that it may repeat carries an `Idempotency-Key`. The key stays the same in every attempt, so the
//! cluster makes the change once. [`Repeat`] says what may be repeated, and [`Client::pinned`] asks one node
//! once.
//!
//! # Errors
//!
//! A refusal is an [`Error::Problem`] with a stable [`wire::Code`]. [`Error::is_definite`] says whether it is
//! certain that nothing happened. If not, a change may have been made: look before you repeat it.
//!
//! # What it does not do
//!
//! The client does not balance load, cache answers or learn addresses from the cluster. Of the environment
//! it reads `SSL_CERT_FILE` alone.

#![forbid(unsafe_code)]

mod calls;
mod connect;
mod connector;
mod credential;
mod download;
mod error;
mod namespace;
mod reloading;
mod request;
mod retry;
mod session;
mod trust;
mod web;

pub use calls::{Call, Place};
pub use connect::{Builder, Client};
pub use download::Download;
pub use error::Error;
pub use request::{Answered, Head, Repeat, Request, Response};
pub use web::{Proxy, Web};
pub use wire;
