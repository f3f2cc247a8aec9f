//! The body of an upload, as its receiver reads it.
//!
//! An upload is complete only with its end mark. A sender that disappears sends none, so the
//! receiver cannot take a part for the whole.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::oneshot;

use crate::error::UploadCut;
use crate::frame::Kind;
use crate::lane::Caller;
use crate::link::Reader;
use crate::session::Session;

pub struct Incoming {
    pub(crate) session: Arc<Session>,
    pub(crate) reader: Option<Reader>,
    /// Returns the reader on drop: the connection must outlive the service's interest in it.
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
            return Err(UploadCut::Vanished("the upload broke off before".into()));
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
                    Err(UploadCut::Vanished(format!("it sent a {:?}", frame.kind)))
                }
                Ok(None) => Err(UploadCut::Vanished("it closed before the end".into())),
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
            // If the connection is gone, nobody waits for the reader.
            let _ = back.send(reader);
        }
    }
}
