//! Table-driven tests of accepted and rejected credentials. The tests generate all keys themselves.

mod certificates;
mod claims;
mod keys;
mod kubernetes;
mod openssl;
mod signatures;
mod signer;
