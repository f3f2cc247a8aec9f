//! Creates, describes, lists, disables and deletes keys.

use gateway::requests::{
    Authenticate, CancelKeyDestruction, CreateUnnamedKey, DisableKey, EnableKey, ListKeys,
    ScheduleKeyDestruction, ShowKey, UpdateKey,
};
use gateway::{KeyDetails, KeyFilter, UnnamedKey};
use model::{KeyPatch, LifecyclePatch};
use model_types::{KeyName, Origin, Span, State};
use serde::Deserialize;
use serde_json::json;

use super::tags::{Tag, parse_tags};
use crate::call::{Call, HandlerResult};
use crate::error::{AwsError, Code};
use crate::input::{KeyInput, PageInput, number, one_of};
use crate::reply::{Reply, timestamp};
use crate::{arn, policy, specs};

/// `None` is an origin that is not supported.
const ORIGINS: [(&str, Option<Origin>); 4] = [
    ("AWS_KMS", Some(Origin::Generated)),
    ("EXTERNAL", Some(Origin::External)),
    ("AWS_CLOUDHSM", None),
    ("EXTERNAL_KEY_STORE", None),
];

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct CreateInput {
    policy: Option<String>,
    description: Option<String>,
    key_usage: Option<String>,
    key_spec: Option<String>,
    customer_master_key_spec: Option<String>,
    origin: Option<String>,
    custom_key_store_id: Option<String>,
    xks_key_id: Option<String>,
    bypass_policy_lockout_safety_check: Option<bool>,
    multi_region: Option<bool>,
    tags: Option<Vec<Tag>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct DescriptionInput {
    key_id: String,
    description: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct DeletionInput {
    key_id: String,
    pending_window_in_days: Option<i64>,
}

pub(super) async fn create(call: &mut Call<'_>) -> HandlerResult {
    let input: CreateInput = call.input()?;
    let is_elsewhere = input.multi_region == Some(true)
        || input.custom_key_store_id.is_some()
        || input.xks_key_id.is_some();
    let origin = one_of("Origin", input.origin.as_deref().unwrap_or(ORIGINS[0].0), &ORIGINS)?
        .filter(|_| !is_elsewhere);
    let origin = origin.ok_or_else(|| {
        Code::UnsupportedOperation
            .invalid("There are no custom key stores and no multi-Region keys.")
    })?;
    let spec = match (input.key_spec, input.customer_master_key_spec) {
        (Some(_), Some(_)) => {
            return Err(Code::Validation.invalid(
                "You cannot specify KeySpec and CustomerMasterKeySpec in the same request.",
            ));
        }
        (new, old) => new.or(old),
    };
    let (algorithm, purpose) =
        specs::parse(spec.as_deref().unwrap_or(specs::SYMMETRIC), input.key_usage.as_deref())?;
    let allows_lockout = input.bypass_policy_lockout_safety_check;
    let policy = input
        .policy
        .map(|document| policy::translate(call, document, (algorithm, purpose), allows_lockout));
    let tags = parse_tags(input.tags.unwrap_or_default())?;
    let new = UnnamedKey {
        algorithm,
        purpose,
        origin,
        description: input.description.unwrap_or_default(),
        tags,
    };
    let (policy, problem) = match policy.transpose() {
        Ok(policy) => (policy, None),
        Err(problem) => (None, Some(problem)),
    };
    let created = call
        .dispatch_unless(problem, &CreateUnnamedKey { new, policy })
        .await
        .map_err(|error| policy::explain(error).for_fields(&["tags"], Code::Tag))?;
    Ok(metadata(call, &created.value))
}

pub(super) async fn describe(call: &mut Call<'_>) -> HandlerResult {
    let key = show(call).await?;
    Ok(metadata(call, &key))
}

/// Reads the key that the member `KeyId` names.
pub(super) async fn show(call: &mut Call<'_>) -> Result<KeyDetails, AwsError> {
    let target = call.target(&call.input::<KeyInput>()?.key_id).await?;
    let details = call.dispatch(&ShowKey { name: target.name }).await?.value;
    if details.key.state.destroyed_at().is_some() {
        return Err(Code::NotFound.with("The key has been deleted."));
    }
    if !details.key.is_in_aws() {
        return Err(Code::InvalidKeyUsage.with("The AWS API cannot use keys of this kind."));
    }
    Ok(details)
}

/// Whether each value of `ResourceOwners` names the caller's account. No other account shares keys.
const OWNERS: [(&str, bool); 2] = [("SELF", true), ("OTHER_ACCOUNTS_VIA_RAM", false)];

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Owners {
    resource_owners: Option<Vec<String>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct KeyStoreInput {
    custom_key_store_id: Option<String>,
    custom_key_store_name: Option<String>,
}

pub(super) async fn list(call: &mut Call<'_>) -> HandlerResult {
    let mut page = call.input::<PageInput>()?.page(call.operation.name, 100, 1_000)?;
    let owners = call.input::<Owners>()?.resource_owners.unwrap_or_else(|| vec!["SELF".into()]);
    let is_own = |name: &String| one_of("ResourceOwners", name, &OWNERS);
    if !owners.iter().map(is_own).collect::<Result<Vec<_>, _>>()?.contains(&true) {
        call.dispatch(&Authenticate {}).await?;
        return Ok(call.page("Keys", json!([]), None));
    }
    let mut items = Vec::new();
    while page.size > 0 {
        let (keys, next) = call
            .dispatch(&ListKeys { filter: KeyFilter::default(), page: page.clone() })
            .await?
            .value;
        for key in keys
            .iter()
            .map(|listed| &listed.key)
            .filter(|key| key.is_in_aws() && key.state.destroyed_at().is_none())
        {
            items.push(
                json!({"KeyId": key.id.to_uuid(), "KeyArn": arn::key_arn(&call.account, key.id)}),
            );
            page.size -= 1;
        }
        page.after = next;
        if page.after.is_none() {
            break;
        }
    }
    Ok(call.page("Keys", items, page.after))
}

pub(super) async fn update_description(call: &mut Call<'_>) -> HandlerResult {
    let input: DescriptionInput = call.input()?;
    let target = call.current_target(&input.key_id).await?;
    let problem = target
        .require_state(|state| !matches!(state, State::DestructionScheduled | State::Destroyed));
    let patch = KeyPatch { description: Some(input.description), ..KeyPatch::default() };
    call.dispatch_unless(problem, &update(target.name, patch)).await.map(|_| Reply::Empty)
}

pub(super) fn update(name: KeyName, patch: KeyPatch) -> UpdateKey {
    UpdateKey { name, patch, life: LifecyclePatch::default(), accept_exposure: None }
}

pub(super) async fn enable(call: &mut Call<'_>) -> HandlerResult {
    let target = call.target(&call.input::<KeyInput>()?.key_id).await?;
    call.dispatch(&EnableKey { name: target.name }).await.map(|_| Reply::Empty)
}

pub(super) async fn disable(call: &mut Call<'_>) -> HandlerResult {
    let target = call.target(&call.input::<KeyInput>()?.key_id).await?;
    call.dispatch(&DisableKey { name: target.name }).await.map(|_| Reply::Empty)
}

pub(super) async fn schedule_deletion(call: &mut Call<'_>) -> HandlerResult {
    let input: DeletionInput = call.input()?;
    let days = input.pending_window_in_days.map(|days| number("PendingWindowInDays", days, 7..=30));
    let days = days.transpose()?;
    let target = call.current_target(&input.key_id).await?;
    let problem = target.require(
        |key| !key.deletion_protection,
        Code::AccessDenied,
        "The key's deletion protection is on.",
    );
    let request = ScheduleKeyDestruction {
        name: target.name.clone(),
        after: days.map(|days| Span::from_hours(24 * u64::from(days))),
        force: false,
    };
    let key = call.dispatch_unless(problem, &request).await?.value.key;
    let date = key.state.destroy_at().map(|time| timestamp(time.0));
    let period = key.state.destroy_at().map_or(0, |at| at.0.saturating_sub(key.updated_at.0));
    let days = period.div_ceil(Span::from_hours(24).0);
    Ok(json!({"KeyId": call.key_arn(&target)?, "KeyState": "PendingDeletion", "DeletionDate": date, "PendingWindowInDays": days}).into())
}

pub(super) async fn cancel_deletion(call: &mut Call<'_>) -> HandlerResult {
    let target = call.target(&call.input::<KeyInput>()?.key_id).await?;
    call.dispatch(&CancelKeyDestruction { name: target.name.clone() }).await?;
    Ok(json!({"KeyId": call.key_arn(&target)?}).into())
}

pub(super) async fn last_usage(call: &mut Call<'_>) -> HandlerResult {
    let KeyDetails { key, usage, .. } = show(call).await?;
    let created = timestamp(key.created_at.0);
    let last = usage.last.map(|time| timestamp(time.0));
    Ok(json!({"KeyId": key.id.to_uuid(), "KeyLastUsage": {"Timestamp": last}, "TrackingStartDate": created, "KeyCreationDate": created}).into())
}

pub(super) async fn list_key_stores(call: &Call<'_>) -> HandlerResult {
    let input: KeyStoreInput = call.input()?;
    call.input::<PageInput>()?.page(call.operation.name, 100, 1_000)?;
    call.dispatch(&Authenticate {}).await?;
    if input.custom_key_store_id.or(input.custom_key_store_name).is_some() {
        return Err(Code::CustomKeyStoreNotFound.with("There are no custom key stores."));
    }
    Ok(call.page("CustomKeyStores", json!([]), None))
}

pub(super) fn origin_name(key: &model::Key) -> &'static str {
    match key.traits.origin {
        Origin::Generated => "AWS_KMS",
        Origin::External => "EXTERNAL",
        // This is AWS's origin for a key whose material the service never has.
        Origin::Linked => "EXTERNAL_KEY_STORE",
    }
}

fn metadata(call: &Call<'_>, details: &KeyDetails) -> Reply {
    let KeyDetails { key, material_expires_at, transitions, .. } = details;
    let state = match key.state.kind() {
        State::Enabled => "Enabled",
        State::PendingImport => "PendingImport",
        State::DestructionScheduled | State::Destroyed => "PendingDeletion",
        State::Disabled
        | State::PreActive
        | State::Suspended
        | State::Deactivated
        | State::Compromised => "Disabled",
    };
    let has_material = !key.lifecycle.awaits_import;
    // A version that waits for its first import has never changed its state.
    let had_material = has_material
        || transitions.iter().any(|transition| transition.version == Some(key.primary));
    let model = if material_expires_at.is_some() {
        "KEY_MATERIAL_EXPIRES"
    } else {
        "KEY_MATERIAL_DOES_NOT_EXPIRE"
    };
    let mut metadata = json!({
        "AWSAccountId": call.account.id.to_string(), "KeyId": key.id.to_uuid(), "Arn": arn::key_arn(&call.account, key.id),
        "CreationDate": timestamp(key.created_at.0), "Description": key.description, "Enabled": state == "Enabled",
        "KeyState": state, "Origin": origin_name(key), "KeyManager": "CUSTOMER", "MultiRegion": false,
        "DeletionDate": key.state.destroy_at().map(|time| timestamp(time.0)),
        "ValidTo": material_expires_at.map(|time| timestamp(time.0)),
        "ExpirationModel": (has_material && key.traits.is_imported()).then_some(model),
        "CurrentKeyMaterialId": (had_material && specs::is_symmetric(key)).then(|| call.material_id(key.id, key.primary)),
    });
    for (member, value) in specs::describe(key.algorithm, key.purpose) {
        metadata[member] = value;
    }
    json!({"KeyMetadata": metadata}).into()
}
