//! Conditional requests (RFC 9110, section 13), whose `ETags` are revision numbers.
//!
//! The precondition of a change is sent to the leader, which checks it atomically with the change.
//! The precondition of a read is checked against the response.

use axum::http::header::{HeaderName, IF_MATCH, IF_NONE_MATCH};
use axum::http::{HeaderMap, Method, StatusCode};
use model_types::Revision;
use pipeline::Precondition;
use wire::Code;

use crate::parse::unique_header::unique_header;
use crate::problem::{ApiError, Problem};
use crate::response::json::HandlerResult;
use crate::response::reply::Reply;
use crate::routes::route::Route;

/// The revision that represents a resource that does not exist.
const ABSENT: Revision = Revision(0);

/// Parses `If-Match` and `If-None-Match` into the precondition of a change.
pub(crate) fn for_change(headers: &HeaderMap, route: &Route) -> Result<Precondition, ApiError> {
    let revisions =
        |tags: Vec<EntityTag>| tags.into_iter().filter_map(|tag| tag.revision).map(Revision);
    let any_of = match EntityTags::parse(headers, &IF_MATCH)? {
        None | Some(EntityTags::Any) => None,
        Some(EntityTags::List(mut tags)) => {
            // A weak ETag never satisfies `If-Match`. Note that a proxy can weaken a strong one.
            tags.retain(|tag| !tag.is_weak);
            Some(revisions(tags).collect())
        }
    };
    let condition = Precondition { any_of, none_of: Vec::new() };
    if !(route.changes() && route.has_revision()) {
        return Ok(condition);
    }
    let mut condition = match EntityTags::parse(headers, &IF_NONE_MATCH)? {
        None => condition,
        // `If-None-Match: *` must fail for every existing resource, whatever its revision. If the
        // resource does not exist, `PUT` creates it and other methods return 404.
        Some(EntityTags::Any) => Precondition::never(),
        Some(EntityTags::List(tags)) => {
            Precondition { none_of: revisions(tags).collect(), ..condition }
        }
    };
    if route.method == Method::PUT && headers.contains_key(IF_MATCH) {
        // A `PUT` with `If-Match` must never create the resource.
        condition.none_of.push(ABSENT);
    }
    Ok(condition)
}

/// The `If-Match` and `If-None-Match` headers of a read.
#[derive(Debug, Default)]
pub(crate) struct Conditions {
    matches: Option<EntityTags>,
    none_matches: Option<EntityTags>,
}

impl Conditions {
    pub(crate) fn parse(method: &Method, headers: &HeaderMap) -> Result<Self, ApiError> {
        if !matches!(*method, Method::GET | Method::HEAD) {
            return Ok(Self::default());
        }
        let matches = EntityTags::parse(headers, &IF_MATCH)?;
        Ok(Self { matches, none_matches: EntityTags::parse(headers, &IF_NONE_MATCH)? })
    }

    /// Turns a 200 response into 304 or 412 if the conditions require it. Other responses are
    /// unchanged.
    pub(crate) fn apply(self, reply: Reply) -> HandlerResult {
        if reply.status != StatusCode::OK {
            return Ok(reply);
        }
        let has = |tags: EntityTags, weakly| tags.has(reply.revision, weakly);
        if self.matches.is_some_and(|tags| !has(tags, false)) {
            return Err(Problem::new(Code::RevisionMismatch).into());
        }
        if self.none_matches.is_some_and(|tags| has(tags, true)) {
            return Ok(reply.not_modified());
        }
        Ok(reply)
    }
}

/// The value of an `If-Match` or `If-None-Match` header.
#[derive(Debug, Eq, PartialEq)]
enum EntityTags {
    /// `*`, which matches any existing resource.
    Any,
    List(Vec<EntityTag>),
}

#[derive(Debug, Eq, PartialEq)]
struct EntityTag {
    is_weak: bool,
    /// The revision in the `ETag`, or `None` if this server cannot have issued the tag.
    revision: Option<u64>,
}

