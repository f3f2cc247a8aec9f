//! The commands `apply` and `export-config`, which keep a cluster's configuration in files.
//!
//! `apply` keeps no state. It loads the files (`configuration`), reads the cluster (`read`), compares the two
//! (`plan`), has the cluster validate the changes (`dry_run`), and sends them through the public API (`execute`).
//! What is particular to one kind of object is in its file under `kinds`.

// Most rules concern a few of the twelve kinds of object, and `Kind::resource` is the one exhaustive table.
#![expect(clippy::wildcard_enum_match_arm, reason = "the other kinds need no special rule")]

mod approvals;
mod cedar;
mod configuration;
mod declaration;
mod document;
mod dry_run;
mod execute;
mod export;
mod fields;
mod id;
mod kinds;
mod plan;
mod read;
mod references;
mod render;
mod resource;
mod state;
mod subject;
#[cfg(test)]
mod tests;
mod uncovered;
mod validate;

use std::fs;
use std::path::{Path, PathBuf};

use clap::{Args, ValueHint};
use serde::Serialize;
use wire::Time;

use self::configuration::Configuration;
use self::plan::PlanInput;
use self::render::PlanView;
use crate::display::output::{confirm, count, notice};
use crate::display::{printable, target};
use crate::{CliError, GlobalOptions};

/// How many problems one run prints.
const PROBLEMS_MAX: usize = 50;
/// How often one run continues after it lost the response to a change.
const RESUMPTIONS_MAX: usize = 5;

#[derive(Args, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "these are command-line flags")]
pub struct Apply {
    /// A TOML or JSON file, or a folder of them; can be repeated
    #[arg(short = 'f', long = "file", value_name = "PATH", value_hint = ValueHint::AnyPath, required = true)]
    paths: Vec<PathBuf>,
    /// Only show and validate the changes
    #[arg(long, conflicts_with_all = ["check", "yes"])]
    plan: bool,
    /// Only show the differences, and exit with 2 if there are any. Add --prune to find undeclared access too
    #[arg(long, conflicts_with = "yes")]
    check: bool,
    /// Make the changes without asking
    #[arg(long, short)]
    yes: bool,
    /// Also remove undeclared objects, of the kinds that the files have in each namespace
    #[arg(long)]
    prune: bool,
    /// Send the secrets of audit sinks again; the cluster never returns them, so a change is not noticed otherwise
    #[arg(long, conflicts_with = "check")]
    resend_secrets: bool,
}

impl Apply {
    pub(crate) async fn run(self, global: &GlobalOptions) -> Result<(), CliError> {
        let configuration =
            Configuration::load(&self.paths).map_err(|errors| CliError::Local(summary(&errors)))?;
        if global.namespace_name() != model_types::Namespace::DEFAULT {
            notice(
                "warning: `apply` ignores the selected namespace: an entry without `namespace` is in `default`",
            );
        }
        let client = global.client()?.without_namespace();
        let caller = client.whoami().await?;
        let state = read::for_plan(&client, &configuration, self.prune).await?;
        let input = PlanInput {
            configuration: &configuration,
            state: &state,
            caller: &caller,
            now: Time::now(),
            prune: self.prune,
            resend_secrets: self.resend_secrets,
        };
        let mut plan = plan::make(input).map_err(|problems| {
            for file in configuration.skipped.iter().take(PROBLEMS_MAX) {
                notice(format!("note: {file}"));
            }
            if self.check {
                CliError::Rejected(summary(&problems))
            } else {
                CliError::Local(summary(&problems))
            }
        })?;
        if self.prune {
            uncovered::add_attached(&client, input, &mut plan).await?;
            plan.notes.append(&mut uncovered::notes(&client, &configuration, &state).await?);
        }
        if !self.check {
            approvals::mark(&client, &mut plan).await?;
            let rejections = dry_run::run(&client, &state, &caller, &plan.steps).await?;
            if !rejections.invalid.is_empty() {
                return Err(CliError::Local(summary(&rejections.invalid)));
            }
            match rejections.denied.first() {
                Some(first) if self.plan => {
                    notice(format!(
                        "warning: you may not make {} of these changes. The first is {first}",
                        rejections.denied.len()
                    ));
                }
                Some(_) => return Err(CliError::Rejected(summary(&rejections.denied))),
                None => {}
            }
            plan.notes.extend(rejections.warnings);
        }
        global.show(&PlanView::new(&plan, &configuration.skipped), PlanView::text)?;
        if self.check && !(plan.steps.is_empty() && plan.drift.is_empty()) {
            return Err(CliError::Rejected("the cluster differs from the files".into()));
        }
        if self.plan || self.check {
            return Ok(());
        }
        if plan.steps.is_empty() {
            return execute::check_machines(&configuration, &state);
        }
        confirm("Make these changes?", self.yes)?;
        let mut result = execute::run(&client, &state, &plan.steps).await;
        for _ in 0..RESUMPTIONS_MAX {
            if !result.as_ref().is_err_and(execute::is_outcome_unknown) {
                break;
            }
            notice("reading the cluster again to continue");
            let state = read::for_plan(&client, &configuration, self.prune).await?;
            let rest = plan::make(PlanInput { state: &state, ..input }).ok();
            let rest = rest.filter(|rest| plan.includes(rest)).ok_or_else(|| {
                CliError::Rejected(
                    "the cluster has changed since the plan was made: repeat this command".into(),
                )
            })?;
            result = execute::run(&client, &state, &rest.steps).await;
        }
        result?;
        notice(format!("made {}", count(plan.steps.len() as u64, "change")));
        let machines = read::machines(&client, &configuration).await?;
        execute::check_machines(&configuration, &machines)
    }
}

