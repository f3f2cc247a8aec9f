//! OpenTelemetry traces: an `ExportTraceServiceRequest` in the JSON of OTLP/HTTP.
//!
//! Spans are written as text, because building a tree of JSON values would cost more than serving
//! the request that they describe.

use std::fmt::{self, Display, Formatter};
use std::ops::Range;

use serde_json::Value;

use super::attribute;

/// A finished span.
#[derive(Clone, Debug, PartialEq)]
pub struct Span {
    pub trace_id: [u8; 16],
    pub id: u64,
    pub parent_id: Option<u64>,
    /// Like the attributes' names, this must need no escaping in JSON.
    pub name: &'static str,
    pub kind: SpanKind,
    pub unix_ns: Range<u64>,
    pub attributes: Vec<(&'static str, String)>,
    pub has_failed: bool,
}

/// A span's role, with its number in OTLP.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum SpanKind {
    Internal = 1,
    Server = 2,
    Client = 3,
}

pub(crate) fn request(resource: &[(String, String)], spans: &[Span]) -> String {
    let resource: Value =
        resource.iter().map(|(key, value)| attribute(key, "stringValue", value)).collect();
    let spans = list(spans, write_span);
    let scope = format_args!(r#"{{"scope":{{"name":"strongroom"}},"spans":[{spans}]}}"#);
    format!(
        r#"{{"resourceSpans":[{{"resource":{{"attributes":{resource}}},"scopeSpans":[{scope}]}}]}}"#
    )
}

fn write_span(span: &Span, f: &mut Formatter<'_>) -> fmt::Result {
    let Span { id, name, unix_ns: Range { start, end }, .. } = span;
    let trace_id = u128::from_be_bytes(span.trace_id);
    write!(f, r#"{{"traceId":"{trace_id:032x}","spanId":"{id:016x}","name":"{name}","#)?;
    write!(f, r#""startTimeUnixNano":"{start}","endTimeUnixNano":"{end}","#)?;
    if let Some(parent_id) = span.parent_id {
        write!(f, r#""parentSpanId":"{parent_id:016x}","#)?;
    }
    if span.has_failed {
        f.write_str(r#""status":{"code":2},"#)?;
    }
    let attributes = list(&span.attributes, |(key, value), f| {
        write!(f, r#"{{"key":"{key}","value":{{"stringValue":{}}}}}"#, Value::from(value.as_str()))
    });
    write!(f, r#""kind":{},"attributes":[{attributes}]}}"#, span.kind as u8)
}

/// Separates the items with commas.
fn list<T>(items: &[T], write: fn(&T, &mut Formatter<'_>) -> fmt::Result) -> impl Display {
    fmt::from_fn(move |f| {
        items.iter().enumerate().try_for_each(|(position, item)| {
            f.write_str(if position == 0 { "" } else { "," })?;
            write(item, f)
        })
    })
}
