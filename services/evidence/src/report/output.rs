//! Sends a report to its caller in parts, and hashes what it sends. The methods block while the caller is behind.

use std::io;
use std::time::Duration;

use pipeline::Error;
use serde::Serialize;
use sha2::{Digest, Sha256};
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use values::report::ReportProgress;

const PART_BYTES: usize = 64 << 10;
const QUEUED_PARTS_MAX: usize = 8;
/// The report is abandoned if the caller reads nothing for this long.
const STALL_TIMEOUT: Duration = Duration::from_mins(1);

/// One item of a streamed report.
#[derive(Debug)]
pub enum ReportPart {
    Progress(ReportProgress),
    Json(String),
    Html(String),
    /// The index of the audit record with the report's hashes, or why there is no report.
    End(Result<u64, Error>),
}

/// The sending side of a streamed report.
#[derive(Clone, Debug)]
pub struct ReportOutput {
    sender: mpsc::Sender<ReportPart>,
}

impl ReportOutput {
    pub(super) fn new() -> (Self, mpsc::Receiver<ReportPart>) {
        let (sender, receiver) = mpsc::channel(QUEUED_PARTS_MAX);
        (Self { sender }, receiver)
    }

    /// Ends the stream.
    pub async fn end(self, result: Result<u64, Error>) {
        drop(self.sender.send_timeout(ReportPart::End(result), STALL_TIMEOUT).await);
    }

    /// Tells the caller that the report has not begun, without blocking. Fails if the caller has gone.
    pub fn waiting(&self, stage: &str, seconds: u64) -> Result<(), Error> {
        let sent = self.sender.try_send(ReportPart::Progress(ReportProgress {
            stage: stage.into(),
            done: seconds,
            total: 0,
        }));
        sent.map_err(|_| stopped_reading())
    }

    pub(super) fn progress(&self, stage: &str, done: u64, total: u64) -> Result<(), Error> {
        self.send(ReportPart::Progress(ReportProgress { stage: stage.into(), done, total }))
    }

    /// Carriage returns are removed, so that a verifier can ignore those that a copy has added.
    pub(super) fn send_html(&self, html: &str) -> Result<[u8; 32], Error> {
        let html = html.replace('\r', "");
        let hash = Sha256::digest(&html).into();
        self.send(ReportPart::Html(html)).map(|()| hash)
    }

    pub(super) fn send_report(&self, report: &impl Serialize) -> Result<[u8; 32], Error> {
        self.send(ReportPart::Json(r#"{"report":"#.into()))?;
        self.send_json(report)
    }

    pub(super) fn send_proof(&self, proof: &impl Serialize) -> Result<(), Error> {
        self.send(ReportPart::Json(",\n\"proof\":".into()))?;
        self.send_json(proof)?;
        self.send(ReportPart::Json("}\n".into()))
    }

    fn send_json(&self, value: &impl Serialize) -> Result<[u8; 32], Error> {
        let mut writer = JsonWriter { output: self, part: Vec::new(), hash: Sha256::new() };
        let written = serde_json::to_writer(&mut writer, value)
            .map_err(io::Error::from)
            .and_then(|()| io::Write::flush(&mut writer));
        written
            .map(|()| writer.hash.finalize().into())
            .map_err(|error| Error::Internal(error.to_string()))
    }

    fn send(&self, part: ReportPart) -> Result<(), Error> {
        let sent = Handle::current().block_on(self.sender.send_timeout(part, STALL_TIMEOUT));
        sent.map_err(|_| stopped_reading())
    }
}

fn stopped_reading() -> Error {
    Error::WrongState("the caller stopped reading the report".into())
}

struct JsonWriter<'a> {
    output: &'a ReportOutput,
    part: Vec<u8>,
    hash: Sha256,
}

impl io::Write for JsonWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        // A part must not end inside a character, so it ends before an ASCII byte.
        if self.part.len() >= PART_BYTES && bytes.first().is_some_and(u8::is_ascii) {
            self.flush()?;
        }
        self.part.extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.hash.update(&self.part);
        let text = String::from_utf8(std::mem::take(&mut self.part)).map_err(io::Error::other)?;
        self.output.send(ReportPart::Json(text)).map_err(io::Error::other)
    }
}
