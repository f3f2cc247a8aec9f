//! Handlers that wrap, import, export, back up and restore key material.

mod azure;

use crypto::SecretBytes;
use gateway::requests::{
    BackUpKey, ExportKey, ImportKey, MakeImportParameters, MigrateKey, RecoverKey, RestoreKey,
    ShowBackupRecipient, ShowKeyRecovery, Unwrap, Wrap,
};
use gateway::{
    Dispatcher, ExportItem, ImportItem, MigratedKey, MigratedVersion, OperationResult, Services,
    UnwrapItem, WrapItem,
};
use model_types::{Action, Family, KeyId, Origin, Purpose, Scheme, Span, Time, Version};

use crate::handlers::keys::encryption::{recipient, with_secret};
use crate::handlers::keys::manage;
use crate::parse::request::RestRequest;
use crate::parse::request::key_name;
use crate::problem::ApiError;
use crate::response::json::HandlerResult;
use crate::response::render;
use crate::response::reply::Reply;
use crate::routes::route::Parameter;

pub(crate) async fn wrap(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let name = call.key_name()?;
    let wire::Wrap { key_material, key, format, scheme, azure_kid } = call.json()?;
    let scheme = match &azure_kid {
        Some(kid) => Some(azure::scheme(kid, scheme)?),
        None => scheme,
    };
    let result = match (key_material, key) {
        (Some(material), None) => {
            let item = WrapItem {
                material: SecretBytes::from_zeroizing(material.into_zeroizing()),
                scheme,
            };
            dispatcher.dispatch(&call.request, &Wrap { name, item }).await?
        }
        (None, Some(key)) => {
            let item = ExportItem {
                version: None,
                format,
                accept_compromised: false,
                is_transit_mac_key: false,
            };
            let request = ExportKey {
                name: key_name("key", &key)?,
                item,
                recipient: None,
                under: Some((name, scheme)),
            };
            dispatcher
                .dispatch(&call.request, &request)
                .await
                .map_err(|it| ApiError::from(it).for_action(Action::ExportKey))?
        }
        (None, None) | (Some(_), Some(_)) => {
            return Err(ApiError::malformed("expected one of `key_material` and `key`"));
        }
    };
    let wrapped = match azure_kid {
        Some(kid) => azure::transfer_blob(&kid, &result.bytes),
        None => result.bytes,
    };
    Reply::json(&wire::Wrapped {
        wrapped: wrapped.into(),
        key: result.key,
        version: result.version.0,
    })
}

pub(crate) async fn unwrap(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let name = call.key_name()?;
    let body = call.json::<wire::Unwrap>()?;
    let recipient = recipient(body.recipient.as_ref(), b"", "")?;
    let item = UnwrapItem {
        wrapped: body.wrapped.0,
        scheme: body.scheme,
        version: body.version.map(Version),
        accept_compromised: body.accept_compromised,
    };
    key_material_reply(dispatcher.dispatch(&call.request, &Unwrap { name, item, recipient }).await?)
}

pub(crate) async fn export(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let name = call.key_name()?;
    let body = call.json_or_default::<wire::ExportRequest>()?;
    let recipient = recipient(body.recipient.as_ref(), b"", "")?;
    let item = ExportItem {
        version: body.version.map(Version),
        format: body.format,
        accept_compromised: body.accept_compromised,
        is_transit_mac_key: false,
    };
    key_material_reply(
        dispatcher
            .dispatch(&call.request, &ExportKey { name, item, recipient, under: None })
            .await?,
    )
}

fn key_material_reply(result: OperationResult) -> HandlerResult {
    with_secret(result, |result, key_material, sealed| wire::KeyMaterial {
        key_material,
        sealed,
        key: result.key,
        version: result.version.0,
        compromised: result.is_compromised,
    })
}

pub(crate) async fn import_parameters(
    dispatcher: Dispatcher<Services>,
    call: RestRequest,
) -> HandlerResult {
    let name = call.key_name()?;
    let body = call.json_or_default::<wire::ImportParametersRequest>()?;
    let request = MakeImportParameters {
        options: None,
        name,
        scheme: body.scheme.unwrap_or(Scheme::HpkeX25519),
    };
    Reply::from_change(dispatcher.dispatch(&call.request, &request).await?, |it| {
        Reply::json(&wire::ImportParameters {
            import_id: it.id.to_string(),
            scheme: it.scheme.into(),
            public_key: it.public_key.into(),
            info: it.info.into(),
            expires_at: render::time(it.expires_at),
        })
    })
}

