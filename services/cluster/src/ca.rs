//! The cluster CA. It signs only the TLS certificates that nodes present to clients.

mod authority;
mod certificates;
mod names;
mod rotation;
mod vetting;

pub(crate) use authority::{NoAuthority, make};
#[cfg(test)]
pub(crate) use certificates::names_in;
pub use certificates::{CertificateOptions, Certificates, Issued};
pub use rotation::{Authorities, AuthorityView};
pub(crate) use vetting::Vetting;
pub use vetting::{ApiProbe, Naming};
