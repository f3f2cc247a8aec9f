//! The cluster's CA, which vouches for the client-facing certificates of nodes and for nothing else.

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
