//! Sends the steps of a plan to the cluster.

use client::{Client, Repeat, Request};
use http::Method;
use http::header::{HeaderValue, IF_MATCH, IF_NONE_MATCH};
use serde_json::{Value, json};

use super::configuration::Configuration;
use super::fields::{self, Fields};
use super::id::ObjectId;
use super::kinds::Kind;
use super::plan::{self, Step, StepAction};
use super::references::Directory;
use super::render::step_title;
use super::state::{ClusterState, StoredObject};
use crate::CliError;
use crate::display::notice::notice;

/// Performs the steps in order, and stops at the first that fails or needs approval.
pub(super) async fn run(
    client: &Client,
    state: &ClusterState,
    steps: &[Step<'_>],
) -> Result<(), CliError> {
    let mut directory = state.directory.clone();
    for (done, step) in steps.iter().enumerate() {
        notice(format!("[{}/{}] {}", done + 1, steps.len(), step_title(step)));
        let error = match perform(client, state, &mut directory, step).await {
            Ok(()) => continue,
            Err(error) => error,
        };
        let progress = format!("{done} of {} changes are done", steps.len());
        if let CliError::Client(client::Error::Problem(problem)) = &error
            && let Some(approval) = &problem.approval
        {
            return Err(CliError::AwaitingApproval(format!(
                "{} waits for approval ({} of {}), and {progress}. Ask an approver to run `strongroom approval approve {}`, \
                 and then repeat this command",
                step.id, approval.have, approval.needed, approval.id
            )));
        }
        let message = if is_outcome_unknown(&error) {
            format!("may or may not be done. Before it, {progress}")
        } else {
            format!("failed. {progress}, and you can repeat this command")
        };
        notice(step.problem("", message));
        return Err(error);
    }
    Ok(())
}

/// Fails if a declared machine replaces a revoked one whose id a `forbid` still names. The cluster reports that as the
/// machine's warning.
pub(super) fn check_machines(
    configuration: &Configuration,
    state: &ClusterState,
) -> Result<(), CliError> {
    let is_declared_machine =
        |id: &ObjectId| id.kind() == Kind::Machine && configuration.declarations.contains_key(id);
    let mut problems = Vec::new();
    for (id, stored) in state.objects.iter().filter(|(id, _)| is_declared_machine(id)) {
        problems.extend(
            stored.warnings().map(|warning| format!("{id} cannot get a credential yet: {warning}")),
        );
    }
    if problems.is_empty() { Ok(()) } else { Err(CliError::Rejected(problems.join("\n"))) }
}

/// Whether the request that failed may have taken effect.
pub(super) fn is_outcome_unknown(error: &CliError) -> bool {
    matches!(error, CliError::Client(error) if !error.is_definite())
}

async fn perform(
    client: &Client,
    state: &ClusterState,
    directory: &mut Directory,
    step: &Step<'_>,
) -> Result<(), CliError> {
    let id = &step.id;
    let kind = id.kind();
    // The object may have changed while the user read the plan. A binding never changes.
    let stored = if step.action == StepAction::Create || kind == Kind::Binding {
        state.objects.get(id).filter(|_| step.action == StepAction::Delete).cloned()
    } else {
        let stored =
            StoredObject::new(kind, client.call(Request::get(id.path())).await?.value, directory);
        let old =
            step.changes.iter().map(|change| (change.path.clone(), change.old.clone())).collect();
        if let Some(change) = plan::differences(kind, &old, &stored.fields).first() {
            return Err(CliError::Rejected(format!(
                "`{}` of {id} has changed since the plan was made",
                change.path
            )));
        }
        Some(stored)
    };
    let mut body = body(step, stored.as_ref());
    if !directory.resolve(&id.collection, &mut body) {
        return Err(CliError::local(format_args!(
            "{id} refers to a machine or key that does not exist"
        )));
    }
    // A large run would use up its principal's idempotency keys. After a lost response, `apply` plans again instead.
    let mut request = request(step, stored.as_ref(), &body, Repeat::Never)?;
    if let Some(revision) = stored.and_then(|stored| stored.response["revision"].as_u64()) {
        request =
            request.header(IF_MATCH, format!("\"{revision}\"").parse().map_err(CliError::local)?);
    } else if step.action == StepAction::Create && kind.resource().is_replaced {
        request = request.header(IF_NONE_MATCH, HeaderValue::from_static("*"));
    }
    let response: Value = client.call(request).await?.value;
    // A later step may remove the cause of a machine's warning, so `check_machines` reports those.
    for warning in fields::warnings(&response).filter(|_| kind != Kind::Machine) {
        notice(format!("warning: {}", step.problem("", warning)));
    }
    if let Some(end) = response["banned_until"].as_str() {
        notice(format!("warning: {id} is banned until {end}, like the revoked one with its name"));
    }
    if matches!(kind, Kind::Machine | Kind::Key) && step.action == StepAction::Create {
        directory.insert(id, response["id"].as_str().unwrap_or_default());
    } else if kind == Kind::Ca {
        let key: Value = client.call(Request::get(id.ca_key().path())).await?.value;
        directory.insert(&id.ca_key(), key["id"].as_str().unwrap_or_default());
    }
    Ok(())
}

/// The fields of the request. A `PUT` replaces the whole object, so it must repeat the fields that the files omit.
pub(super) fn body(step: &Step<'_>, stored: Option<&StoredObject>) -> Fields {
    let kind = step.id.kind();
    let mut body = step.new_fields();
    match (step.action, stored) {
        (StepAction::Delete, _) => body.clear(),
        (StepAction::Update, Some(stored)) if kind.resource().is_replaced => {
            body = stored.fields.clone().into_iter().chain(body).collect();
            body.retain(|_, value| !value.is_null());
        }
        // Every run must send the same time, because an approval is for one exact request.
        (StepAction::Update, Some(stored))
            if body.get("activate_at").is_some_and(Value::is_null) =>
        {
            body.insert("activate_at".into(), stored.response["created_at"].clone());
        }
        (StepAction::Create, _) if !kind.resource().is_replaced => {
            body.extend(
                kind.resource().name_field.map(|field| (field.to_owned(), json!(step.id.name))),
            );
        }
        (StepAction::Create | StepAction::Update, _) => {}
    }
    let secrets = step.declaration.into_iter().flat_map(|declaration| &declaration.secrets);
    body.extend(
        secrets.filter_map(|(path, secret)| {
            Some((path.clone(), json!(secret.as_ref().ok()?.as_str())))
        }),
    );
    body
}

pub(super) fn request(
    step: &Step<'_>,
    stored: Option<&StoredObject>,
    body: &Fields,
    repeat: Repeat,
) -> Result<Request, client::Error> {
    let id = &step.id;
    let (method, path) = match step.action {
        StepAction::Delete => {
            let path = stored.map_or_else(|| id.path(), |stored| stored.path(id));
            return Ok(Request::new(Method::DELETE, path, repeat));
        }
        StepAction::Create | StepAction::Update if id.kind().resource().is_replaced => {
            (Method::PUT, id.path())
        }
        StepAction::Create => (Method::POST, id.collection.path()),
        StepAction::Update => (Method::PATCH, id.path()),
    };
    Request::new(method, path, repeat).json(&fields::nest(body))
}
