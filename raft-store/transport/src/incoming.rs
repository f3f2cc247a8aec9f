//! The receiving side of a streamed upload.
//!
//! An upload is complete only when its `End` frame arrives, so a dropped connection cannot be
//! mistaken for a finished upload.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::oneshot;

use crate::channel::PeerCaller;
use crate::error::UploadAborted;
use crate::frame::FrameKind;
use crate::link::Reader;
use crate::session::PeerSession;

/// The body of an upload, read chunk by chunk.
pub struct UploadBody {
    pub(crate) session: Arc<PeerSession>,
    pub(crate) reader: Option<Reader>,
    /// Hands the reader back to the server on drop, so that the connection stays open if the
    /// service stops reading early.
    pub(crate) return_reader: Option<oneshot::Sender<Reader>>,
    pub(crate) ended: bool,
}

impl UploadBody {
    /// The next chunk, or `None` once the upload is complete. After an error no more chunks follow.
    pub async fn next(&mut self) -> Result<Option<Bytes>, UploadAborted> {
        if self.ended {
            return Ok(None);
        }
        let Some(reader) = &mut self.reader else {
            return Err(UploadAborted::Disconnected("the upload was already interrupted".into()));
        };
        let next = tokio::select! {
            biased;
            () = self.session.close.cancelled() => Err(UploadAborted::Removed),
            () = self.session.stop.cancelled() => Err(UploadAborted::Stopping),
            frame = reader.next() => match frame {
                _ if !matches!(self.session.caller(), Some(PeerCaller::Member(_))) => {
                    Err(UploadAborted::Removed)
                }
                Ok(Some(frame)) if frame.kind == FrameKind::Chunk => Ok(Some(frame.payload)),
                Ok(Some(frame)) if frame.kind == FrameKind::End => Ok(None),
                Ok(Some(frame)) => {
                    Err(UploadAborted::Disconnected(format!("unexpected {:?} frame", frame.kind)))
                }
                Ok(None) => Err(UploadAborted::Disconnected("the connection closed before the upload was complete".into())),
                Err(error) => Err(UploadAborted::Disconnected(error.to_string())),
            },
        };
        match &next {
            Ok(Some(_)) => {}
            Ok(None) => self.ended = true,
            Err(_) => self.reader = None,
        }
        next
    }
}

impl fmt::Debug for UploadBody {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("UploadBody").field("ended", &self.ended).finish_non_exhaustive()
    }
}

impl Drop for UploadBody {
    fn drop(&mut self) {
        if let (Some(reader), Some(return_sender)) = (self.reader.take(), self.return_reader.take())
        {
            // Sending fails only if the connection's task has already ended.
            let _ = return_sender.send(reader);
        }
    }
}
