//! Metrics of signing tokens.

use telemetry::{Counter, DynamicVec, Gauge};

telemetry::metrics! {
    /// 1 while this node is logged in to the signing token, and the token passes its check every second.
    HEALTHY: DynamicVec<Gauge> = "strongroom_signing_token_healthy" by ["token"];
    /// Signatures that this node has obtained for linked keys, by `outcome`: `local`, `relayed` through
    /// another member, or `failed`.
    SIGNATURES: DynamicVec<Counter> = "strongroom_linked_signatures_total" by ["outcome"];
    /// Signatures from a signing token that failed verification with the linked key's public key.
    /// None was returned to a caller.
    WRONG_SIGNATURES: Counter = "strongroom_linked_wrong_signatures_total";
}
