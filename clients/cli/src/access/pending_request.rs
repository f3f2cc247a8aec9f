//! Saves a request that waits for approval, if its command cannot repeat it.

use std::io::Write as _;
use std::path::Path;

use model_types::ApprovalId;
use serde::Serialize;

use crate::CliError;
use crate::display::target::OutputTarget;

/// Converts the error of a request whose `body` has sealed key material. If the request waits for
/// approval, the body is saved for `approval execute`: the cluster does not store the material, and
/// sealing it again would make a different request. The tip ends with `next_step`.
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
    let next_step = next_step.map(|step| format!(". Finally, {step}")).unwrap_or_default();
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
