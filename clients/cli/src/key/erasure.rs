//! `key erasure`: saves the destruction certificate of a destroyed key.

use std::path::PathBuf;

use clap::{Args, ValueHint};
use client::Client;
use serde::Deserialize;
use serde_json::json;

use crate::audit_log::failover::read_from_any_node;
use crate::report::target::{CERTIFICATE_NAMES, ReportTarget};
use crate::{CliError, GlobalOptions};

#[derive(Args, Debug)]
pub struct Erasure {
    /// The name or id of the destroyed key
    name: String,
    /// First have the members purge their copies, which they otherwise do within a day. Also
    /// requires the policy action `make_snapshot`
    #[arg(long)]
    purge: bool,
    /// The directory for erasure.html and erasure.json; created if it is missing
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    out: PathBuf,
    /// Replace an existing certificate
    #[arg(long, short)]
    force: bool,
}

#[derive(Deserialize)]
struct CertificateFile {
    report: Findings,
}

#[derive(Deserialize)]
struct Findings {
    summary: Vec<String>,
    nodes_clean: bool,
}

impl Erasure {
    pub(super) async fn run(self, client: &Client, global: &GlobalOptions) -> Result<(), CliError> {
        let namespace = Some(global.namespace_name().to_owned());
        let body = wire::CertifyDestruction { namespace, key: self.name, purge: self.purge };
        let target = ReportTarget::new(self.out, CERTIFICATE_NAMES, self.force)?;
        let download = async |node: &Client| {
            node.certify_destruction(&body, |progress| target.show(progress)).await
        };
        let files = target.save(read_from_any_node(client, download).await)?;
        let CertificateFile { report } = serde_json::from_slice(files.json.as_bytes())
            .map_err(|error| CliError::in_file(&target.json, error))?;
        let html = target.html.to_string_lossy();
        let json = target.json.to_string_lossy();
        let result = json!({
            "html": html, "json": json, "leaf": files.leaf,
            "nodes_clean": report.nodes_clean, "summary": report.summary,
        });
        global.show(&result, |_| format!("{}\nwrote {html} and {json}", report.summary.join("\n")))
    }
}
