//! Downloading the evidence report as a ZIP file.

use std::io::{Cursor, Write};

use axum::http::Method;
use axum::http::header::{CONTENT_DISPOSITION, CONTENT_TYPE};
use axum::response::IntoResponse;
use maud::html;
use model_types::Right;
use serde_json::json;
use wire::{Code, ReportFiles, ReportPeriod};
use zip::ZipWriter;
use zip::write::SimpleFileOptions;

use super::audit::time_parameter;
use crate::api::{Result, parse, problem};
use crate::components::{csrf_field, input};
use crate::context::{Context, Output, needs};
use crate::layout::Page;
use crate::url::Url;

pub(crate) async fn show(context: &Context) -> Result<Output> {
    if !context.may_in_cluster(Right::MakeReport) {
        return Err(needs(Right::MakeReport));
    }
    let content = html! {
        .heading { h1 { "Evidence report" } }
        section.card {
            p {
                "The report lists every key, who can do what, and the approvals, operator actions and destructions of a period. "
                "Without dates, the period is the whole audit log. A large cluster needs several seconds."
            }
            form.filters method="post" action="/ui/report" {
                (csrf_field(context))
                (input(context, "From (UTC)", "from", "90d or 2030-01-01"))
                (input(context, "To (UTC)", "to", "2030-03-31"))
                button { "Download report" }
            }
            p { "Unpack the ZIP file, and open report.html to print it. " code { "strongroom report verify DIR --operators FILE" } " checks both files." }
        }
    };
    Ok(Page::new("Evidence report", content).into())
}

pub(crate) async fn download(context: &Context) -> Result<Output> {
    let period =
        ReportPeriod { from: time_parameter(context, "from")?, to: time_parameter(context, "to")? };
    let mut files = ReportFiles::default();
    for line in context
        .api
        .send(Method::POST, Url::new("/v1/audit/report"), Some(json!(period)))
        .await?
        .split_inclusive(|byte| *byte == b'\n')
    {
        files.push(parse(line)?)?;
    }
    files.leaf.ok_or_else(|| problem(Code::Internal, "The report is incomplete. Try again."))?;
    let archive = archive(&files).map_err(|error| problem(Code::Internal, error.to_string()))?;
    let disposition = format!(
        "attachment; filename=\"strongroom-report-{}.zip\"",
        &context.now.to_string()[..10]
    );
    Ok(Output::Response(
        ([(CONTENT_TYPE, "application/zip"), (CONTENT_DISPOSITION, &disposition)], archive)
            .into_response(),
    ))
}

fn archive(files: &ReportFiles) -> zip::result::ZipResult<Vec<u8>> {
    let mut archive = ZipWriter::new(Cursor::new(Vec::new()));
    for (name, text) in
        [(ReportFiles::HTML_NAME, &files.html), (ReportFiles::JSON_NAME, &files.json)]
    {
        archive.start_file(
            name,
            SimpleFileOptions::default().compression_method(zip::CompressionMethod::Stored),
        )?;
        archive.write_all(text.as_bytes())?;
    }
    Ok(archive.finish()?.into_inner())
}
