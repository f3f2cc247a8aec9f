//! The routes that change the state of a key or of one of its versions.

use gateway::{Edge, Report, Services, asks};

use crate::answer::Answer;
use crate::call::Call;
use crate::problem::Refusal;
use crate::{keys, render, versions};

/// A handler for the key and one for a version, of each step that takes no body.
macro_rules! steps {
    ($($of_key:ident: $key_ask:ident, $of_version:ident: $version_ask:ident;)+) => {
        $(
            pub(crate) async fn $of_key(edge: Edge<Services>, call: Call) -> Answer {
                call.no_body()?;
                let name = call.key_name()?;
                keys::changed(edge.ask(&call.request, &asks::$key_ask { name }).await)
            }

            pub(crate) async fn $of_version(edge: Edge<Services>, call: Call) -> Answer {
                call.no_body()?;
                let (name, version) = (call.key_name()?, call.version()?);
                versions::changed(edge.ask(&call.request, &asks::$version_ask { name, version }).await)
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

pub(crate) async fn compromise_key(edge: Edge<Services>, call: Call) -> Answer {
    let (name, report) = (call.key_name()?, report(&call)?);
    keys::changed(edge.ask(&call.request, &asks::CompromiseKey { name, report }).await)
}

pub(crate) async fn compromise_version(edge: Edge<Services>, call: Call) -> Answer {
    let (name, version, report) = (call.key_name()?, call.version()?, report(&call)?);
    versions::changed(
        edge.ask(&call.request, &asks::CompromiseVersion { name, version, report }).await,
    )
}

pub(crate) async fn accept_exposure(edge: Edge<Services>, call: Call) -> Answer {
    let (name, wire::AcceptExposure { reason }) = (call.key_name()?, call.json()?);
    let (patch, life) = Default::default();
    let ask = asks::UpdateKey { name, patch, life, accept_exposure: Some(reason) };
    keys::changed(edge.ask(&call.request, &ask).await)
}

fn report(call: &Call) -> Result<Report, Refusal> {
    let wire::CompromiseRequest { reason, occurred_at } = call.json()?;
    Ok(Report { reason, occurred_at: occurred_at.map(render::date) })
}

pub(crate) async fn schedule_key_destruction(edge: Edge<Services>, call: Call) -> Answer {
    let name = call.key_name()?;
    let wire::ScheduleDestruction { after, force } = call.json_or_default()?;
    let ask = asks::ScheduleKeyDestruction { name, after: after.map(render::span), force };
    keys::changed(edge.ask(&call.request, &ask).await)
}

pub(crate) async fn schedule_version_destruction(edge: Edge<Services>, call: Call) -> Answer {
    let wire::ScheduleDestruction { after, force } = call.json_or_default()?;
    let (name, version, after) = (call.key_name()?, call.version()?, after.map(render::span));
    let ask = asks::ScheduleVersionDestruction { name, version, after, force };
    versions::changed(edge.ask(&call.request, &ask).await)
}
