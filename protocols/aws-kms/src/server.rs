//! Connects HTTP to the gateway: finds a request's operation, runs its handler and renders the result.

use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::header::{AUTHORIZATION, CONTENT_TYPE};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode};
use axum::response::{IntoResponse, Response};
use gateway::http::{AuthenticatedMarker, HttpBody, HttpProtocol, UnauthenticatedMarker};
use gateway::listener::{ClientInfo, Overload};
use gateway::{
    AuditTarget, CompletedRequest, Credential, Gateway, IncomingRequest, Protocol, RequestError,
    RequestIds, RequestKind, RequestOptions, ScreenedRequest, Services,
};
use model_types::limits::BODY_MAX;
use model_types::{AwsAction, Namespace};
use pipeline::{Error, IdempotencyKey, RequestTarget, SignatureFailure};
use tokio::time::Instant;

use crate::call::Call;
use crate::error::{AwsError, Code};
use crate::operations::{self, GET_CALLER_IDENTITY, Operation};
use crate::reply::{Reply, error_response, sts_error_response};
use crate::{sigv4, web_identity, xks};

/// Renders overload errors for the gateway's HTTP server.
#[derive(Debug)]
pub struct AwsProtocol;

impl HttpProtocol for AwsProtocol {
    /// Returns no credential, because verifying a signature needs the body. A connection counts
    /// as authenticated after its first authenticated response.
    fn credential(&self, _: &HeaderMap, _: &[Vec<u8>]) -> Option<Credential> {
        None
    }

    fn overload_response(&self, headers: &HeaderMap, _: Overload) -> Response {
        xks::overload_response(headers)
            .unwrap_or_else(|| error_response(Code::Throttling, "Rate exceeded"))
    }
}

pub fn router(gateway: Gateway<Services>) -> Router {
    Router::new().fallback(serve).with_state(Arc::new(gateway))
}

async fn serve(State(gateway): State<Arc<Gateway<Services>>>, request: Request) -> Response {
    let ((mut head, body), ids) = (request.into_parts(), gateway.request_ids(None).into_uuid());
    let client = head.extensions.remove::<ClientInfo>().unwrap_or_default();
    let mut response = match (&head.method, head.uri.path()) {
        (&Method::POST, "/") => serve_operation(&gateway, (&head, body), (&client, &ids)).await,
        (&Method::GET | &Method::HEAD, "/ping") if gateway.dispatcher().report_ready() => {
            "healthy".into_response()
        }
        (&Method::GET | &Method::HEAD, "/ping") => {
            (StatusCode::SERVICE_UNAVAILABLE, "unavailable").into_response()
        }
        (_, path) if path.contains("/kms/xks/") => {
            Box::pin(xks::serve(&gateway, (&head, body), (&client, &ids))).await
        }
        _ => (
            StatusCode::NOT_FOUND,
            error_response(Code::UnknownOperation, "Send operations to POST /."),
        )
            .into_response(),
    };
    response.headers_mut().extend(
        HeaderValue::from_str(ids.request_id())
            .map(|id| (axum::http::HeaderName::from_static("x-amzn-requestid"), id)),
    );
    response
}

async fn serve_operation(
    gateway: &Gateway<Services>,
    (head, body): (&Parts, Body),
    (client, ids): (&ClientInfo, &RequestIds),
) -> Response {
    let started_at = Instant::now();
    let target = head.headers.get("x-amz-target").map(HeaderValue::as_bytes);
    let is_form = head.headers.get(CONTENT_TYPE).is_some_and(|media_type| {
        media_type.as_bytes().starts_with(b"application/x-www-form-urlencoded")
    });
    let is_sts = target.is_none() && is_form;
    let operation =
        if is_sts { &GET_CALLER_IDENTITY } else { operations::find(target.unwrap_or_default()) };
    let is_unsigned = !head.headers.contains_key(AUTHORIZATION) && client.certificates.is_empty();
    let CompletedRequest { result, receipt } = if is_sts && is_unsigned {
        Box::pin(web_identity::assume_role(gateway, (head, body), (client, ids))).await
    } else {
        let service = if is_sts { "sts" } else { "kms" };
        serve_authenticated(gateway, (head, body), (client, ids), (service, operation)).await
    };
    Protocol::Aws.count_request(result.is_ok(), started_at.elapsed());
    let mut response = render(result, operation, is_sts, ids.request_id());
    if let Some(leaf) = receipt.leaf {
        response.headers_mut().insert("x-strongroom-audit", leaf.into());
    }
    response
}

