//! One request as its handler sees it.
//!
//! Whoever is asked here answers with a name: which parameter or field is wrong, and what it should have
//! been. Values are never echoed, as any of them may be a secret in the wrong place.

use std::str::FromStr;

use axum::extract::Query;
use axum::http::Uri;
use bytes::Bytes;
use gateway::{AdmittedRequest, RequestOptions};
use model_types::{Action, KeyName, KitId, Name, Namespace, NodeId, TokenId, Version};
use pipeline::{IdempotencyKey, Place, Precondition};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use wire::Code;
use wire::body::{self, Malformed};

use crate::parse::headers::ChangeHeaders;
use crate::problem::{ApiError, Problem};
use crate::routes::route::{FIXED_ENDS, Route};

/// One request.
#[derive(Debug)]
pub(crate) struct RestRequest {
    /// What the edge takes to the leader, with what is asked.
    pub(crate) request: AdmittedRequest,
    body: Bytes,
    path: Pairs,
    query: Pairs,
    is_of_cluster: bool,
}

/// Names and values, few enough to be searched one by one.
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
        complete(route, &mut path);
        let query = parse_query(route, query)?;
        let changes = route.changes();
        if headers.precondition.any_of.is_some() && changes && !route.has_revision() {
            // Nothing here carries an ETag, so none can match.
            return Err(Problem::new(Code::RevisionMismatch).into());
        }
        let has_parameter = |name, value| query.iter().any(|(n, v)| n == name && v == value);
        let idempotency = headers.idempotency_key.filter(|_| changes);
        let precondition = if changes { headers.precondition } else { Precondition::default() };
        let request = request.with_options(RequestOptions {
            namespace: namespace(&path)?,
            dry_run: has_parameter("dry_run", "true"),
            precondition,
            idempotency: idempotency.map(|key| IdempotencyKey {
                key,
                fingerprint: fingerprint(route, &path, &query, &body),
            }),
            stale: has_parameter("consistency", "stale"),
        });
        let is_of_cluster = route.path.starts_with("/v1/cluster/");
        Ok(Self { request, body, path, query, is_of_cluster })
    }

    pub(crate) fn key_name(&self) -> Result<KeyName, ApiError> {
        key_name(self.segment("name"))
    }

    /// The name of an issuer, a machine or a policy in the path.
    pub(crate) fn name_of(&self, segment: &str) -> Result<Name, ApiError> {
        Name::new(self.segment(segment))
            .map_err(|why| ApiError::invalid(format!("`{segment}` in the path {why}")))
    }

    /// Where the bindings or policies of its path stand.
    pub(crate) fn place(&self) -> Result<Place, ApiError> {
        match find(&self.path, "name") {
            Some(name) => key_name(name).map(Place::Key),
            None if self.is_of_cluster => Ok(Place::Cluster),
            None => Ok(Place::Namespace),
        }
    }

    pub(crate) fn names_namespace(&self) -> bool {
        find(&self.path, "ns").is_some()
    }

    pub(crate) fn version(&self) -> Result<Version, ApiError> {
        match number(self.segment("version")) {
            Some(version) if version > 0 => Ok(Version(version)),
            _ => Err(ApiError::malformed("`version` in the path is a number from 1")),
        }
    }

    pub(crate) fn node_id(&self) -> Result<NodeId, ApiError> {
        let id = number(self.segment("id")).map(NodeId);
        id.ok_or_else(|| ApiError::malformed("`id` in the path is the number of a node"))
    }

    pub(crate) fn token_id(&self) -> Result<TokenId, ApiError> {
        // Ids are 32 hexadecimal digits; anything else is the id of nothing.
        TokenId::parse(self.segment("id")).ok_or_else(|| ApiError::not_found("no such token"))
    }

    pub(crate) fn kit_id(&self) -> Result<KitId, ApiError> {
        KitId::parse(self.segment("id")).ok_or_else(|| ApiError::not_found("no such recovery kit"))
    }

    pub(crate) fn segment(&self, name: &str) -> &str {
        find(&self.path, name).unwrap_or_default()
    }

    /// A parameter of the query string.
    pub(crate) fn parameter(&self, name: &str) -> Option<&str> {
        find(&self.query, name)
    }

    /// The body, which has to be there.
    pub(crate) fn json<T: DeserializeOwned>(&self) -> Result<T, ApiError> {
        Ok(body::parse(&self.body)?)
    }

    /// A body with one item or many.
    pub(crate) fn items<T: DeserializeOwned>(
        &self,
    ) -> Result<wire::Input<Result<T, Malformed>>, ApiError> {
        Ok(body::parse_items(&self.body)?)
    }

    /// The body, or what its absence stands for.
    pub(crate) fn json_or_default<T: DeserializeOwned + Default>(&self) -> Result<T, ApiError> {
        if self.body.is_empty() { Ok(T::default()) } else { self.json() }
    }

    /// Refuses a body that says anything.
    pub(crate) fn no_body(&self) -> Result<(), ApiError> {
        self.json_or_default::<Nothing>().map(drop)
    }
}

