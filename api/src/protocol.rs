//! Adapts the REST API to the gateway's HTTP server.

use axum::Json;
use axum::http::header::{AUTHORIZATION, CONTENT_TYPE};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use gateway::http::HttpProtocol;
use gateway::listener::Overload;
use gateway::{Credential, Gateway, Services};

use crate::frontend::RestFrontend;
use crate::parse::headers;
use crate::problem::{Problem, overloaded};

/// Parses REST credentials and renders overload errors for the gateway's HTTP server.
#[derive(Debug)]
pub struct RestProtocol {
    /// The gateway that checks and dispatches requests, or `None` until the node has joined a
    /// cluster.
    pub gateway: Option<Gateway<Services>>,
}

impl HttpProtocol for RestProtocol {
    fn credential(&self, headers: &HeaderMap, certificates: &[Vec<u8>]) -> Option<Credential> {
        headers::credential(headers.get(AUTHORIZATION), certificates).ok()
    }

    fn overload_response(&self, headers: &HeaderMap, overload: Overload) -> Response {
        let problem = overloaded(overload);
        if let Some(gateway) = &self.gateway {
            return RestFrontend::new(gateway.clone()).reject(headers, Problem::from_body(problem));
        }
        let status = StatusCode::from_u16(problem.status).expect("a problem has a status");
        (status, [(CONTENT_TYPE, wire::PROBLEM_JSON)], Json(problem)).into_response()
    }
}
