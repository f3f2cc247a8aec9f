//! Gives handlers typed access to the path, query and body of a request.
//!
//! Errors name the invalid parameter or field and say what is expected. They never repeat the
//! value, which could be a misplaced secret.

use std::str::FromStr;

use axum::extract::Query;
use axum::http::Uri;
use bytes::Bytes;
use gateway::{AdmittedRequest, RequestOptions};
use model_types::limits::check_reason;
use model_types::{Action, KeyId, KeyName, KitId, Name, Namespace, NodeId, TokenId, Version};
use pipeline::{IdempotencyKey, Precondition, RequestTarget};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use wire::Code;
use wire::body::{self, Malformed};

use crate::parse::headers::ChangeHeaders;
use crate::problem::{ApiError, Problem};
use crate::routes::route::{LITERAL_SEGMENTS, REASON, Route};

/// A REST request that has passed the gateway's security checks, as its handler receives it.
#[derive(Debug)]
pub(crate) struct RestRequest {
    /// The request's metadata, in a type that proves that it passed the gateway's security checks.
    /// Handlers need it to send the request to the leader.
    pub(crate) request: AdmittedRequest,
    /// The host and port that the caller addressed. Set only for a route that returns a URL.
    pub(crate) host: Option<String>,
    body: Bytes,
    path: Pairs,
    query: Pairs,
    is_cluster_path: bool,
}

/// Parameter names and values. There are few, so a linear search is enough.
pub(crate) type Pairs = Vec<(String, String)>;

impl RestRequest {
    pub(crate) fn new(
        route: &Route,
        request: AdmittedRequest,
        headers: ChangeHeaders,
        mut path: Pairs,
        query: Option<&str>,
        body: Bytes,
    ) -> Result<Self, ApiError> {
        restore_literal_parameter(route, &mut path);
        let query = parse_query(route, query)?;
        let changes = route.changes();
        if headers.precondition.any_of.is_some() && changes && !route.has_revision() {
            // This route's resource has no ETag, so `If-Match` can never match.
            return Err(Problem::new(Code::RevisionMismatch).into());
        }
        let has_parameter = |name, value| query.iter().any(|(n, v)| n == name && v == value);
        let idempotency =
            headers.idempotency_key.filter(|_| changes || route.action == Action::IssueCertificate);
        let precondition = if changes { headers.precondition } else { Precondition::default() };
        let mut request = request.with_options(RequestOptions {
            namespace: namespace(&path)?,
            dry_run: has_parameter("dry_run", "true"),
            precondition,
            idempotency: idempotency.map(|key| IdempotencyKey {
                key,
                fingerprint: fingerprint(route, &path, &query, &body),
            }),
            stale: has_parameter("consistency", "stale"),
        });
        if let Some(reason) = find(&query, REASON.name) {
            request.set_reason(
                check_reason(reason)
                    .map_err(|rule| ApiError::malformed(format!("`reason` {rule}")))?,
            );
        }
        let is_cluster_path = route.path.starts_with("/v1/cluster/");
        Ok(Self { request, host: None, body, path, query, is_cluster_path })
    }

    pub(crate) fn key_name(&self) -> Result<KeyName, ApiError> {
        key_name("name", self.segment("name"))
    }

    /// Returns the id if the path has `id:` and an id in place of the key's name.
    pub(crate) fn key_id(&self) -> Result<Option<KeyId>, ApiError> {
        let malformed =
            || ApiError::invalid("`name`: `id:` must be followed by 32 hexadecimal digits");
        let digits = self.segment("name").strip_prefix("id:");
        digits.map(|digits| KeyId::parse(digits).ok_or_else(malformed)).transpose()
    }

    pub(crate) fn set_key_name(&mut self, name: String) {
        self.path.retain(|(parameter, _)| parameter != "name");
        self.path.push(("name".into(), name));
    }

    /// Parses a path parameter as the name of an issuer, a machine or a policy.
    pub(crate) fn path_name(&self, segment: &str) -> Result<Name, ApiError> {
        Name::new(self.segment(segment))
            .map_err(|reason| ApiError::invalid(format!("`{segment}` in the path {reason}")))
    }

    /// The scope (cluster, namespace or key) of the bindings or policies that the path refers to.
    pub(crate) fn scope(&self) -> Result<RequestTarget, ApiError> {
        match find(&self.path, "name") {
            Some(name) => key_name("name", name).map(RequestTarget::Key),
            None if self.is_cluster_path => Ok(RequestTarget::Cluster),
            None => Ok(RequestTarget::Namespace),
        }
    }

    pub(crate) fn has_namespace(&self) -> bool {
        find(&self.path, "ns").is_some()
    }