impl EntityTags {
    /// Parses a conditional header. Repeated headers form one list, but differing `If-Match`
    /// headers are rejected as ambiguous.
    fn parse(headers: &HeaderMap, name: &HeaderName) -> Result<Option<Self>, ApiError> {
        if *name == IF_MATCH {
            unique_header(headers, name)?;
        }
        let mut values = headers.get_all(name).iter().peekable();
        if values.peek().is_none() {
            return Ok(None);
        }
        let wrong = || {
            ApiError::malformed(format!("`{}` must be ETags such as \"17\", or `*`", title(name)))
        };
        let mut tags = Vec::new();
        for value in values {
            if value.as_bytes().trim_ascii() == b"*" {
                return Ok(Some(Self::Any));
            }
            tags.extend(parse_etag_list(value.as_bytes()).ok_or_else(wrong)?);
        }
        if tags.is_empty() { Err(wrong()) } else { Ok(Some(Self::List(tags))) }
    }

    fn has(&self, revision: Option<u64>, weakly: bool) -> bool {
        match self {
            Self::Any => true,
            Self::List(tags) => tags.iter().any(|tag| {
                revision.is_some() && tag.revision == revision && (weakly || !tag.is_weak)
            }),
        }
    }
}

fn title(name: &HeaderName) -> &'static str {
    if *name == IF_MATCH { "If-Match" } else { "If-None-Match" }
}

/// Parses an `ETag` list such as `"1", W/"2"`. Empty elements are allowed.
fn parse_etag_list(mut text: &[u8]) -> Option<Vec<EntityTag>> {
    let mut tags = Vec::new();
    loop {
        text = text.trim_ascii_start();
        if let Some(rest) = text.strip_prefix(b",") {
            text = rest;
            continue;
        }
        if text.is_empty() {
            return Some(tags);
        }
        let (is_weak, quoted) = text.strip_prefix(b"W/").map_or((false, text), |rest| (true, rest));
        let inner = quoted.strip_prefix(b"\"")?;
        let end = inner.iter().position(|byte| *byte == b'"')?;
        let (tag, rest) = inner.split_at(end);
        if tag.iter().any(|byte| *byte <= b' ' || *byte == 0x7f) {
            return None;
        }
        text = rest[1..].trim_ascii_start();
        if !text.is_empty() && !text.starts_with(b",") {
            return None;
        }
        tags.push(EntityTag { is_weak, revision: revision(tag) });
    }
}

/// Parses an `ETag` as a revision. `ETags` are compared as text, so `017` does not match revision 17.
fn revision(tag: &[u8]) -> Option<u64> {
    let text = std::str::from_utf8(tag).ok()?;
    text.parse().ok().filter(|revision: &u64| revision.to_string() == text)
}

#[cfg(test)]
mod tests {
    use axum::http::HeaderValue;
    use model_types::Action;

    use super::*;
    use crate::problem::status_and_detail;
    use crate::routes::route::{get, patch, post, put};

