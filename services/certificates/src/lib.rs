//! The certificate service runs the users' certificate authorities (CAs): their profiles, issuance,
//! revocation lists and ACME (ADR 57). The cluster's own CA belongs to the cluster service.
//!
//! Services do not depend on each other, so this one reaches the key service through [`CaKeys`],
//! and the access service through [`CaAccess`].

#![forbid(unsafe_code)]

mod acme;
mod chain;
mod dependencies;
mod describe;
mod intermediate;
mod issuance_record;
mod issue;
mod lifetime_hint;
mod lists;
mod manage;
mod names;
mod new_version;
mod profiles;
mod revoke;
mod service;
mod signer;

pub use acme::AcmeObject;
pub use acme::jws::{AcmeResource, Jws, JwsError};
pub use acme::nonce::new_nonce;
pub use acme::renewal::RenewalWindow;
pub use dependencies::{CaAccess, CaKeyVersion, CaKeys, LinkTarget};
pub use issue::{CertificateOrder, SubjectKey};
pub use profiles::ProfilePath;
pub use service::CertificateService;
