//! The reference of the API, as a page that is made of the `OpenAPI` document.

use std::fmt::Write as _;

use serde_json::Value;

use super::frame::page;
use super::html::{paragraphs, text};

const METHODS: [&str; 5] = ["get", "post", "put", "patch", "delete"];

pub(super) fn page_of(document: &Value) -> String {
    let mut content = paragraphs(says(document, "/info/description"));
    content += "<p>The same for programs: <a href=\"/v1/openapi.json\">/v1/openapi.json</a>. The paths \
                of keys, tokens, machines, bindings, policies and entries of the audit log are those of the \
                namespace <code>default</code>. For another one, <code>/v1/namespaces/{ns}</code> stands in the \
                place of <code>/v1</code>.</p>\n";
    for tag in document["tags"].as_array().into_iter().flatten() {
        let name = says(tag, "/name");
        let _ = writeln!(content, "<h2>{}</h2>", text(says(tag, "/description")));
        for (path, method, operation) in operations(document) {
            if operation["tags"][0] == name {
                content += &of_operation(path, method, operation);
            }
        }
    }
    content += "<h2>Schemas</h2>\n";
    for (name, schema) in fields(&document["components"]["schemas"]) {
        content += &of_schema(name, schema);
    }
    page("API reference", &content)
}

/// Without those that are there again for a namespace.
fn operations(document: &Value) -> impl Iterator<Item = (&str, &str, &Value)> {
    let all = fields(&document["paths"]).flat_map(|(path, item)| {
        let of = move |method: &'static str| Some((path, method, item.get(method)?));
        METHODS.into_iter().filter_map(of)
    });
    all.filter(|(.., operation)| !says(operation, "/operationId").ends_with("_in_namespace"))
}

fn of_operation(path: &str, method: &str, operation: &Value) -> String {
    let id = text(says(operation, "/operationId"));
    let (method, path) = (method.to_uppercase(), text(path));
    let summary = text(says(operation, "/summary"));
    let mut html = format!(
        "<details id=\"{id}\"><summary><code>{method} {path}</code> {summary}</summary>\n{}",
        paragraphs(says(operation, "/description")),
    );
    let parameters = operation["parameters"].as_array().into_iter().flatten();
    let rows: String = parameters
        .map(|parameter| {
            let place = says(parameter, "/in");
            let said = says(parameter, "/description");
            row(says(parameter, "/name"), place, &parameter["schema"], said)
        })
        .collect();
    html += &table("Parameter", "In", &rows);
    for content in fields(&operation["requestBody"]["content"]) {
        html += &body("Request", content);
    }
    for (status, response) in fields(&operation["responses"]) {
        if status != "default" {
            let of_status = format!("Answer {status}");
            for content in fields(&response["content"]) {
                html += &body(&of_status, content);
            }
        }
    }
    html + "</details>\n"
}

fn body(heading: &str, (media_type, content): (&str, &Value)) -> String {
    let (kind, media_type) = (kind(&content["schema"]), text(media_type));
    let mut html = format!("<p>{heading}: {kind} (<code>{media_type}</code>)</p>\n");
    if let Some(example) = content.get("example") {
        let example = serde_json::to_string_pretty(example).unwrap_or_default();
        let _ = writeln!(html, "<pre>{}</pre>", text(&example));
    }
    html
}

fn of_schema(name: &str, schema: &Value) -> String {
    let name = text(name);
    let mut html = format!(
        "<details id=\"schema-{name}\"><summary><code>{name}</code></summary>\n{}",
        paragraphs(says(schema, "/description")),
    );
    let mut rows = String::new();
    let parts = schema["allOf"].as_array().into_iter().flatten();
    for part in std::iter::once(schema).chain(parts) {
        let required = part["required"].as_array();
        for (field, value) in fields(&part["properties"]) {
            let is_required =
                required.is_some_and(|required| required.iter().any(|it| it == field));
            let needed = if is_required { "always" } else { "optional" };
            rows += &row(field, needed, value, says(value, "/description"));
        }
    }
    if rows.is_empty() {
        let _ = writeln!(html, "<p>{}</p>", kind(schema));
    }
    html + &table("Field", "", &rows) + "</details>\n"
}

fn table(first: &str, second: &str, rows: &str) -> String {
    if rows.is_empty() {
        return String::new();
    }
    let heads = [first, second, "Type", ""].map(|head| format!("<th>{head}</th>")).concat();
    format!("<table>\n<tr>{heads}</tr>\n{rows}</table>\n")
}

fn row(name: &str, second: &str, schema: &Value, said: &str) -> String {
    let (name, second) = (text(name), text(second));
    let (kind, said) = (kind(schema), super::html::line(said));
    format!(
        "<tr><td><code>{name}</code></td><td>{second}</td><td>{kind}</td><td>{said}</td></tr>\n"
    )
}

/// The type of a value and its limits.
fn kind(schema: &Value) -> String {
    if let Some(name) = says(schema, "/$ref").strip_prefix("#/components/schemas/") {
        let name = text(name);
        return format!("<a href=\"#schema-{name}\">{name}</a>{}", limits(schema));
    }
    for keyword in ["oneOf", "anyOf"] {
        if let Some(forms) = schema[keyword].as_array() {
            return forms.iter().map(kind).collect::<Vec<_>>().join(" or ");
        }
    }
    let types = schema["type"].as_array().into_iter().flatten().filter_map(Value::as_str);
    let types = types.collect::<Vec<_>>().join(" or ");
    let one = schema["type"].as_str().unwrap_or("object");
    let of = if types.is_empty() { one } else { &types };
    if of == "array" {
        return format!("list of {}{}", kind(&schema["items"]), limits(schema));
    }
    text(of) + &limits(schema)
}

fn limits(schema: &Value) -> String {
    let mut limits = Vec::new();
    if let Some(words) = schema["enum"].as_array() {
        let words =
            words.iter().map(|word| word.as_str().map_or_else(|| word.to_string(), str::to_owned));
        limits.push(words.collect::<Vec<_>>().join(", "));
    }
    for (keyword, says) in [
        ("minimum", "from"),
        ("maximum", "to"),
        ("minItems", "from"),
        ("maxItems", "up to"),
        ("maxLength", "up to"),
        ("pattern", "matches"),
    ] {
        if let Some(limit) = schema.get(keyword) {
            let limit = limit.as_str().map_or_else(|| limit.to_string(), str::to_owned);
            limits.push(format!("{says} {limit}"));
        }
    }
    if limits.is_empty() {
        String::new()
    } else {
        format!(": <code>{}</code>", text(&limits.join(" ")))
    }
}

fn says<'a>(value: &'a Value, pointer: &str) -> &'a str {
    value.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
}

fn fields(value: &Value) -> impl Iterator<Item = (&str, &Value)> {
    value.as_object().into_iter().flatten().map(|(name, value)| (name.as_str(), value))
}