/// Serves an operation whose caller has signed the request or presented a certificate.
async fn serve_authenticated(
    gateway: &Gateway<Services>,
    (head, body): (&Parts, Body),
    (client, ids): (&ClientInfo, &RequestIds),
    (service, operation): (&'static str, &'static Operation),
) -> CompletedRequest<Reply, AwsError> {
    let signed = sigv4::parse(head, service).map(|signed| signed.map(Arc::new));
    let signature = signed.as_ref().ok().cloned().flatten();
    let credential = signed
        .map(|signed| {
            signed.map_or_else(|| Credential::registered(&client.certificates), Credential::Signed)
        })
        .map_err(RequestError::Unauthenticated);
    let incoming = IncomingRequest {
        protocol: Protocol::Aws,
        action: operation.action,
        ids,
        client,
        credential,
    };
    let mut completed = gateway
        .serve(incoming, |screened| handle(gateway, screened, (head, body), operation))
        .await;
    let is_rejected = completed.result.as_ref().is_err_and(AwsError::is_rejected_credential);
    if let Some(signed) = signature.filter(|_| is_rejected) {
        let dispatcher = gateway.dispatcher();
        let failure = Box::pin(dispatcher.explain_signature(&signed)).await;
        completed.result = Err(match dispatcher.aws_account(&Namespace::default()) {
            Ok(account) if failure == SignatureFailure::OtherRegion => AwsError::Unauthenticated(
                Code::InvalidSignature,
                format!("Credential should be scoped to a valid region: use {}.", account.region),
            ),
            Ok(_) | Err(_) => failure.into(),
        });
    }
    completed
}

async fn handle(
    gateway: &Gateway<Services>,
    screened: ScreenedRequest,
    (head, body): (&Parts, Body),
    operation: &'static Operation,
) -> Result<Reply, RequestError<AwsError>> {
    let (request, body) = screened.admit(gateway, HttpBody::new(head, body), BODY_MAX).await?;
    let dispatcher = gateway.dispatcher();
    let (namespace, principal) = dispatcher
        .claimed_identity(&request)
        .await?
        .ok_or(gateway::GatewayError::from(Error::Unauthenticated))?;
    let invocation = head
        .headers
        .get("amz-sdk-invocation-id")
        .filter(|_| operation.action.kind() == RequestKind::Change);
    let idempotency = invocation.map(|id| {
        let fingerprint = gateway::idempotency_fingerprint(
            operation.name,
            [("id", &*String::from_utf8_lossy(id.as_bytes()))],
            &body,
        );
        IdempotencyKey {
            key: [model::INVOCATION_PREFIX, &hex::encode(fingerprint)].concat(),
            fingerprint,
        }
    });
    let account = dispatcher.aws_account(&namespace)?;
    let mut request = request.with_options(RequestOptions {
        namespace: namespace.clone(),
        idempotency,
        ..RequestOptions::default()
    });
    request.set_aws_action(AwsAction::from_name(operation.name));
    let mut call =
        Call { gateway, operation, request, body: &body, account, principal, resource: None };
    let result = (operation.handler)(&mut call).await;
    result.map_err(|error| {
        call.explain(error).classify(AuditTarget {
            namespace,
            resource: RequestTarget::Namespace,
            dry_run: false,
        })
    })
}

fn render(
    result: Result<Reply, AwsError>,
    operation: &Operation,
    is_sts: bool,
    request_id: &str,
) -> Response {
    let error = match result {
        Ok(reply) => {
            let mut response = reply.into_response(request_id);
            response.extensions_mut().insert(AuthenticatedMarker);
            return response;
        }
        Err(error) => error,
    };
    let (code, message) = error.parts(operation.needs_enabled_key);
    let mut response = if is_sts {
        sts_error_response(code, &message, request_id)
    } else {
        error_response(code, &message)
    };
    if error.is_rejected_credential()
        || matches!(error, AwsError::Unauthenticated(..))
        || code == Code::MissingAuthenticationToken
    {
        response.extensions_mut().insert(UnauthenticatedMarker);
    }
    response
}
