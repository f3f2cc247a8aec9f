//! Checks the fields of an entry with the API's request types, and rewrites them in the form that the API returns.
//! Otherwise `"1d"` in a file would differ for ever from `"24h"` in the cluster.

use std::fmt::Display;

use model_types::{Label, NameRules, Network, SubjectRules, host};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use wire::{Span, Time};

use super::declaration::check_name;
use super::document::without_position;
use super::fields::{self, Fields};
use super::kind::{Collection, KEY_UPDATE_FIELDS, Kind, includes};

const PRINCIPAL_KINDS: [&str; 5] = ["token:", "machine:", "user:", "service:", "group:"];

/// A problem with the field `path`, or with the whole entry if `path` is empty.
#[derive(Debug)]
pub(super) struct FieldError {
    pub(super) path: String,
    pub(super) message: String,
}

impl FieldError {
    pub(super) fn new(path: &str, reason: impl Display) -> Self {
        Self { path: path.to_owned(), message: format!("`{path}`: {reason}") }
    }

    pub(super) fn entry(message: impl Display) -> Self {
        Self { path: String::new(), message: message.to_string() }
    }
}

pub(super) fn normalize(collection: &Collection, given: Fields) -> Result<Fields, FieldError> {
    let kind = collection.kind;
    let mut removed = Fields::new();
    let mut fields = Fields::new();
    for (path, value) in given {
        let is_removable = includes(kind.schema().removable, &path);
        if is_removable && (value.is_null() || value == "none") {
            removed.insert(path, Value::Null);
        } else if value.is_null() {
            return Err(FieldError::new(&path, "must not be null: omit it to leave it unmanaged"));
        } else {
            let offset_time =
                value.as_str().filter(|_| path.ends_with("_at")).and_then(Time::parse_with_offset);
            fields.insert(path, offset_time.map_or(value, |time| json!(time)));
        }
    }
    let parsed = parse_as_request(kind, &fields)?;
    for (path, value) in &mut fields {
        // A request omits empty values, which must stay managed.
        let typed = parsed.get(path).unwrap_or(value).clone();
        *value =
            canonical(collection, path, typed).map_err(|reason| FieldError::new(path, reason))?;
    }
    if kind == Kind::Binding {
        check_required(kind, &fields)?;
    }
    fields.append(&mut removed);
    Ok(fields)
}

/// Checks that the fields are enough to create an object.
pub(super) fn check_required(kind: Kind, fields: &Fields) -> Result<(), FieldError> {
    missing(kind, fields).next().map_or(Ok(()), |path| Err(FieldError::new(path, "is required")))
}

fn missing(kind: Kind, fields: &Fields) -> impl Iterator<Item = &'static str> {
    kind.schema().required.split_whitespace().filter(|required| {
        let table = fields::top_level(required);
        let has_table =
            fields.iter().any(|(path, value)| fields::top_level(path) == table && !value.is_null());
        // A table in place of a value is not missing, so that the parser reports its type.
        let is_expected = if table == *required { !has_table } else { has_table };
        is_expected && fields::get(fields, required).is_null()
    })
}

fn parse_as_request(kind: Kind, fields: &Fields) -> Result<Fields, FieldError> {
    // An existing object need not repeat its required fields, so placeholders satisfy the request's type.
    let mut body = fields.clone();
    body.extend(missing(kind, fields).map(|path| (path.to_owned(), placeholder(kind, path))));
    if kind.schema().name_field == Some("name") && !kind.is_replaced() {
        body.insert("name".into(), "".into());
    }
    match kind {
        Kind::Sink => {
            let mut body = fields::nest(&body);
            if body["options"].is_null() {
                body["options"] = json!({});
            }
            round_trip::<wire::CreateSink>(&body)
        }
        Kind::Key => {
            let (update, create) =
                body.into_iter().partition(|(path, _)| includes(KEY_UPDATE_FIELDS, path));
            let mut parsed = parse::<wire::CreateKey>(&create)?;
            parsed.append(&mut parse::<wire::UpdateKey>(&update)?);
            Ok(parsed)
        }
        Kind::Settings => parse::<wire::SettingsPatch>(&body),
        Kind::Namespace => parse::<wire::CreateNamespace>(&body),
        Kind::Machine => parse::<wire::CreateMachine>(&body),
        Kind::Issuer => parse::<wire::PutIssuer>(&body),
        Kind::Ca => parse::<wire::CreateCa>(&body),
        Kind::Alias => parse::<wire::PutAlias>(&body),
        Kind::Policy => parse::<wire::PutPolicy>(&body),
        Kind::Binding => parse::<wire::CreateBinding>(&body),
        Kind::Profile => parse::<wire::PutProfile>(&body),
        Kind::ApprovalRule => parse::<wire::PutApprovalRule>(&body),
    }
}

fn placeholder(kind: Kind, path: &str) -> Value {
    match path {
        "kind" if kind == Kind::Sink => json!("file"),
        "kind" => json!("jwt"),
        "role" => json!("user"),
        "approvals" => json!(1),
        "operations" | "usages" => json!([]),
        _ => json!("1h"),
    }
}

fn parse<T: DeserializeOwned + Serialize>(fields: &Fields) -> Result<Fields, FieldError> {
    round_trip::<T>(&fields::nest(fields))
}

fn round_trip<T: DeserializeOwned + Serialize>(body: &Value) -> Result<Fields, FieldError> {
    let request: T =
        wire::body::parse(body.to_string().as_bytes()).map_err(|error| request_error(&error.0))?;
    let members = serde_json::to_value(request).and_then(serde_json::from_value);
    members.map(fields::flatten).map_err(FieldError::entry)
}

