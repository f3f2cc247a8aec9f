//! The receiving side of a streamed upload.
//!
//! An upload is complete only when its `End` frame arrives, so a dropped connection cannot be
//! mistaken for a finished upload.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::oneshot;

use crate::channel::Caller;
use crate::error::UploadCut;
use crate::frame::Kind;
use crate::link::Reader;
use crate::session::Session;

/// The body of an upload, read chunk by chunk.
pub struct Incoming {
    pub(crate) session: Arc<Session>,
    pub(crate) reader: Option<Reader>,
    /// Hands the reader back to the server on drop, so that the connection stays open if the
    /// service stops reading early.
    pub(crate) back: Option<oneshot::Sender<Reader>>,
    pub(crate) ended: bool,
}

impl Incoming {
    /// The next chunk, or `None` once the upload is complete. After an error no more chunks follow.
    pub async fn next(&mut self) -> Result<Option<Bytes>, UploadCut> {
        if self.ended {
            return Ok(None);
        }
        let Some(reader) = &mut self.reader else {
            return Err(UploadCut::Vanished("the upload was already interrupted".into()));
        };
        let next = tokio::select! {
            biased;
            () = self.session.cut.cancelled() => Err(UploadCut::Removed),
            () = self.session.stop.cancelled() => Err(UploadCut::Stopping),
            frame = reader.next() => match frame {
                _ if !matches!(self.session.caller(), Some(Caller::Member(_))) => {
                    Err(UploadCut::Removed)
                }
                Ok(Some(frame)) if frame.kind == Kind::Chunk => Ok(Some(frame.payload)),
                Ok(Some(frame)) if frame.kind == Kind::End => Ok(None),
                Ok(Some(frame)) => {
                    Err(UploadCut::Vanished(format!("unexpected {:?} frame", frame.kind)))
                }
                Ok(None) => Err(UploadCut::Vanished("the connection closed before the upload was complete".into())),
                Err(error) => Err(UploadCut::Vanished(error.to_string())),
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

impl fmt::Debug for Incoming {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Incoming").field("ended", &self.ended).finish_non_exhaustive()
    }
}

impl Drop for Incoming {
    fn drop(&mut self) {
        if let (Some(reader), Some(back)) = (self.reader.take(), self.back.take()) {
            // Sending fails only if the connection's task has already ended.
            let _ = back.send(reader);
        }
    }
}