    fn headers(name: &HeaderName, values: &[&'static str]) -> HeaderMap {
        values.iter().map(|value| (name.clone(), HeaderValue::from_static(value))).collect()
    }

    #[test]
    fn if_match_becomes_a_precondition() {
        let change = patch("/v1/keys/{name}", Action::UpdateKey, "X");
        let expected = |values: &[&'static str]| for_change(&headers(&IF_MATCH, values), &change);
        for (values, revisions) in [
            (&["\"17\""][..], Some(&[17][..])),
            (&["*"], None),
            (&[], None),
            (&["\"3\", \"17\""], Some(&[3, 17])),
            (&["\"3\" ,\"17\" ,,"], Some(&[3, 17])),
            (&["\"3\"", "\"3\""], Some(&[3, 3])),
            (&["W/\"17\""], Some(&[])),
            (&["W/\"17\", \"3\""], Some(&[3])),
            (&["\"x\""], Some(&[])),
            (&["\"\""], Some(&[])),
            (&["\"017\""], Some(&[])),
            (&["\"a,b\""], Some(&[])),
        ] {
            let any_of = revisions.map(|all| all.iter().copied().map(Revision).collect());
            let condition = Precondition { any_of, none_of: Vec::new() };
            assert_eq!(expected(values).unwrap(), condition, "{values:?}");
        }
        for bad in ["17", "\"17", "\"17\" \"18\"", "", ",", "w/\"17\"", "\"1 7\""] {
            assert_eq!(status_and_detail(expected(&[bad]).unwrap_err()).0, 400, "{bad}");
        }
        assert_eq!(status_and_detail(expected(&["\"3\"", "\"17\""]).unwrap_err()).0, 400);
    }

    #[test]
    fn if_none_match_applies_only_to_changes_with_a_revision() {
        let change = patch("/v1/keys/{name}", Action::UpdateKey, "X");
        let create = post("/v1/keys", Action::CreateKey, "X");
        let encrypt = post("/v1/keys/{name}/encrypt", Action::Encrypt, "X");
        let any = headers(&IF_NONE_MATCH, &["*"]);
        let none = Precondition::default;
        assert_eq!(for_change(&any, &change).unwrap(), Precondition::never());
        assert_eq!(for_change(&any, &create).unwrap(), none(), "a new resource has no ETag yet");
        let weak_etag = headers(&IF_NONE_MATCH, &["W/\"17\""]);
        let others = Precondition { any_of: None, none_of: vec![Revision(17)] };
        assert_eq!(for_change(&weak_etag, &change).unwrap(), others);
        assert_eq!(for_change(&weak_etag, &encrypt).unwrap(), none(), "encryption has no ETag");
    }

    #[test]
    fn put_supports_create_only_and_replace_only() {
        let route = put("/v1/policies/{policy}", Action::PutPolicy, "X");
        for (name, value, creates, replaces) in [
            (IF_NONE_MATCH, "*", true, false),
            (IF_NONE_MATCH, "\"3\"", true, true),
            (IF_MATCH, "*", false, true),
            (IF_MATCH, "\"17\"", false, true),
            (IF_MATCH, "\"3\"", false, false),
            (IF_MATCH, "W/\"17\"", false, false),
        ] {
            let condition = for_change(&headers(&name, &[value]), &route).unwrap();
            let holds = |now: Option<Revision>| condition.expected(now) == now.or(Some(ABSENT));
            assert_eq!(
                (holds(None), holds(Some(Revision(17)))),
                (creates, replaces),
                "{name}: {value}"
            );
        }
    }

    #[test]
    fn conditional_reads_return_304_or_412() {
        let route = get("/v1/keys/{name}", Action::ShowKey, "X");
        let read = |name, value, reply: Reply| {
            let conditions = Conditions::parse(&route.method, &headers(&name, &[value])).unwrap();
            conditions
                .apply(reply)
                .map_or_else(|error| status_and_detail(error).0, |it| it.status.as_u16())
        };
        let key = || Reply::document(b"{}"[..].into()).with_revision(17);
        for (name, value, status) in [
            (IF_NONE_MATCH, "\"17\"", 304),
            (IF_NONE_MATCH, "W/\"17\"", 304),
            (IF_NONE_MATCH, "\"3\", \"17\"", 304),
            (IF_NONE_MATCH, "*", 304),
            (IF_NONE_MATCH, "\"3\"", 200),
            (IF_MATCH, "\"17\"", 200),
            (IF_MATCH, "*", 200),
            (IF_MATCH, "W/\"17\"", 412),
            (IF_MATCH, "\"3\"", 412),
        ] {
            assert_eq!(read(name.clone(), value, key()), status, "{name}: {value}");
        }
        let missing = key().status(StatusCode::NOT_FOUND);
        assert_eq!(read(IF_MATCH, "\"3\"", missing), 404, "an error takes precedence");
        let list = Reply::document(b"{}"[..].into());
        assert_eq!(read(IF_NONE_MATCH, "\"17\"", list), 200, "a list has no ETag to match");
    }
}