/// Converts a message of the API, which names the field in backticks.
pub(super) fn request_error(message: &str) -> FieldError {
    let path = message.split(['`', '[']).nth(1).unwrap_or_default();
    FieldError { path: path.to_owned(), message: without_position(message).to_owned() }
}

/// Rewrites a value as the cluster will store it. This also finds the mistakes that a dry run cannot find while the
/// object's key, CA or machine does not exist.
fn canonical(collection: &Collection, path: &str, value: Value) -> Result<Value, String> {
    let text = value.as_str().unwrap_or_default();
    let each = |rewrite: &dyn Fn(&str) -> Result<String, String>| {
        fields::strings(&value).map(|item| rewrite(item).map(Value::from)).collect()
    };
    let is_empty = fields::is_empty(&value);
    match (collection.kind, path) {
        (_, "rotation.next_at") => Err("the cluster computes this field".into()),
        (Kind::Issuer, "audiences" | "algorithms" | "login.scopes") | (Kind::Profile, "usages")
            if is_empty =>
        {
            Err("must not be empty".into())
        }
        (Kind::Key | Kind::Namespace, _) if path.starts_with("labels.") => {
            message(Label::name(&path["labels.".len()..]).and_then(|_| Label::value(text)))?;
            Ok(value)
        }
        (Kind::Key, "derivation") if text == "none" => Ok(Value::Null),
        (Kind::Alias, "key") => check_name(Kind::Key, text).map(|()| value),
        (Kind::Ca, "parent") => check_name(Kind::Ca, text).map(|()| value),
        (Kind::Settings, "certificate_names") => each(&|name| message(host::canonical(name))),
        (Kind::Machine, "source") | (Kind::Profile, "ip_ranges") => {
            each(&|range| message(range.parse().map(|network: Network| network.to_string())))
        }
        (Kind::Profile, "dns_names") => each(&|name| message(NameRules::dns_pattern(name))),
        (Kind::Profile, "uris") => each(&|uri| message(NameRules::uri_pattern(uri))),
        (Kind::Profile, "subject.common_names") => {
            each(&|name| message(SubjectRules::common_name_pattern(name)))
        }
        (Kind::Profile, "subject.emails") => {
            each(&|email| message(SubjectRules::email_pattern(email)))
        }
        (Kind::Profile, "subject.organizations" | "subject.organizational_units") => {
            each(&|group| message(SubjectRules::group(group)))
        }
        (Kind::Profile, "max_ttl") => {
            let limit = Span(model_types::PROFILE_TTL_MAX.0);
            let is_valid =
                fields::quantity(&value).is_some_and(|ttl| (1_000..=limit.0).contains(&ttl));
            is_valid.then_some(value).ok_or_else(|| format!("must be from 1s to {limit}"))
        }
        (Kind::Profile, "requesters") => each(&principal),
        (Kind::Binding, "subject") => principal(text).map(Value::from),
        (Kind::Binding, "role") if text == "operator" && collection.namespace.is_some() => {
            Err("`operator` is a cluster-wide role: set `scope = \"cluster\"`".into())
        }
        // Git converts line endings, which must not count as a change.
        (Kind::Policy, "text") => Ok(text.replace("\r\n", "\n").into()),
        (Kind::Issuer, "roots_pem" | "ca_pem") | (Kind::Sink, "options.ca") => {
            message(files::pem::certificates(text.as_bytes())).map(Value::from)
        }
        (Kind::Issuer, "trust_domain") => Ok(text.trim_start_matches("spiffe://").into()),
        (Kind::Issuer, "keys") => {
            let mut keys = value.as_array().into_iter().flatten();
            let is_public = keys.all(|key| key.get("d").or(key.get("k")).is_none());
            is_public.then_some(value).ok_or_else(|| "must not have a private or secret key".into())
        }
        (Kind::ApprovalRule, "from.group") => Ok(text.trim_start_matches("group:").into()),
        (Kind::ApprovalRule, "exempt") => Ok(without_own_namespace(value, collection.home())),
        (Kind::Sink, "transport.header") => Ok(text.to_ascii_lowercase().into()),
        (Kind::Sink, "filter.key" | "filter.action" | "filter.outcome") => {
            Ok(text.split(',').map(str::trim).collect::<Vec<_>>().join(",").into())
        }
        _ => Ok(value),
    }
}

fn message<T>(result: Result<T, impl Display>) -> Result<T, String> {
    result.map_err(|reason| reason.to_string())
}

fn principal(text: &str) -> Result<String, String> {
    let is_valid =
        match PRINCIPAL_KINDS.iter().find_map(|kind| Some((*kind, text.strip_prefix(kind)?))) {
            Some(("token:" | "machine:", name)) => !name.is_empty(),
            Some((_, name)) => name.split_once('/').is_some_and(|(_, subject)| !subject.is_empty()),
            None => false,
        };
    let forms = "machine:<name>, user:<issuer>/<subject>, service:<issuer>/<subject>, group:<issuer>/<name> or token:<id>";
    is_valid.then(|| text.to_owned()).ok_or_else(|| format!("must be {forms}"))
}

fn without_own_namespace(mut exemptions: Value, namespace: &str) -> Value {
    let prefix = format!("{namespace}/");
    for exemption in exemptions.as_array_mut().into_iter().flatten() {
        let keys =
            fields::strings(&exemption["keys"]).map(|key| key.strip_prefix(&prefix).unwrap_or(key));
        exemption["keys"] = keys.collect();
    }
    exemptions
}
