//! Receives one upload and sends the response.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::timeout;

use super::outcome::outcome;
use crate::channel::PeerCaller;
use crate::frame::{FrameKind, invalid};
use crate::incoming::UploadBody;
use crate::link::{Reader, Writer};
use crate::service::Service;
use crate::session::PeerSession;

/// How long to keep reading after an early response. Closing with unread data could reset the
/// connection before the response arrives.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) async fn receive(
    service: &Arc<dyn Service>,
    session: Arc<PeerSession>,
    mut reader: Reader,
    mut writer: Writer,
) -> io::Result<()> {
    let first = tokio::select! {
        first = reader.next() => first?,
        () = session.close.cancelled() => None,
        () = session.stop.cancelled() => None,
    };
    let Some(first) = first else { return Ok(()) };
    let Some(PeerCaller::Member(node)) = session.caller() else { return Ok(()) };
    if first.kind != FrameKind::Header {
        return Err(invalid(&format!("expected a Header frame, got {:?}", first.kind)));
    }
    let (return_sender, rest) = oneshot::channel();
    let body = UploadBody {
        session: Arc::clone(&session),
        reader: Some(reader),
        return_reader: Some(return_sender),
        ended: false,
    };
    let (kind, payload) = outcome(async { service.receive(node, first.payload, body).await }).await;
    if session.close.is_cancelled() || session.caller().is_none() {
        return Ok(());
    }
    writer.write_frame(0, kind, &payload).await?;
    writer.finish().await?;
    if let Ok(mut reader) = rest.await {
        let drained = async { while let Ok(Some(_)) = reader.next().await {} };
        let _ = timeout(DRAIN_TIMEOUT, drained).await;
    }
    Ok(())
}
