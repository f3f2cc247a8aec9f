//! Reads and replaces key policies.

use gateway::requests::{PutPolicyDocument, ShowPolicyDocument};
use model_types::{Algorithm, Purpose, State};
use serde::Deserialize;
use serde_json::json;

use crate::call::{Call, HandlerResult, Target};
use crate::error::{AwsError, Code};
use crate::policy;
use crate::reply::Reply;

const NAME: &str = "default";

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct GetInput {
    key_id: String,
    policy_name: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct PutInput {
    policy: String,
    bypass_policy_lockout_safety_check: Option<bool>,
}

pub(super) async fn get(call: &mut Call<'_>) -> HandlerResult {
    let target = find(call).await?;
    let problem = target.require_state(|state| state != State::Destroyed);
    let document =
        call.dispatch_unless(problem, &ShowPolicyDocument { name: target.name }).await?.value;
    Ok(json!({"Policy": document.unwrap_or_else(|| policy::default_document(&call.account)), "PolicyName": NAME}).into())
}

pub(super) async fn put(call: &mut Call<'_>) -> HandlerResult {
    let input = call.input::<PutInput>()?;
    let target = find(call).await?;
    let kind = target.key.map_or((Algorithm::Aes256Gcm, Purpose::EncryptDecrypt), |key| {
        (key.algorithm, key.purpose)
    });
    let allows_lockout = input.bypass_policy_lockout_safety_check;
    let (policy, problem) = match policy::translate(call, input.policy, kind, allows_lockout) {
        Ok(policy) => (policy, None),
        // Only an authorized caller may learn what is wrong. Check the permission with a dry run of
        // the default policy.
        Err(problem) => {
            let document = policy::default_document(&call.account);
            (policy::translate(call, document, kind, Some(true))?, Some(problem))
        }
    };
    let request = PutPolicyDocument { name: target.name, policy };
    call.dispatch_unless(problem, &request).await.map(|_| Reply::Empty).map_err(policy::explain)
}

pub(super) async fn list(call: &mut Call<'_>) -> HandlerResult {
    call.input::<crate::input::PageInput>()?.page(call.operation.name, 100, 1_000)?;
    super::keys::show(call).await?;
    Ok(call.page("PolicyNames", vec![NAME], None))
}

async fn find(call: &mut Call<'_>) -> Result<Target, AwsError> {
    let input: GetInput = call.input()?;
    if input.policy_name.is_some_and(|name| name != NAME) {
        return Err(Code::NotFound.invalid("No such policy exists: the only name is default."));
    }
    call.current_target(&input.key_id).await
}
