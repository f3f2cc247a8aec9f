//! Runs the operations of one request in order. A batch is not atomic.

use tokio::time::Instant;
use ttlv::Item;

use crate::failure::{Failure, Reason};
use crate::message::{Request, RequestItem};
use crate::metrics::OPERATIONS;
use crate::operations::Operation;
use crate::session::Session;

/// Returns the response's batch items. After an error, the other operations are left out unless the
/// client asked to continue.
pub(crate) async fn run(session: &mut Session<'_>, request: &Request<'_>) -> Vec<Item> {
    let version = request.version.for_response();
    if let Err(failure) = request.check_options() {
        return vec![request.items[0].response(version, Err(failure))];
    }
    let mut responses = Vec::new();
    let mut size = request.response(session.now(), Vec::new()).encoded_len();
    for item in &request.items {
        let result = run_item(session, item).await;
        let has_failed = result.is_err();
        let response = item.response(version, result);
        size += response.encoded_len();
        if size > request.response_max {
            let message = format!(
                "the response has {size} bytes, at most {} are allowed",
                request.response_max
            );
            responses.push(item.response(version, Err(Reason::ResponseTooLarge.because(message))));
            break;
        }
        responses.push(response);
        if has_failed && !request.continues_after_error {
            break;
        }
    }
    responses
}

async fn run_item(session: &mut Session<'_>, item: &RequestItem<'_>) -> Result<Vec<Item>, Failure> {
    let started_at = Instant::now();
    let operation = Operation::find(item.operation, session.version);
    session.begin_operation();
    let result = match operation {
        _ if item.has_critical_extension => {
            Err(Reason::FeatureNotSupported.because("message extensions are not supported"))
        }
        Some(operation) => (operation.run)(session, item.payload).await,
        None => {
            let message = format!(
                "the operation {:#x} is not supported in this version: Query lists those that are",
                item.operation
            );
            Err(Reason::OperationNotSupported.because(message))
        }
    };
    let result = match result {
        Err(failure) if !failure.is_from_gateway => {
            Err(session.reject(operation.and_then(|operation| operation.action), failure).await)
        }
        result => result,
    };
    let outcome = if result.is_ok() { "success" } else { "failure" };
    OPERATIONS.of(&[operation.map_or("unsupported", |operation| operation.label), outcome]).inc();
    gateway::Protocol::Kmip.count_request(result.is_ok(), started_at.elapsed());
    result
}