/// Lists the problems that stop a run before its first change.
fn summary(problems: &[String]) -> String {
    let mut lines = vec![format!(
        "nothing was changed, because of {}:",
        count(problems.len() as u64, "problem")
    )];
    lines.extend(
        problems.iter().take(PROBLEMS_MAX).map(|problem| printable::line(problem).into_owned()),
    );
    lines.extend(
        (problems.len() > PROBLEMS_MAX)
            .then(|| format!("and {} more", problems.len() - PROBLEMS_MAX)),
    );
    lines.join("\n")
}

#[derive(Args, Debug)]
pub struct ExportConfig {
    /// The folder for the files, which must be new or empty
    #[arg(long, value_name = "DIRECTORY", value_hint = ValueHint::DirPath)]
    out: PathBuf,
}

#[derive(Debug, Serialize)]
struct ExportResult {
    files: Vec<PathBuf>,
    not_exported: Vec<String>,
}

impl ExportConfig {
    pub(crate) async fn run(self, global: &GlobalOptions) -> Result<(), CliError> {
        // Files from an earlier export could bring back objects that were deleted since.
        let is_visible =
            |entry: fs::DirEntry| !entry.file_name().as_encoded_bytes().starts_with(b".");
        if fs::read_dir(&self.out).is_ok_and(|entries| entries.flatten().any(is_visible)) {
            return Err(CliError::in_file(&self.out, "the folder must be new or empty"));
        }
        let (state, denials) = read::everything(&global.client()?.without_namespace()).await?;
        let mut export = export::export(&state, Time::now());
        let denied = denials
            .iter()
            .map(|(collection, _)| format!("{}, which you may not read", collection.path()));
        export.omissions.extend(denied);
        fs::create_dir_all(&self.out).map_err(|error| CliError::in_file(&self.out, error))?;
        let mut files = Vec::new();
        for (name, text) in &export.files {
            files.push(self.out.join(name));
            target::replace(&self.out.join(name), text.as_bytes())?;
        }
        global.show(&ExportResult { files, not_exported: export.omissions }, |result| {
            let written = format!(
                "wrote {} to {}",
                count(result.files.len() as u64, "file"),
                self.out.display()
            );
            let omissions = result
                .not_exported
                .iter()
                .map(|omission| format!("  {}", printable::line(omission)));
            [written, "not exported:".to_owned()]
                .into_iter()
                .chain(omissions)
                .collect::<Vec<_>>()
                .join("\n")
        })?;
        match denials.into_iter().next() {
            Some((_, error)) => Err(CliError::WithTip {
                error,
                tip: "the export is incomplete; the role `auditor` may read everything".into(),
            }),
            None => Ok(()),
        }
    }
}

/// Whether `bytes` are a valid configuration file. Files that it refers to count as empty. It is a fuzz target.
pub fn is_valid_configuration(bytes: &[u8]) -> bool {
    let Ok(text) = files::decode_text(bytes) else { return false };
    let parsed =
        configuration::parse_file(Path::new("input"), &text, &mut |_| Ok(String::new().into()));
    Configuration::merge([parsed]).is_ok()
}
