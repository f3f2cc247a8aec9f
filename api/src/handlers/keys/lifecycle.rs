//! The routes that change the state of a key or of one of its versions.

use gateway::{CompromiseReport, Dispatcher, Services, requests};

use crate::handlers::keys::{manage, versions};
use crate::parse::request::RestRequest;
use crate::problem::ApiError;
use crate::response::json::HandlerResult;
use crate::response::render;

/// Defines two handlers for each lifecycle action that needs no request body, such as enable or
/// disable: one for a whole key and one for a single key version.
macro_rules! steps {
    ($($key_handler:ident: $key_request:ident, $version_handler:ident: $version_request:ident;)+) => {
        $(
            pub(crate) async fn $key_handler(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
                call.no_body()?;
                let name = call.key_name()?;
                manage::change_reply(dispatcher.dispatch(&call.request, &requests::$key_request { name }).await)
            }

            pub(crate) async fn $version_handler(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
                call.no_body()?;
                let name = call.key_name()?;
                let version = call.version()?;
                versions::change_reply(dispatcher.dispatch(&call.request, &requests::$version_request { name, version }).await)
            }
        )+
    };
}

steps! {
    activate_key: ActivateKey, activate_version: ActivateVersion;
    suspend_key: SuspendKey, suspend_version: SuspendVersion;
    disable_key: DisableKey, disable_version: DisableVersion;
    enable_key: EnableKey, enable_version: EnableVersion;
    deactivate_key: DeactivateKey, deactivate_version: DeactivateVersion;
    cancel_key_destruction: CancelKeyDestruction, cancel_version_destruction: CancelVersionDestruction;
}

pub(crate) async fn compromise_key(
    dispatcher: Dispatcher<Services>,
    call: RestRequest,
) -> HandlerResult {
    let name = call.key_name()?;
    let report = parse_compromise_report(&call)?;
    manage::change_reply(
        dispatcher.dispatch(&call.request, &requests::CompromiseKey { name, report }).await,
    )
}

pub(crate) async fn compromise_version(
    dispatcher: Dispatcher<Services>,
    call: RestRequest,
) -> HandlerResult {
    let name = call.key_name()?;
    let version = call.version()?;
    let report = parse_compromise_report(&call)?;
    versions::change_reply(
        dispatcher
            .dispatch(&call.request, &requests::CompromiseVersion { name, version, report })
            .await,
    )
}

pub(crate) async fn release_name(
    dispatcher: Dispatcher<Services>,
    call: RestRequest,
) -> HandlerResult {
    call.no_body()?;
    let request = requests::ReleaseKeyName { name: call.key_name()? };
    manage::change_reply(dispatcher.dispatch(&call.request, &request).await)
}

pub(crate) async fn restore_name(
    dispatcher: Dispatcher<Services>,
    call: RestRequest,
) -> HandlerResult {
    call.no_body()?;
    let request = requests::RestoreKeyName { name: call.key_name()? };
    manage::change_reply(dispatcher.dispatch(&call.request, &request).await)
}

pub(crate) async fn accept_exposure(
    dispatcher: Dispatcher<Services>,
    call: RestRequest,
) -> HandlerResult {
    let (name, wire::AcceptExposure { reason }) = (call.key_name()?, call.json()?);
    let (patch, life) = Default::default();
    let request = requests::UpdateKey { name, patch, life, accept_exposure: Some(reason) };
    manage::change_reply(dispatcher.dispatch(&call.request, &request).await)
}

fn parse_compromise_report(call: &RestRequest) -> Result<CompromiseReport, ApiError> {
    let wire::CompromiseRequest { reason, occurred_at } = call.json()?;
    Ok(CompromiseReport { reason, occurred_at: occurred_at.map(render::date) })
}

pub(crate) async fn schedule_key_destruction(
    dispatcher: Dispatcher<Services>,
    call: RestRequest,
) -> HandlerResult {
    let name = call.key_name()?;
    let wire::ScheduleDestruction { after, force } = call.json_or_default()?;
    let request = requests::ScheduleKeyDestruction { name, after: after.map(render::span), force };
    manage::change_reply(dispatcher.dispatch(&call.request, &request).await)
}

pub(crate) async fn schedule_version_destruction(
    dispatcher: Dispatcher<Services>,
    call: RestRequest,
) -> HandlerResult {
    let wire::ScheduleDestruction { after, force } = call.json_or_default()?;
    let name = call.key_name()?;
    let version = call.version()?;
    let after = after.map(render::span);
    let request = requests::ScheduleVersionDestruction { name, version, after, force };
    versions::change_reply(dispatcher.dispatch(&call.request, &request).await)
}
