//! The provider's Prometheus metrics.

use telemetry::{Counter, Gauge, Histogram, StaticVec, buckets};

telemetry::label! {
    /// The gRPC method.
    Method in "method" { Status = "status", Encrypt = "encrypt", Decrypt = "decrypt" }
}

telemetry::label! {
    /// Whether the call returned a gRPC error.
    Outcome in "outcome" { Ok = "ok", Error = "error" }
}

telemetry::metrics! {
    /// Calls from the API server.
    CALLS: StaticVec<(Method, Outcome), Counter> = "strongroom_k8s_kms_calls_total";
    /// The duration of calls, including retries.
    CALL_SECONDS: StaticVec<Method, Histogram> = "strongroom_k8s_kms_call_seconds" in buckets::REQUESTS;
    /// 1 if the last health check passed, otherwise 0.
    HEALTHY: Gauge = "strongroom_k8s_kms_healthy";
    /// When the credential expires, in Unix time. 0 if it never does, or is replaced automatically.
    CREDENTIAL_EXPIRY: Gauge = "strongroom_k8s_kms_credential_expiry_timestamp_seconds";
    /// The key version that encrypts new seeds.
    KEY_VERSION: Gauge = "strongroom_k8s_kms_key_version";
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_manual_describes_each_metric_as_its_help_text_does() {
        let manual = include_str!("../../../docs/using/kubernetes-secrets.md");
        for metric in super::METRICS {
            let about = metric.description();
            let labels: Vec<_> = about.labels.iter().map(|label| format!("`{label}`")).collect();
            let row = format!("| `{}` | {} | {} |", about.name, labels.join(", "), about.help());
            assert!(manual.contains(&row), "the manual lacks {row}");
        }
    }
}
