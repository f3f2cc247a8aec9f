//! Tables of what is accepted and what is refused. All keys are made here.

mod certificates;
mod claims;
mod keys;
mod kubernetes;
mod openssl;
mod signatures;
mod signer;
