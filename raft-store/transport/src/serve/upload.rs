//! Receives one upload and sends the response.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::timeout;

use super::outcome::outcome;
use crate::channel::Caller;
use crate::frame::{Kind, invalid};
use crate::incoming::Incoming;
use crate::link::{Reader, Writer};
use crate::service::Service;
use crate::session::Session;

/// How long to keep reading after an early response. Closing with unread data could reset the
/// connection before the response arrives.
const DRAIN_MAX: Duration = Duration::from_secs(1);

pub(super) async fn receive(
    service: &Arc<dyn Service>,
    session: Arc<Session>,
    mut reader: Reader,
    mut writer: Writer,
) -> io::Result<()> {
    let first = tokio::select! {
        first = reader.next() => first?,
        () = session.cut.cancelled() => None,
        () = session.stop.cancelled() => None,
    };
    let Some(first) = first else { return Ok(()) };
    let Some(Caller::Member(node)) = session.caller() else { return Ok(()) };
    if first.kind != Kind::Header {
        return Err(invalid(&format!("expected a Header frame, got {:?}", first.kind)));
    }
    let (back, rest) = oneshot::channel();
    let body = Incoming {
        session: Arc::clone(&session),
        reader: Some(reader),
        back: Some(back),
        ended: false,
    };
    let (kind, payload) = outcome(async { service.receive(node, first.payload, body).await }).await;
    if session.cut.is_cancelled() || session.caller().is_none() {
        return Ok(());
    }
    writer.put(0, kind, &payload).await?;
    writer.finish().await?;
    if let Ok(mut reader) = rest.await {
        let drained = async { while let Ok(Some(_)) = reader.next().await {} };
        let _ = timeout(DRAIN_MAX, drained).await;
    }
    Ok(())
}