/// Digits only: `parse` also takes a `+`, and whoever looked at the request before may not.
pub(crate) fn number<T: FromStr>(text: &str) -> Option<T> {
    text.bytes().all(|byte| byte.is_ascii_digit()).then(|| text.parse().ok())?
}

pub(crate) fn key_name(text: &str) -> Result<KeyName, ApiError> {
    KeyName::new(text).map_err(|error| ApiError::invalid(format!("`name`: {error}")))
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct Nothing {}

/// Gives a path with a fixed end the parameter that stands there.
fn complete(route: &Route, path: &mut Pairs) {
    let last =
        route.path.strip_suffix('}').and_then(|rest| rest.rsplit_once('{')).map(|(_, name)| name);
    for (name, end) in FIXED_ENDS {
        if last == Some(name) && find(path, name).is_none() {
            path.push((name.into(), end.into()));
        }
    }
}

pub(crate) fn namespace(path: &Pairs) -> Result<Namespace, ApiError> {
    let named = find(path, "ns").map(Namespace::new).transpose();
    Ok(named
        .map_err(|_| ApiError::not_found("no namespace can have such a name"))?
        .unwrap_or_default())
}

/// Parameters that the route does not know are refused by name: a misspelt `dry_run` must not do
/// what it was meant only to try.
fn parse_query(route: &Route, query: Option<&str>) -> Result<Pairs, ApiError> {
    let Some(query) = query.filter(|query| !query.is_empty()) else { return Ok(Pairs::new()) };
    let uri: Uri = format!("/?{query}").parse().expect("it was the query of a URI");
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
            return Err(ApiError::malformed(format!("query parameter `{name}` stands twice")));
        }
        let words = parameter.words;
        if !words.is_empty() && !words.contains(&value.as_str()) {
            let words = words.join(", ");
            return Err(ApiError::malformed(format!("`{name}`: expected one of {words}")));
        }
    }
    Ok(pairs)
}

/// What makes two requests under one idempotency key the same request. `If-Match` is not in it: a
/// repeat is looked up before it is compared.
fn fingerprint(route: &Route, path: &Pairs, query: &Pairs, body: &[u8]) -> [u8; 32] {
    // `/v1/keys` and `/v1/namespaces/default/keys` are one place. The two paths of tokens bind roles to different
    // scopes.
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
    use crate::problem::told;
    use crate::routes::route::{self, Parameter};

    #[test]
    fn a_body_that_may_be_absent() {
        assert!(body::parse::<Nothing>(b"{}").is_ok());
        let (status, detail) = told(body::parse::<Nothing>(b"{\"x\":1}").err().unwrap().into());
        assert!(status == 400 && detail.contains("`x`"), "{status}: {detail}");
    }

    #[test]
    fn query_parameters_are_known_or_refused_by_name() {
        const WORD: Parameter = Parameter { name: "word", words: &["a", "b"], describe: "a or b" };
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
            let (status, detail) = told(parse(query).unwrap_err());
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
    fn a_fingerprint_knows_the_place_and_the_request() {
        let pair = |name: &str, value: &str| (name.to_owned(), value.to_owned());
        let route = route::post("/v1/keys/{name}/x", Action::RotateKey, "X");
        let name = vec![pair("name", "a")];
        let spelt = vec![pair("ns", "default"), pair("name", "a")];
        let of = |path: &Pairs, body: &[u8]| fingerprint(&route, path, &vec![], body);
        assert_eq!(of(&name, b"{}"), of(&spelt, b"{}"));
        assert_ne!(of(&name, b"{}"), of(&name, b"{ }"));
        assert_ne!(of(&name, b"{}"), of(&vec![pair("name", "b")], b"{}"));
        let route = route::post("/v1/tokens", Action::CreateToken, "X");
        let of = |path: &Pairs| fingerprint(&route, path, &vec![], b"{}");
        assert_ne!(of(&vec![]), of(&vec![pair("ns", "default")]));
    }

    #[test]
    fn a_path_names_any_namespace_but_that_of_the_cluster() {
        let pair = |value: &str| vec![("ns".to_owned(), value.to_owned())];
        assert_eq!(namespace(&vec![]).unwrap(), Namespace::default());
        assert_eq!(namespace(&pair("default")).unwrap(), Namespace::default());
        assert_eq!(namespace(&pair("other")).unwrap(), "other");
        for other in ["_system", "Other", "a\0b", "a/b", "", &"a".repeat(64)] {
            assert_eq!(told(namespace(&pair(other)).unwrap_err()).0, 404, "{other}");
        }
    }
}