    pub(crate) fn version(&self) -> Result<Version, ApiError> {
        match number(self.segment("version")) {
            Some(version) if version > 0 => Ok(Version(version)),
            _ => Err(ApiError::malformed("`version` in the path must be a positive integer")),
        }
    }

    pub(crate) fn node_id(&self) -> Result<NodeId, ApiError> {
        let id = number(self.segment("id")).map(NodeId);
        id.ok_or_else(|| ApiError::malformed("`id` in the path must be a numeric node id"))
    }

    pub(crate) fn token_id(&self) -> Result<TokenId, ApiError> {
        // No token can have a malformed id, so report it as not found.
        TokenId::parse(self.segment("id")).ok_or_else(|| ApiError::not_found("no such token"))
    }

    pub(crate) fn kit_id(&self) -> Result<KitId, ApiError> {
        KitId::parse(self.segment("id")).ok_or_else(|| ApiError::not_found("no such recovery kit"))
    }

    pub(crate) fn segment(&self, name: &str) -> &str {
        find(&self.path, name).unwrap_or_default()
    }

    /// Returns the value of a query parameter.
    pub(crate) fn parameter(&self, name: &str) -> Option<&str> {
        find(&self.query, name)
    }

    /// Parses the required JSON body.
    pub(crate) fn json<T: DeserializeOwned>(&self) -> Result<T, ApiError> {
        Ok(body::parse(&self.body)?)
    }

    /// Parses a JSON body that holds one item or a batch.
    pub(crate) fn items<T: DeserializeOwned>(
        &self,
    ) -> Result<wire::Input<Result<T, Malformed>>, ApiError> {
        Ok(body::parse_items(&self.body)?)
    }

    /// Parses the JSON body, or returns the default if the body is empty or `null`. Generated Go
    /// clients send `null` when the caller omits an optional body.
    pub(crate) fn json_or_default<T: DeserializeOwned + Default>(&self) -> Result<T, ApiError> {
        let is_omitted = self.body.is_empty() || self.body.trim_ascii() == b"null";
        if is_omitted { Ok(T::default()) } else { self.json() }
    }

    /// Fails unless the body is empty or `{}`.
    pub(crate) fn no_body(&self) -> Result<(), ApiError> {
        if self.body.is_empty() { Ok(()) } else { self.json::<EmptyBody>().map(drop) }
    }
}

/// Parses a number that has only digits. `str::parse` also accepts `+`, which a filtering proxy
/// might interpret differently.
pub(crate) fn number<T: FromStr>(text: &str) -> Option<T> {
    text.bytes().all(|byte| byte.is_ascii_digit()).then(|| text.parse().ok())?
}

