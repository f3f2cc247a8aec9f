//! Sends the steps of a plan to the cluster, first as dry runs and then for real.

use client::{Client, Request};
use futures_util::{StreamExt, stream};
use http::Method;
use http::header::{HeaderValue, IF_MATCH, IF_NONE_MATCH};
use serde_json::{Value, json};
use wire::{Caller, Code, Problem};

use super::fields::{self, Fields};
use super::kind::{Collection, Kind, ObjectId};
use super::plan::{self, Step, StepAction};
use super::read::CONCURRENT_REQUESTS;
use super::references::Directory;
use super::render::step_title;
use super::state::{ClusterState, StoredObject};
use super::validate::request_error;
use crate::CliError;
use crate::display::notice::notice;
use crate::display::progress::count_progress;

/// The errors that say that a request is invalid in any state of the cluster.
const INVALID: [Code; 5] = [
    Code::Malformed,
    Code::InvalidArgument,
    Code::InvalidPolicy,
    Code::UnsupportedForKey,
    Code::TooLarge,
];
/// The settings that decide whether a key can be created or changed.
const KEY_SETTINGS: [&str; 4] =
    ["draft_algorithms", "min_rotation_period", "plaintext_export", "development"];

/// The steps that a dry run rejected. Each message starts with the file and line.
#[derive(Debug, Default)]
pub(super) struct Rejections {
    pub(super) invalid: Vec<String>,
    pub(super) denied: Vec<String>,
}

