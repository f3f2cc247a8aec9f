//! OpenTelemetry logs: an `ExportLogsServiceRequest` in the JSON of OTLP/HTTP.

pub(crate) mod spans;

use serde_json::{Value, json};

use crate::batch::{SinkBatch, SinkRecord};

pub(crate) const PATH: &str = "/v1/logs";

pub(crate) fn request(batch: &SinkBatch) -> String {
    let resource = [
        ("service.name", "strongroom"),
        ("service.instance.id", &batch.node),
        ("strongroom.origin", &batch.origin),
    ];
    let records: Vec<_> = batch.records.iter().map(log_record).collect();
    let logs = json!({
        "resource": {"attributes": resource.map(|(key, value)| attribute(key, "stringValue", value))},
        "scopeLogs": [{"scope": {"name": "strongroom.audit"}, "logRecords": records}],
    });
    let mut request = json!({"resourceLogs": [logs]});
    // Sort the keys for stable output. Their order otherwise depends on which `serde_json` features
    // other crates enable.
    request.sort_all_objects();
    request.to_string()
}

/// Encodes one record as an OTLP `LogRecord`. OTLP's JSON uses strings for 64-bit integers and
/// numbers for enums.
fn log_record(record: &SinkRecord) -> Value {
    let (number, severity) = if record.is_warning { (13, "WARN") } else { (9, "INFO") };
    let mut encoded = json!({
        "timeUnixNano": record.at.0.saturating_mul(1_000_000).to_string(),
        "severityNumber": number,
        "severityText": severity,
        "body": {"stringValue": record.json},
        "attributes": [
            attribute("strongroom.leaf", "intValue", &record.leaves.start.to_string()),
            attribute("strongroom.action", "stringValue", &record.action),
        ],
    });
    if let Some(trace_id) = &record.trace_id {
        encoded["traceId"] = trace_id.as_str().into();
    }
    encoded
}

fn attribute(key: &str, kind: &str, value: &str) -> Value {
    json!({"key": key, "value": {kind: value}})
}

/// Returns how many items the collector dropped, according to `field` of its successful response.
pub(crate) fn rejected_count(response: &[u8], field: &str) -> u64 {
    let response: Value = serde_json::from_slice(response).unwrap_or_default();
    let count = &response["partialSuccess"][field];
    count.as_u64().or_else(|| count.as_str()?.parse().ok()).unwrap_or(0)
}
