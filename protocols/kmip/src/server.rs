//! Serves the messages of one connection, in order.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use gateway::listener::{ClientStream, Connection, KnownCallers, RequestOutcome, StreamProtocol};
use gateway::{Credential, Gateway, Services};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;
use ttlv::Item;

use crate::batch;
use crate::failure::{Failure, Reason};
use crate::framing::{self, MESSAGE_MAX, UNAUTHENTICATED_MESSAGE_MAX, Unreadable};
use crate::message::{self, Request};
use crate::session::Session;
use crate::version::Version;

/// How long a client may take to read a response.
const WRITE_TIMEOUT: Duration = Duration::from_secs(30);
/// How long to discard a rejected client's data. Closing a socket with unread data resets the
/// connection, and the client could then lose the error.
const DISCARD_TIMEOUT: Duration = Duration::from_secs(1);

/// The KMIP protocol, for a listener that requires client certificates.
#[derive(Debug)]
pub struct KmipServer {
    gateway: Gateway<Services>,
}

/// The response to a message that ends the connection, if the client should get one.
type LastResponse = Option<Item>;

impl StreamProtocol for KmipServer {
    fn serve(&self, stream: ClientStream, connection: Arc<Connection>) -> BoxFuture<'_, ()> {
        Box::pin(async move { self.serve_connection(stream, &connection).await })
    }
}

impl KmipServer {
    pub fn new(gateway: Gateway<Services>) -> Self {
        Self { gateway }
    }

    async fn serve_connection(&self, mut stream: ClientStream, connection: &Connection) {
        let credential = Credential::kmip(connection.certificates());
        // A registered client gets the long idle timeout even before its first request.
        drop(connection.begin_request(&credential));
        let mut closing = pin!(connection.closing());
        loop {
            let first = tokio::select! {
                biased;
                _ = &mut closing => break,
                first = stream.read_u8() => first,
            };
            let Ok(first) = first else { break };
            match self.serve_message(&mut stream, first, connection, &credential).await {
                Ok(()) => {}
                Err(None) => break,
                Err(Some(response)) => {
                    let _ = write(&mut stream, &response).await;
                    let discard = async {
                        stream.shutdown().await?;
                        tokio::io::copy(&mut stream, &mut tokio::io::sink()).await
                    };
                    return drop(timeout(DISCARD_TIMEOUT, discard).await);
                }
            }
        }
        let _ = timeout(DISCARD_TIMEOUT, stream.shutdown()).await;
    }

    async fn serve_message(
        &self,
        stream: &mut ClientStream,
        first: u8,
        connection: &Connection,
        credential: &Credential,
    ) -> Result<(), LastResponse> {
        let reject = |version: Option<Version>, failure: &Failure| {
            Some(message::rejection(version, self.gateway.now(), failure))
        };
        let Ok(mut slot) = connection.begin_request(credential) else {
            return Err(reject(
                None,
                &Reason::Overloaded.because("retry: the node serves too many unregistered clients"),
            ));
        };
        let bytes_max =
            if slot.is_authenticated() { MESSAGE_MAX } else { UNAUTHENTICATED_MESSAGE_MAX };
        let parsed = framing::read_message(stream, first, bytes_max).await;
        let request = match &parsed {
            Ok(message) => Request::parse(message)
                .map_err(|failure| reject(framing::version_in(message), &failure)),
            Err(Unreadable::Invalid(version, failure)) => Err(reject(*version, failure)),
            Err(Unreadable::Foreign) => Err(None),
        };
        let request = request.inspect_err(|_| {
            if !slot.is_authenticated() {
                self.gateway.count_unauthenticated(slot.client().source);
            }
            connection.finish_request(&mut slot, RequestOutcome::ClientError);
        })?;
        let mut session = Session::new(&self.gateway, slot.client(), credential, &request);
        let items = batch::run(&mut session, &request).await;
        let outcome = session.outcome();
        connection.finish_request(&mut slot, outcome);
        write(stream, &request.response(self.gateway.now(), items)).await.or(Err(None))
    }
}

async fn write(stream: &mut ClientStream, response: &Item) -> std::io::Result<()> {
    let send = async {
        stream.write_all(&response.encode()).await?;
        stream.flush().await
    };
    timeout(WRITE_TIMEOUT, send).await?
}
