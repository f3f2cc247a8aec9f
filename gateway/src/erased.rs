//! Requests and responses without their types.
//!
//! Dispatch, forwarding, retries and auditing work on these, so that they are compiled once instead
//! of once for each type of request.

#![expect(missing_debug_implementations, reason = "requests and responses may contain secrets")]

use std::any::Any;
use std::marker::PhantomData;
use std::pin::Pin;
use std::task::{Context, Poll};

use futures_util::future::BoxFuture;
use model_types::{Action, RequestKind};
use pipeline::{Error, RequestAttributes, RequestContext};
use serde::Serialize;

use crate::forwarding::encoding::{DecodeError, Decoder, Encoder};
use crate::metadata::Credential;
use crate::node::ResponseFuture;
use crate::requests::execute::ServiceRequest;
use crate::requests::sealing::BatchResults;

/// A request that protocols can dispatch. `N` is the node implementation: the real services or a
/// test mock. Executing a request only borrows it, so that it can be retried.
pub trait TypedRequest<N>: Send + Sync {
    const ACTION: Action;
    type Response: Send + 'static;

    fn erase(&self) -> ErasedRequest<'_, N>;
}

/// Implements [`TypedRequest`] for types that implement [`ServiceRequest`]. A blanket implementation
/// would be generic, so every crate that dispatches a request would compile its handler again.
macro_rules! typed_requests {
    ($node:ty: $($request:ty),* $(,)?) => {$(
        impl $crate::TypedRequest<$node> for $request {
            const ACTION: Action = <Self as ServiceRequest<$node>>::ACTION;
            type Response = <Self as ServiceRequest<$node>>::Response;

            #[inline(never)]
            fn erase(&self) -> $crate::ErasedRequest<'_, $node> {
                $crate::ErasedRequest(self)
            }
        }
    )*};
}
pub(crate) use typed_requests;

/// A request of any type. Its methods are private, so that other crates cannot call its handler
/// and bypass the audit log.
pub struct ErasedRequest<'a, N>(pub(crate) &'a dyn DynRequest<N>);

/// A request that another node forwarded.
pub struct DecodedRequest<N>(pub(crate) Box<dyn DynRequest<N>>);

/// The encoded body of a forwarded request, whose type follows from its action.
pub struct EncodedRequest<'a>(pub(crate) Decoder<'a>);

impl EncodedRequest<'_> {
    pub(crate) fn decode<N: Sync, R: ServiceRequest<N>>(&mut self) -> Option<DecodedRequest<N>> {
        match self.0.read::<R>() {
            Ok(request) => Some(DecodedRequest(Box::new(request))),
            Err(_) => None,
        }
    }
}

impl<N> ErasedRequest<'_, N> {
    /// The action that the request performs.
    pub fn action(&self) -> Action {
        self.0.action()
    }

    /// The request's resource, and the other attributes that access policies evaluate.
    pub fn attributes(&self) -> RequestAttributes {
        self.0.attributes()
    }
}

/// The methods of [`ServiceRequest`] in a form that a trait object can have.
pub(crate) trait DynRequest<N>: Send + Sync {
    fn action(&self) -> Action;

    fn kind(&self) -> RequestKind {
        self.action().kind()
    }

    fn attributes(&self) -> RequestAttributes;

    fn login_credential(&self, connection: &Credential) -> Option<pipeline::Credential>;

    fn handle<'a>(
        &'a self,
        node: &'a N,
        context: &'a mut RequestContext,
    ) -> ResponseFuture<'a, ErasedResponse>;

    fn encode(&self, encoder: &mut Encoder);

    fn decode_response(&self, decoder: &mut Decoder<'_>) -> Result<ErasedResponse, DecodeError>;
}

impl<N: Sync, R: ServiceRequest<N>> DynRequest<N> for R {
    fn action(&self) -> Action {
        R::ACTION
    }

    fn attributes(&self) -> RequestAttributes {
        ServiceRequest::attributes(self)
    }

    fn login_credential(&self, connection: &Credential) -> Option<pipeline::Credential> {
        ServiceRequest::login_credential(self, connection)
    }

    fn handle<'a>(
        &'a self,
        node: &'a N,
        context: &'a mut RequestContext,
    ) -> ResponseFuture<'a, ErasedResponse> {
        Box::pin(async move { erase_response(ServiceRequest::handle(self, node, context).await) })
    }

    fn encode(&self, encoder: &mut Encoder) {
        encoder.write(self);
    }

    fn decode_response(&self, decoder: &mut Decoder<'_>) -> Result<ErasedResponse, DecodeError> {
        erase_response(decoder.read::<R::Response>())
    }
}

pub(crate) fn erase_response<T: DynResponse, E>(result: Result<T, E>) -> Result<ErasedResponse, E> {
    match result {
        Ok(response) => Ok(ErasedResponse(Box::new(response))),
        Err(error) => Err(error),
    }
}

/// The response to an [`ErasedRequest`].
pub struct ErasedResponse(Box<dyn DynResponse>);

pub(crate) trait DynResponse: Any + Send + Sync {
    fn encode(&self, encoder: &mut Encoder);
}

impl<T: Any + Serialize + Send + Sync> DynResponse for T {
    fn encode(&self, encoder: &mut Encoder) {
        encoder.write(self);
    }
}

impl ErasedResponse {
    /// Restores the response's type, which must be the [`TypedRequest::Response`] of its request.
    pub fn downcast<T: 'static>(self) -> T {
        let response: Box<dyn Any> = self.0;
        *response.downcast().expect("a response has the type that its request declares")
    }

    pub(crate) fn encode(&self, encoder: &mut Encoder) {
        self.0.encode(encoder);
    }

    /// The errors of the failed items, in order, if this is the response to a batch.
    pub(crate) fn item_errors(&mut self) -> Vec<&mut Error> {
        let response: &mut dyn Any = &mut *self.0;
        let items = response.downcast_mut::<BatchResults>().into_iter().flatten();
        items.filter_map(|item| item.as_mut().err()).collect()
    }
}

/// Restores the type of a future's response. It is compiled once for each type of response, where
/// an `async fn` would be compiled for each type of request.
#[must_use = "a request is not sent until its future is awaited"]
pub struct TypedFuture<'a, T, E> {
    future: BoxFuture<'a, Result<ErasedResponse, E>>,
    response: PhantomData<fn() -> T>,
}

impl<'a, T, E> TypedFuture<'a, T, E> {
    pub(crate) fn new(future: BoxFuture<'a, Result<ErasedResponse, E>>) -> Self {
        Self { future, response: PhantomData }
    }
}

impl<T: 'static, E> Future for TypedFuture<'_, T, E> {
    type Output = Result<T, E>;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        match self.get_mut().future.as_mut().poll(context) {
            Poll::Ready(Ok(response)) => Poll::Ready(Ok(response.downcast())),
            Poll::Ready(Err(error)) => Poll::Ready(Err(error)),
            Poll::Pending => Poll::Pending,
        }
    }
}
