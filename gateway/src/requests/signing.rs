//! Requests that compute and verify signatures, MACs and hashes.

use key_service::{MacItem, SignItem, VerifyItem, VerifyMacItem};
use model_types::HashFunction;
use pipeline::RequestTarget;

use super::declare::requests;

requests! {
    /// Signs a batch of messages or digests.
    Sign { items: SignItem };

    /// Verifies a batch of signatures.
    Verify { items: VerifyItem };

    /// Computes the MACs of a batch of messages.
    Mac { items: MacItem };

    /// Verifies a batch of MACs.
    VerifyMac { items: VerifyMacItem };
}

requests! {
    |request, services, context|

    /// Hashes a message.
    Hash { algorithm: HashFunction, message: Vec<u8> } -> Vec<u8>,
        on RequestTarget::Cluster, services.keys.hash(context, request.algorithm, &request.message);
}
