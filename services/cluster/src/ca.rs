//! The cluster CA. It signs only the TLS certificates that nodes present to clients.

mod authority;
mod certificates;
mod name_validation;
mod names;
mod rotation;

pub(crate) use authority::{NoAuthority, make};
#[cfg(test)]
pub(crate) use certificates::names_in;
pub use certificates::{CertificateOptions, Certificates, Issued};
pub(crate) use name_validation::Vetting;
pub use name_validation::{ApiProbe, Naming};
pub use rotation::{Authorities, AuthorityView};
