//! What connections need to know of callers before a request is read.

use std::net::IpAddr;

use axum::Json;
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};

pub trait Callers: Send + Sync + 'static {
    /// Whether this node's own state has the credential, which is the certificates only where there is no
    /// `Authorization`. This grants room and nothing else.
    fn knows(&self, headers: &HeaderMap, certificates: &[Vec<u8>]) -> bool;

    /// The answer to a request for which there is no room.
    fn turn_away(&self, headers: &HeaderMap, problem: wire::Problem) -> Response;

    /// Somebody was turned away, or failed at TLS.
    fn count_stranger(&self, source: Option<IpAddr>);
}

/// The callers of a node that has no state yet.
#[derive(Clone, Copy, Debug)]
pub struct AllStrangers;

impl Callers for AllStrangers {
    fn count_stranger(&self, _: Option<IpAddr>) {}

    fn knows(&self, _: &HeaderMap, _: &[Vec<u8>]) -> bool {
        false
    }

    fn turn_away(&self, _: &HeaderMap, problem: wire::Problem) -> Response {
        let status = StatusCode::from_u16(problem.status).expect("a problem has a status");
        (status, [(CONTENT_TYPE, wire::PROBLEM_JSON)], Json(problem)).into_response()
    }
}

/// In the extensions of an answer whose caller was authenticated.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Known;

/// In the extensions of a stranger's request while room is short.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Hurried;
