//! The `doctor` command, which prints the cluster's findings about its fitness for production.

use wire::{Finding, Severity};

use crate::display::output::{count, notice};
use crate::status::nodes;
use crate::{CliError, Format, GlobalOptions};

pub(crate) async fn run(global: &GlobalOptions) -> Result<(), CliError> {
    let client = global.client()?;
    // Neither cluster knows of the other, so only a client can find this.
    let split = nodes::several_clusters(&nodes::query_each(&client).await?);
    let mut all =
        client.findings().await.inspect_err(|_| split.iter().cloned().for_each(notice))?;
    if let Some(message) = split {
        let id = "several_clusters".into();
        let fix = "strongroom status".into();
        all.findings.insert(0, Finding { id, severity: Severity::Serious, message, fix });
    }
    global.show(&all, |all| {
        let (render, separator): (fn(&Finding) -> String, _) = if global.format == Format::Name {
            (|finding| finding.id.clone(), "\n")
        } else {
            (paragraph, "\n\n")
        };
        all.findings.iter().map(render).collect::<Vec<_>>().join(separator)
    })?;
    let total = all.findings.len() as u64;
    let is_warning = |finding: &&Finding| finding.severity == Severity::Warning;
    let warnings = all.findings.iter().filter(is_warning).count() as u64;
    if total > warnings {
        let serious = count(total - warnings, "serious finding");
        return Err(CliError::local(format_args!(
            "the cluster is not fit for production: {serious}"
        )));
    }
    notice(format!("nothing is serious; {}", count(warnings, "warning")));
    Ok(())
}

/// Commands are on lines of their own and never wrapped, so that they can be copied.
fn paragraph(Finding { id, severity, message, fix }: &Finding) -> String {
    let message = message.replacen(". ", ".\n  ", 1);
    format!("{severity} [{id}] {message}\n    {}", fix.replace('\n', "\n    "))
}
