//! Requests that agree on, encapsulate and derive secrets.

use key_service::{AgreeItem, DecapsulateItem, DeriveItem, EncapsulateItem};
use model_types::KeyName;

use super::declare::requests;
use super::sealing::{OperationResult, Recipient, for_recipient, perform_one};

requests! {
    /// Computes a shared secret from the named key and a peer's public key.
    Agree { item: AgreeItem, recipient };

    /// Recovers the shared secret from a KEM ciphertext.
    Decapsulate { item: DecapsulateItem, recipient };

    /// Derives key material from the named key.
    Derive { item: DeriveItem, recipient };
}

requests! {
    |request, services, context|

    /// Generates a shared secret and its KEM ciphertext.
    Encapsulate { name: KeyName, recipient: Option<Recipient> } -> OperationResult,
        on for_recipient(&request.name, request.recipient.as_ref()),
        perform_one(&services.keys, context, &request.name, &EncapsulateItem,
            request.recipient.as_ref());
}
