//! Erases the type of a request, so that the retry and forwarding code is compiled only once.

use bytes::Bytes;
use pipeline::{Error, RequestContext};
use tokio::time::Instant;

use crate::forwarding::encoding::DecodeError;
use crate::forwarding::envelope;
use crate::metadata::RequestMetadata;
use crate::node::{RequestKind, ResponseFuture, TypedRequest};

pub(crate) trait ErasedRequest: Send {
    fn kind(&self) -> RequestKind;

    /// Serves the request on the local node and stores the response.
    fn serve<'a>(&'a mut self, context: &'a mut RequestContext) -> ResponseFuture<'a, ()>;

    fn encode(&self, request: &RequestMetadata, attempt: u16, now: Instant) -> Bytes;

    /// Decodes and stores the leader's response. See [`envelope::decode_response`].
    fn read(
        &mut self,
        response: &[u8],
        leaf: &mut Option<u64>,
    ) -> Result<Option<Result<(), Error>>, DecodeError>;
}

pub(crate) struct PendingRequest<'a, N, A: TypedRequest<N>> {
    node: &'a N,
    typed: &'a A,
    response: Option<A::Response>,
}

impl<'a, N, A: TypedRequest<N>> PendingRequest<'a, N, A> {
    pub(crate) fn new(node: &'a N, typed: &'a A) -> Self {
        Self { node, typed, response: None }
    }

    pub(crate) fn into_response(self) -> Result<A::Response, Error> {
        self.response.ok_or_else(|| Error::Internal("the request has no response".into()))
    }
}

impl<N: Sync, A: TypedRequest<N>> ErasedRequest for PendingRequest<'_, N, A> {
    fn kind(&self) -> RequestKind {
        A::KIND
    }

    fn serve<'a>(&'a mut self, context: &'a mut RequestContext) -> ResponseFuture<'a, ()> {
        let future = self.typed.serve(self.node, context);
        Box::pin(async {
            self.response = Some(envelope::catch_panic(future).await?);
            Ok(())
        })
    }

    fn encode(&self, request: &RequestMetadata, attempt: u16, now: Instant) -> Bytes {
        envelope::encode_request(request, self.typed, attempt, now)
    }

    fn read(
        &mut self,
        response: &[u8],
        leaf: &mut Option<u64>,
    ) -> Result<Option<Result<(), Error>>, DecodeError> {
        let result = envelope::decode_response(response, leaf, A::item_errors)?;
        Ok(result.map(|result| result.map(|response| self.response = Some(response))))
    }
}
