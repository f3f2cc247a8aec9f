//! The cluster CA. It signs the TLS certificates that nodes present to clients, and those of KMIP
//! clients.

mod certificates;
mod client_certificates;
mod name_validation;
mod names;
mod rotation;
mod signing;

pub use certificates::{CertificateManager, CertificateOptions, IssuedCertificate};
#[cfg(test)]
pub(crate) use certificates::{is_valid_at, names_in};
pub use client_certificates::SignedClientCertificate;
pub(crate) use name_validation::NameValidator;
pub use name_validation::{ApiProbe, CertificateNaming};
pub use rotation::{CaRotation, ClusterCaView};
pub(crate) use signing::{CaError, generate_ca};
