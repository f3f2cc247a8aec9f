//! Routes gRPC requests to the provider, and counts them.

use std::time::Duration;

use http::{Request, Response};
use hyper::body::Incoming;
use telemetry::Label;
use tokio::time::Instant;
use tonic::Status;
use tonic::body::Body;
use tonic::server::Grpc;
use tonic_prost::ProstCodec;

use crate::error::ProviderError;
use crate::messages::StatusRequest;
use crate::metrics::{CALL_SECONDS, CALLS, Method, Outcome};
use crate::provider::Provider;

/// Kubernetes allows 1 kB of ciphertext and 32 kB of annotations.
const MESSAGE_BYTES_MAX: usize = 64 * 1024;

pub(crate) async fn respond(provider: &Provider, request: Request<Incoming>) -> Response<Body> {
    let timeout = request.headers().get("grpc-timeout").and_then(|it| it.to_str().ok());
    let deadline = provider.deadline(timeout.and_then(parse_timeout));
    match request.uri().path().strip_prefix("/v2.KeyManagementService/") {
        Some("Status") => {
            let status = |_: StatusRequest| async move { Ok(provider.status(deadline).await) };
            unary(provider, Method::Status, request, status).await
        }
        Some("Encrypt") => {
            unary(provider, Method::Encrypt, request, |it| provider.encrypt(it, deadline)).await
        }
        Some("Decrypt") => {
            unary(provider, Method::Decrypt, request, |it| provider.decrypt(it, deadline)).await
        }
        Some(_) | None => Status::unimplemented(
            "only KMS v2 is served: set `apiVersion: v2` for this provider in the \
             EncryptionConfiguration",
        )
        .into_http(),
    }
}

async fn unary<Input, Output, Call>(
    provider: &Provider,
    method: Method,
    request: Request<Incoming>,
    call: impl Fn(Input) -> Call,
) -> Response<Body>
where
    Input: prost::Message + Default + 'static,
    Output: prost::Message + 'static,
    Call: Future<Output = Result<Output, ProviderError>>,
{
    let service = tower::service_fn(move |request: tonic::Request<Input>| {
        let start = Instant::now();
        let call = call(request.into_inner());
        async move {
            let result = call.await;
            CALL_SECONDS[method].record(start.elapsed());
            CALLS[(method, if result.is_ok() { Outcome::Ok } else { Outcome::Error })].inc();
            if let Err(error) = &result {
                provider.log(format!("{} failed: {error}", method.word()));
            }
            result.map(tonic::Response::new).map_err(Status::from)
        }
    });
    let grpc = Grpc::new(ProstCodec::<Output, Input>::default());
    grpc.max_decoding_message_size(MESSAGE_BYTES_MAX).unary(service, request).await
}

/// Parses the header `grpc-timeout`, which is a number followed by a unit.
fn parse_timeout(header: &str) -> Option<Duration> {
    let (number, unit) = header.split_at_checked(header.len().checked_sub(1)?)?;
    let unit = match unit {
        "H" => Duration::from_hours(1),
        "M" => Duration::from_mins(1),
        "S" => Duration::from_secs(1),
        "m" => Duration::from_millis(1),
        "u" => Duration::from_micros(1),
        "n" => Duration::from_nanos(1),
        _ => return None,
    };
    unit.checked_mul(number.parse().ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeouts_are_read_in_every_unit() {
        for (header, nanoseconds) in [
            ("99999999H", 99_999_999 * 3_600_000_000_000),
            ("2M", 120_000_000_000),
            ("3S", 3_000_000_000),
            ("250m", 250_000_000),
            ("2999871u", 2_999_871_000),
            ("7n", 7),
        ] {
            assert_eq!(parse_timeout(header).map(|it| it.as_nanos()), Some(nanoseconds));
        }
        for header in ["", "S", "3", "3s", "-3S", "1.5S", "3µ", "99999999999999999999H"] {
            assert_eq!(parse_timeout(header), None, "{header}");
        }
    }
}
