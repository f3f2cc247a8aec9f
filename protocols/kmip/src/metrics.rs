//! Prometheus metrics for KMIP operations.

use telemetry::{Counter, DynamicVec};

telemetry::metrics! {
    /// KMIP operations that clients sent to this node. `operation` is `unsupported` if the node
    /// does not support the operation.
    OPERATIONS: DynamicVec<Counter> = "strongroom_kmip_operations_total" by ["operation", "outcome"];
}