pub(crate) async fn import(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let name = call.key_name()?;
    let body = call.json::<wire::Import>()?;
    let item = ImportItem {
        reports_wrong_material: false,
        // A malformed import id gets the same error as an unknown one.
        id: KeyId::parse(&body.import_id).unwrap_or(KeyId([0; 16])),
        sealed: body.sealed.0,
        expires_at: body.material_expires_at.map(render::date),
        is_new_version: body.new_version,
    };
    manage::change_reply(dispatcher.dispatch(&call.request, &ImportKey { name, item }).await)
}

pub(crate) async fn back_up(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let name = call.key_name()?;
    let body = call.json_or_default::<wire::KeyBackupRequest>()?;
    let recipient = recipient(body.recipient.as_ref(), b"", "")?;
    let backup = dispatcher.dispatch(&call.request, &BackUpKey { name, recipient }).await?.into();
    Reply::json(&wire::KeyBackup { backup })
}

pub(crate) async fn restore(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let wire::RestoreKey { backup, name } = call.json()?;
    let name = name.as_deref().map(|name| key_name("name", name)).transpose()?;
    manage::change_reply(
        dispatcher
            .dispatch(&call.request, &RestoreKey { backup: backup.0, name, must_be_new: false })
            .await,
    )
}

pub(crate) const LOST_VERSION: Parameter =
    Parameter { name: "version", values: &[], description: "Examines only this version" };

pub(crate) async fn show_recovery(
    dispatcher: Dispatcher<Services>,
    call: RestRequest,
) -> HandlerResult {
    let name = call.key_name()?;
    let version = call.parameter(LOST_VERSION.name).map(str::parse).transpose();
    let version = version.map_err(|_| ApiError::invalid("`version` must be a version number"))?;
    let request = ShowKeyRecovery { name, version: version.map(Version) };
    Reply::from_read(dispatcher.dispatch(&call.request, &request).await?, |it| Reply::json(&it))
}

pub(crate) async fn recover(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let name = call.key_name()?;
    let wire::RecoverKey { statement, signatures } = call.json()?;
    let consent = gateway::OperatorConsent { statement: statement.0, signatures: signatures.0 };
    manage::change_reply(dispatcher.dispatch(&call.request, &RecoverKey { name, consent }).await)
}

pub(crate) async fn backup_recipient(
    dispatcher: Dispatcher<Services>,
    call: RestRequest,
) -> HandlerResult {
    let response = dispatcher.dispatch(&call.request, &ShowBackupRecipient {}).await?;
    Reply::from_read(response, |key| Reply::json(&wire::BackupRecipient { recipient: key.into() }))
}

pub(crate) async fn migrate(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let name = call.key_name()?;
    let body = call.json::<wire::MigrateKey>()?;
    let mut key = gateway::default_key(name, Some(body.algorithm));
    if body.algorithm.family() == Family::Rsa {
        key.purpose = Purpose::SignAndEncrypt;
    }
    (key.traits.origin, key.traits.export, key.traits.derivation) =
        (Origin::External, body.export, body.derivation);
    key.deletion_protection = body.deletion_protection;
    key.rotation_period = body.rotation_period.map(|it| Span(it.0));
    key.life.decrypt_from = body.decrypt_from.map(Version).into();
    key.life.protect_from = body.protect_from.map(Version).into();
    let convert = |it: wire::MigratedVersion| {
        // The service replaces a time in the future with the present.
        let created_at = it.created_at.map_or(Time(u64::MAX), render::date);
        Some(MigratedVersion { created_at, sealed: it.sealed?.0 })
    };
    let source = MigratedKey {
        key,
        uses_xchacha: body.xchacha,
        allows_rotation: body.allow_rotation,
        first_version: Version(body.first_version),
        versions: body.versions.into_iter().map(convert).collect(),
        is_final: body.finish,
    };
    manage::change_reply(dispatcher.dispatch(&call.request, &MigrateKey { source }).await)
}
