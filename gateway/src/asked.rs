//! An ask without its type: all that looking for a leader needs of it.
//!
//! There are half a hundred asks. What is the same for all of them is compiled once.

use std::future::Future;
use std::pin::Pin;

use bytes::Bytes;
use pipeline::{Error, Invocation, Trace};
use tokio::time::Instant;

use crate::encoding::Unreadable;
use crate::forwarded;
use crate::node::{Ask, Kind};
use crate::request::Request;

/// Whether there is an answer now. It is kept with the ask.
pub(crate) type Serving<'a> = Pin<Box<dyn Future<Output = Result<(), Error>> + Send + 'a>>;

pub(crate) trait Attempted: Send {
    fn kind(&self) -> Kind;

    /// Asks the node that this edge stands on.
    fn serve<'a>(&'a mut self, invocation: &'a Invocation) -> Serving<'a>;

    fn encode(&self, request: &Request, attempt: u16, now: Instant) -> Bytes;

    /// Reads what another node answered: see [`forwarded::decode_answer`].
    fn read(
        &mut self,
        answer: &[u8],
        trace: &Trace,
    ) -> Result<Option<Result<(), Error>>, Unreadable>;
}

pub(crate) struct Asked<'a, N, A: Ask<N>> {
    node: &'a N,
    ask: &'a A,
    answer: Option<A::Answer>,
}

impl<'a, N, A: Ask<N>> Asked<'a, N, A> {
    pub(crate) fn new(node: &'a N, ask: &'a A) -> Self {
        Self { node, ask, answer: None }
    }

    pub(crate) fn into_answer(self) -> Option<A::Answer> {
        self.answer
    }
}

impl<N: Sync, A: Ask<N>> Attempted for Asked<'_, N, A> {
    fn kind(&self) -> Kind {
        A::KIND
    }

    fn serve<'a>(&'a mut self, invocation: &'a Invocation) -> Serving<'a> {
        let answering = self.ask.serve(self.node, invocation);
        Box::pin(async {
            self.answer = Some(forwarded::contained(answering).await?);
            Ok(())
        })
    }

    fn encode(&self, request: &Request, attempt: u16, now: Instant) -> Bytes {
        forwarded::encode_request(request, self.ask, attempt, now)
    }

    fn read(
        &mut self,
        answer: &[u8],
        trace: &Trace,
    ) -> Result<Option<Result<(), Error>>, Unreadable> {
        let told = forwarded::decode_answer(answer, trace)?;
        Ok(told.map(|told| told.map(|answer| self.answer = Some(answer))))
    }
}