/// Parses the name of a key. `field` is the parameter or JSON field that an error refers to.
pub(crate) fn key_name(field: &str, text: &str) -> Result<KeyName, ApiError> {
    KeyName::new(text).map_err(|error| ApiError::invalid(format!("`{field}`: {error}")))
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct EmptyBody {}

/// Fills in a path parameter that the router did not capture, because its value equals a fixed
/// segment of another route. For example, a key named `restore` collides with `/v1/keys/restore`.
fn restore_literal_parameter(route: &Route, path: &mut Pairs) {
    let last =
        route.path.strip_suffix('}').and_then(|rest| rest.rsplit_once('{')).map(|(_, name)| name);
    for (name, end) in LITERAL_SEGMENTS {
        if last == Some(name) && find(path, name).is_none() {
            path.push((name.into(), end.into()));
        }
    }
}

pub(crate) fn namespace(path: &Pairs) -> Result<Namespace, ApiError> {
    let named = find(path, "ns").map(Namespace::new).transpose();
    Ok(named
        .map_err(|_| ApiError::not_found("the namespace name in the path is not valid"))?
        .unwrap_or_default())
}

/// Parses the query string and rejects unknown parameters, so that a misspelt `dry_run` cannot
/// execute the request for real.
fn parse_query(route: &Route, query: Option<&str>) -> Result<Pairs, ApiError> {
    let Some(query) = query.filter(|query| !query.is_empty()) else { return Ok(Pairs::new()) };
    let uri: Uri = format!("/?{query}").parse().expect("the query came from a valid URI");
    let Query(pairs) = Query::<Pairs>::try_from_uri(&uri)
        .map_err(|_| ApiError::malformed("the query string is not form-encoded"))?;
    for (at, (name, value)) in pairs.iter().enumerate() {
        let Some(parameter) = route.parameters().find(|parameter| parameter.name == name) else {
            if route.ignores_parameters() {
                continue;
            }
            let name: String = name.chars().take(64).collect();
            return Err(ApiError::malformed(format!("unknown query parameter `{name}`")));
        };
        if pairs[..at].iter().any(|(earlier, _)| earlier == name) {
            return Err(ApiError::malformed(format!("query parameter `{name}` appears twice")));
        }
        let values = parameter.values;
        if !values.is_empty() && !values.contains(&value.as_str()) {
            let values = values.join(", ");
            return Err(ApiError::malformed(format!("`{name}`: expected one of {values}")));
        }
    }
    Ok(pairs)
}

/// Hashes a request's route, parameters and body, to detect an idempotency key that is reused for a
/// different request. `If-Match` is left out, because a repeated request is recognized before that
/// header is checked.
fn fingerprint(route: &Route, path: &Pairs, query: &Pairs, body: &[u8]) -> [u8; 32] {
    // Leave the namespace out of the hash, so that `/v1/keys` and `/v1/namespaces/default/keys`
    // count as the same request. Keep it when creating a bearer token, because there the two URL
    // forms grant roles at different scopes.
    let counts = |name: &str| name != "ns" || route.action == Action::CreateToken;
    let parameters = path.iter().filter(|(name, _)| counts(name)).chain(query);
    gateway::idempotency_fingerprint(
        route.name,
        parameters.map(|(name, value)| (&**name, &**value)),
        body,
    )
}

fn find<'a>(pairs: &'a [(String, String)], name: &str) -> Option<&'a str> {
    pairs.iter().find(|(n, _)| n == name).map(|(_, value)| value.as_str())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::problem::status_and_detail;
    use crate::routes::route::{self, Parameter};

    #[test]
    fn an_empty_body_rejects_unknown_fields() {
        assert!(body::parse::<EmptyBody>(b"{}").is_ok());
        let (status, detail) =
            status_and_detail(body::parse::<EmptyBody>(b"{\"x\":1}").err().unwrap().into());
        assert!(status == 400 && detail.contains("`x`"), "{status}: {detail}");
    }

    #[test]
    fn invalid_query_parameters_are_rejected_by_name() {
        const WORD: Parameter =
            Parameter { name: "word", values: &["a", "b"], description: "a or b" };
        let route = route::get("/v1/x", Action::ListKeys, "X").query(&[WORD]);
        let parse = |query| parse_query(&route, Some(query));
        assert_eq!(parse("word=a&consistency=stale").unwrap().len(), 2);
        assert_eq!(parse("").unwrap().len(), 0);
        for (query, expected) in [
            ("wrod=a", "`wrod`"),
            ("word=c", "a, b"),
            ("word=a&word=a", "twice"),
            ("consistency=eventual", "stale"),
            ("dry_run=true", "`dry_run`"),
        ] {
            let (status, detail) = status_and_detail(parse(query).unwrap_err());
            assert!(status == 400 && detail.contains(expected), "{query}: {detail}");
        }
        let route = route::post("/v1/x", Action::RotateKey, "X");
        assert!(parse_query(&route, Some("dry_run=true")).is_ok());
        assert!(parse_query(&route, Some("dry_run=yes")).is_err());
        assert!(parse_query(&route, Some("consistency=stale")).is_err());
    }

    #[test]
    fn a_number_has_digits_only() {
        assert_eq!(number("17"), Some(17_u32));
        for bad in ["", "+17", "-17", " 17", "1e3", "99999999999"] {
            assert_eq!(number::<u32>(bad), None, "{bad}");
        }
    }

    #[test]
    fn the_fingerprint_covers_path_and_body() {
        let pair = |name: &str, value: &str| (name.to_owned(), value.to_owned());
        let route = route::post("/v1/keys/{name}/x", Action::RotateKey, "X");
        let name = vec![pair("name", "a")];
        let namespaced = vec![pair("ns", "default"), pair("name", "a")];
        let hash = |path: &Pairs, body: &[u8]| fingerprint(&route, path, &vec![], body);
        assert_eq!(hash(&name, b"{}"), hash(&namespaced, b"{}"));
        assert_ne!(hash(&name, b"{}"), hash(&name, b"{ }"));
        assert_ne!(hash(&name, b"{}"), hash(&vec![pair("name", "b")], b"{}"));
        let route = route::post("/v1/tokens", Action::CreateToken, "X");
        let hash = |path: &Pairs| fingerprint(&route, path, &vec![], b"{}");
        assert_ne!(hash(&vec![]), hash(&vec![pair("ns", "default")]));
    }

    #[test]
    fn reserved_and_invalid_namespaces_are_not_found() {
        let pair = |value: &str| vec![("ns".to_owned(), value.to_owned())];
        assert_eq!(namespace(&vec![]).unwrap(), Namespace::default());
        assert_eq!(namespace(&pair("default")).unwrap(), Namespace::default());
        assert_eq!(namespace(&pair("other")).unwrap(), "other");
        for other in ["_system", "Other", "a\0b", "a/b", "", &"a".repeat(64)] {
            assert_eq!(status_and_detail(namespace(&pair(other)).unwrap_err()).0, 404, "{other}");
        }
    }
}