/// Asks the cluster to validate and authorize each step, as far as it can before the earlier steps are done.
pub(super) async fn dry_run(
    client: &Client,
    state: &ClusterState,
    caller: &Caller,
    steps: &[Step<'_>],
) -> Result<Rejections, CliError> {
    let changes_key_settings = steps.iter().any(|step| {
        step.id.kind() == Kind::Settings
            && KEY_SETTINGS.iter().any(|path| step.change(path).is_some())
    });
    let new_objects = steps
        .iter()
        .filter(|step| step.action == StepAction::Create)
        .map(|step| &step.id)
        .collect();
    let progress = count_progress("checking", steps.len());
    let trials = steps.iter().filter(|step| !(changes_key_settings && step.id.kind() == Kind::Key));
    let trials = trials.filter_map(|step| Some((step, trial(state, &new_objects, step)?)));
    let trials = trials.map(|(step, Trial { request, is_exact })| async move {
        let response = async { client.call::<Value>(request?.query("dry_run", true)).await };
        (step, is_exact, response.await)
    });
    let mut trials = stream::iter(trials).buffered(CONCURRENT_REQUESTS);
    let mut rejections = Rejections::default();
    while let Some((step, is_exact, response)) = trials.next().await {
        progress.inc(1);
        let problem = match response {
            Ok(_) => continue,
            Err(client::Error::Problem(problem))
                if problem.status < 500 && ![401, 429].contains(&problem.status) =>
            {
                problem
            }
            Err(error) => {
                notice(step.problem("", "cannot be validated, so nothing was changed"));
                return Err(error.into());
            }
        };
        // The plan has checked the quotas, and may raise them.
        if problem.code == Code::Forbidden && is_exact {
            rejections.denied.push(describe(step, &problem));
        } else if INVALID.contains(&problem.code)
            || (is_exact && problem.code != Code::QuotaExceeded)
        {
            rejections.invalid.push(describe(step, &problem));
        }
    }
    if steps.iter().any(|step| may_give_access(step, caller)) {
        rejections.denied.clear();
    }
    rejections.invalid.dedup();
    Ok(rejections)
}

fn may_give_access(step: &Step<'_>, caller: &Caller) -> bool {
    let own = || std::iter::once(&caller.principal).chain(&caller.groups);
    let names_caller = |text: &str| {
        own().any(|subject| {
            text.contains(subject.split_once(':').map_or(subject.as_str(), |(_, id)| id))
        })
    };
    ["subject", "text"].iter().filter_map(|path| step.change(path)?.new.as_str()).any(names_caller)
}

struct Trial {
    request: Result<Request, client::Error>,
    /// False if something else stands in for an object that does not exist yet. Only the validation counts then.
    is_exact: bool,
}

/// The request with which a step can be tested now, if there is one.
fn trial(
    state: &ClusterState,
    new_objects: &std::collections::BTreeSet<&ObjectId>,
    step: &Step<'_>,
) -> Option<Trial> {
    let kind = step.id.kind();
    let is_new = |id: &ObjectId| !state.objects.contains_key(id);
    let mut substitute = step.clone();
    let collection = &mut substitute.id.collection;
    let missing =
        step.declaration.into_iter().flat_map(super::declaration::Declaration::dependencies);
    let needs_new_object = missing.into_iter().any(|id| is_new(&id));
    let has_new_issuer = new_objects
        .iter()
        .skip_while(|id| id.kind() < Kind::Issuer)
        .take_while(|id| id.kind() == Kind::Issuer)
        .any(|issuer| {
            step.changes.iter().any(|change| plan::names_issuer(&change.new, &issuer.name))
        });
    let is_in_new_namespace = collection
        .namespace
        .as_deref()
        .is_some_and(|name| new_objects.contains(&ObjectId::namespace(name)));
    match kind {
        _ if step.action == StepAction::Delete => {}
        Kind::Binding | Kind::Profile | Kind::Alias if needs_new_object || has_new_issuer => {
            return None;
        }
        Kind::Key if step.action == StepAction::Update && is_new(&step.id) => return None,
        Kind::Policy | Kind::Ca if needs_new_object => {
            collection.parent.take_if(|name| {
                is_new(&Collection::new(Kind::Key, step.id.affected_namespace()).object(name))
            });
            substitute.changes.retain(|change| change.path != "parent");
        }
        _ => {}
    }
    let stored = state.objects.get(&step.id);
    let mut body = body(&substitute, stored);
    state.directory.resolve(&step.id.collection, &mut body);
    if is_in_new_namespace {
        substitute.id.collection.namespace = Some(model_types::Namespace::DEFAULT.to_owned());
    }
    let is_exact = !is_in_new_namespace && !needs_new_object;
    Some(Trial { request: request(&substitute, stored, &body), is_exact })
}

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
        notice(
            step.problem("", format_args!("failed. {progress}, and you can repeat this command")),
        );
        return Err(error);
    }
    Ok(())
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
    let mut request = request(step, stored.as_ref(), &body)?;
    if let Some(revision) = stored.and_then(|stored| stored.response["revision"].as_u64()) {
        request =
            request.header(IF_MATCH, format!("\"{revision}\"").parse().map_err(CliError::local)?);
    } else if step.action == StepAction::Create && kind.is_replaced() {
        request = request.header(IF_NONE_MATCH, HeaderValue::from_static("*"));
    }
    let response: Value = client.call(request).await?.value;
    for warning in response["warnings"].as_array().into_iter().flatten() {
        let text = warning.as_str().or(warning["message"].as_str()).unwrap_or_default();
        notice(format!("warning: {}", step.problem("", text)));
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
fn body(step: &Step<'_>, stored: Option<&StoredObject>) -> Fields {
    let kind = step.id.kind();
    let mut body = step.new_fields();
    match (step.action, stored) {
        (StepAction::Delete, _) => body.clear(),
        (StepAction::Update, Some(stored)) if kind.is_replaced() => {
            body = stored.fields.clone().into_iter().chain(body).collect();
            body.retain(|_, value| !value.is_null());
        }
        // Every run must send the same time, because an approval is for one exact request.
        (StepAction::Update, Some(stored))
            if body.get("activate_at").is_some_and(Value::is_null) =>
        {
            body.insert("activate_at".into(), stored.response["created_at"].clone());
        }
        (StepAction::Create, _) if !kind.is_replaced() => {
            body.extend(
                kind.schema().name_field.map(|field| (field.to_owned(), json!(step.id.name))),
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

fn request(
    step: &Step<'_>,
    stored: Option<&StoredObject>,
    body: &Fields,
) -> Result<Request, client::Error> {
    let id = &step.id;
    let (method, path) = match step.action {
        StepAction::Delete => {
            let binding = stored.filter(|_| id.kind() == Kind::Binding);
            let name = binding.map_or(id.name.as_str(), |binding| binding.text("id"));
            return Request::change(Method::DELETE, id.collection.clone().object(name).path());
        }
        StepAction::Create | StepAction::Update if id.kind().is_replaced() => {
            (Method::PUT, id.path())
        }
        StepAction::Create => (Method::POST, id.collection.path()),
        StepAction::Update => (Method::PATCH, id.path()),
    };
    Request::change(method, path)?.json(&fields::nest(body))
}

fn describe(step: &Step<'_>, problem: &Problem) -> String {
    let mut message = problem.to_string();
    for error in &problem.errors {
        if !message.contains(&error.message) {
            message = format!("{message}; {}", error.message);
        }
    }
    let path = if problem.code == Code::InvalidPolicy {
        "text".to_owned()
    } else {
        request_error(&message).path
    };
    step.problem(&path, message)
}
