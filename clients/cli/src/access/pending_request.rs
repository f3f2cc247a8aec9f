//! Saves the body of an import or a migration to a file, so that the user can execute the request
//! after it has been approved.

use std::io::Write as _;
use std::path::Path;

use model_types::ApprovalId;
use serde::Serialize;

use crate::CliError;
use crate::display::target::OutputTarget;

/// If `error` says that the request needs approval, writes `body` to a file and adds instructions
/// for `approval execute`, followed by `next_step`. Other errors are returned unchanged.
///
/// The file is needed because the cluster does not store the encrypted key material in `body`, and
/// encrypting it again gives other bytes, which the approval does not cover.
pub(crate) fn save_if_pending(
    error: client::Error,
    body: &impl Serialize,
    next_step: Option<&str>,
) -> CliError {
    let client::Error::Problem(problem) = &error else { return error.into() };
    // Parsing the id keeps a server from choosing the path.
    let Some(id) = problem.approval.as_ref().and_then(|approval| ApprovalId::parse(&approval.id))
    else {
        return error.into();
    };
    let file = format!("approval-{id}.json");
    let next_step = next_step.map_or_default(|step| format!(". Finally, {step}"));
    let tip = match save(Path::new(&file), body) {
        Ok(()) => format!(
            "ask an approver to run `strongroom approval approve {id}`. Then run `strongroom \
             approval execute {id} --secrets {file}`, and delete that file, which has the \
             encrypted key material{next_step}"
        ),
        Err(failure) => format!(
            "this request cannot be executed ({failure}). Run `strongroom approval cancel {id}`, \
             and repeat this command in a directory that you can write to"
        ),
    };
    CliError::Rejected(format!("{error}\ntip: {tip}"))
}

fn save(file: &Path, body: &impl Serialize) -> Result<(), CliError> {
    let json = serde_json::to_vec(body).map_err(CliError::local)?;
    let mut output = OutputTarget::create(file, 0o600)?;
    output.write_all(&json).and_then(|()| output.finish()).map_err(CliError::local)
}
