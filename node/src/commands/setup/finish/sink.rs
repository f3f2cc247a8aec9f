//! Adds the first audit sink.

use std::path::PathBuf;

use cli::CliError;
use client::Client;
use wire::{CreateSink, Patch, SecretText, SinkKind, SinkOptionsPatch};

use crate::commands::setup::description::Description;
use crate::commands::setup::folder;
use crate::logging::print_stderr;

const NAME: &str = "audit";

/// Returns the described sink, or else a file on each node.
pub(super) fn request(description: &Description) -> Result<CreateSink, CliError> {
    let read = |file: &Option<PathBuf>| {
        let text = file.as_ref().map(|file| folder::read(&description.local_path(file)));
        text.transpose().map_err(|error| description.error("audit_sink", error))
    };
    let secret =
        |file| Ok::<_, CliError>(read(file)?.map(|text| SecretText::new(text.trim())).into());
    let (kind, options) = match &description.audit_sink {
        None => {
            let path = Patch::Set("audit.jsonl".into());
            (SinkKind::File, SinkOptionsPatch { path, ..SinkOptionsPatch::default() })
        }
        Some(sink) => {
            let options = SinkOptionsPatch {
                url: sink.url.clone().into(),
                address: sink.address.clone().into(),
                tls: sink.tls.into(),
                path: sink.path.clone().into(),
                ca: read(&sink.ca_file)?.map(|text| text.to_string()).into(),
                secret: secret(&sink.secret_file)?,
                authorization: secret(&sink.authorization_file)?,
                ..SinkOptionsPatch::default()
            };
            (sink.kind, options)
        }
    };
    Ok(CreateSink { id: Some(NAME.into()), kind, options, filter: Patch::Keep, position: Some(0) })
}

pub(super) async fn add(client: &Client, sink: &CreateSink) -> Result<(), CliError> {
    if client.sinks().await?.sinks.is_empty() {
        client.create_sink(sink).await?;
        print_stderr(format_args!("added the {} sink `{NAME}`", sink.kind));
    }
    Ok(())
}
