//! Schedules, performs and lists the rotations of symmetric keys.

use gateway::VersionDetails;
use gateway::requests::{ListVersions, RotateKey};
use model::{Key, KeyPatch};
use model_types::{Span, State, Version};
use serde::Deserialize;
use serde_json::{Value, json};

use super::keys::{show, update};
use crate::call::{Call, HandlerResult, Target};
use crate::error::{AwsError, Code};
use crate::input::{KeyInput, PageInput, number, one_of};
use crate::reply::{Reply, timestamp};
use crate::{arn, specs};

const DAY: Span = Span::from_hours(24);
const PERIOD_DAYS: std::ops::RangeInclusive<u16> = 90..=2_560;
const NOT_ROTATED: &str = "Only symmetric encryption keys with the origin AWS_KMS can be rotated.";

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct EnableInput {
    rotation_period_in_days: Option<i64>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ListInput {
    key_id: String,
    include_key_material: Option<String>,
}

pub(super) async fn enable(call: &mut Call<'_>) -> HandlerResult {
    let days = number(
        "RotationPeriodInDays",
        call.input::<EnableInput>()?.rotation_period_in_days.unwrap_or(365),
        PERIOD_DAYS,
    )?;
    set_period(call, Some(Span(DAY.0 * u64::from(days)))).await
}

pub(super) async fn disable(call: &mut Call<'_>) -> HandlerResult {
    set_period(call, None).await
}

async fn set_period(call: &mut Call<'_>, period: Option<Span>) -> HandlerResult {
    let (target, problem) = rotating_key(call).await?;
    let patch = KeyPatch { rotation_period: Some(period), ..KeyPatch::default() };
    call.dispatch_unless(problem, &update(target.name, patch)).await.map(|_| Reply::Empty)
}

pub(super) async fn rotate(call: &mut Call<'_>) -> HandlerResult {
    let (target, problem) = rotating_key(call).await?;
    let request = RotateKey { keeps_schedule: true, ..RotateKey::new(target.name.clone()) };
    call.dispatch_unless(problem, &request).await?;
    Ok(json!({"KeyId": call.key_arn(&target)?}).into())
}

pub(super) async fn status(call: &mut Call<'_>) -> HandlerResult {
    let key = show(call).await?.key;
    if key.needs_imports() {
        return Err(Code::UnsupportedOperation.with(NOT_ROTATED));
    }
    let rotation = key.rotation.filter(|_| key.state.destroy_at().is_none());
    // The native API allows periods that AWS's clients would reject.
    let days = rotation
        .and_then(|rotation| u16::try_from(rotation.period.0 / DAY.0).ok())
        .filter(|days| PERIOD_DAYS.contains(days));
    Ok(json!({
        "KeyId": arn::key_arn(&call.account, key.id), "KeyRotationEnabled": rotation.is_some(),
        "RotationPeriodInDays": days, "NextRotationDate": rotation.map(|rotation| timestamp(rotation.next_at.0)),
    }).into())
}

pub(super) async fn list(call: &mut Call<'_>) -> HandlerResult {
    let input = call.input::<ListInput>()?;
    let mut page = call.input::<PageInput>()?.page(call.operation.name, 100, 1_000)?;
    let choices = [("ROTATIONS_ONLY", false), ("ALL_KEY_MATERIAL", true)];
    if !one_of(
        "IncludeKeyMaterial",
        input.include_key_material.as_deref().unwrap_or(choices[0].0),
        &choices,
    )? {
        page.after.get_or_insert_with(|| Version::FIRST.to_string());
    }
    let target = call.current_target(&input.key_id).await?;
    let problem = target.require(specs::is_symmetric, Code::UnsupportedOperation, NOT_ROTATED);
    let (versions, next) = call
        .dispatch_unless(problem, &ListVersions { name: target.name.clone(), page })
        .await?
        .value;
    let items =
        target.key.iter().flat_map(|key| versions.iter().map(|version| render(call, key, version)));
    Ok(call.page("Rotations", items.collect::<Value>(), next))
}

async fn rotating_key(call: &mut Call<'_>) -> Result<(Target, Option<AwsError>), AwsError> {
    let target = call.current_target(&call.input::<KeyInput>()?.key_id).await?;
    let problem = target.require(
        |key| specs::is_symmetric(key) && !key.needs_imports(),
        Code::UnsupportedOperation,
        NOT_ROTATED,
    );
    let problem = problem.or(target.require_state(|state| state == State::Enabled));
    Ok((target, problem))
}

fn render(
    call: &Call<'_>,
    key: &Key,
    VersionDetails { version, is_automatic, .. }: &VersionDetails,
) -> Value {
    let is_rotation = version.version > Version::FIRST;
    let import_state = if version.wrapped.is_some() { "IMPORTED" } else { "PENDING_IMPORT" };
    json!({
        "KeyId": arn::key_arn(&call.account, key.id), "KeyMaterialId": call.material_id(key.id, version.version),
        "KeyMaterialState": if version.version == key.primary { "CURRENT" } else { "NON_CURRENT" },
        "ImportState": key.traits.is_imported().then_some(import_state),
        "RotationDate": is_rotation.then(|| timestamp(version.created_at.0)),
        "RotationType": is_rotation.then_some(if *is_automatic { "AUTOMATIC" } else { "ON_DEMAND" }),
    })
}
