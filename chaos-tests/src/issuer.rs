//! Mock identity providers: a [`Signer`] for JWTs, a [`Provider`] that publishes keys and reviews
//! tokens on loopback, and an [`Authority`] for client certificates.
//!
//! They share no code with the server, and sign whatever a test requests, valid or not.

mod authority;
mod provider;
mod signer;
mod template;

pub use self::authority::{Authority, ClientCertificate, Name};
pub use self::provider::{Provider, ProviderFault, ReceivedRequest};
pub use self::signer::{Signer, encoded};
pub use self::template::{AUDIENCE, blank, now, sha256};
