//! The cluster CA. It signs only the TLS certificates that nodes present to clients.

mod authority;
mod certificates;
mod name_validation;
mod names;
mod rotation;

pub(crate) use authority::{CaError, generate_ca};
#[cfg(test)]
pub(crate) use certificates::names_in;
pub use certificates::{CertificateManager, CertificateOptions, IssuedCertificate};
pub(crate) use name_validation::NameValidator;
pub use name_validation::{ApiProbe, CertificateNaming};
pub use rotation::{AuthorityView, CaRotation};
