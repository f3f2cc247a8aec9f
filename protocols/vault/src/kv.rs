//! A read-only KV version 2 mount, for MariaDB. Each secret is the material of an exportable key.

use gateway::ExportItem;
use gateway::requests::{ExportKey, ShowTransitKey};
use model_types::{Export, KeyFormat, Time, Version};
use pipeline::{EntityKind, Error};
use serde_json::{Value, json};

use crate::call::{Call, HandlerResult};
use crate::error::{KeyOperation, VaultError};
use crate::reply::{Datum, Object, Reply, plain};

pub(crate) async fn read(call: &Call<'_>) -> HandlerResult {
    let version = call.query("version").map(|text| text.parse().map(Version)).transpose();
    let version = version.map_err(|_| VaultError::invalid("`version` must be a whole number"))?;
    let item = ExportItem {
        version: version.filter(|version| version.0 > 0),
        format: Some(KeyFormat::Raw),
        ..ExportItem::default()
    };
    let named = call.named_key().await?;
    let request = ExportKey { name: named.name.clone(), item, recipient: None, under: None };
    let exported = call.dispatch(&request).await.map_err(|error| {
        let is_no_secret = matches!(error.service(), Some(Error::UnsupportedForKey(_)))
            || error.is_missing(EntityKind::KeyVersion);
        if is_no_secret {
            VaultError::absent()
        } else {
            named.context(KeyOperation::Read).explain(error)
        }
    })?;
    let created_at = match &named.key {
        Some(key) => {
            call.gateway
                .dispatcher()
                .find_creation_time(&call.request, key.id, exported.version)
                .await?
        }
        None => None,
    };
    let metadata = Object::from(version_metadata(created_at.unwrap_or(call.now())));
    let metadata =
        metadata.with("version", exported.version.0).with("custom_metadata", Value::Null);
    let data = Object::default().with_datum("data", Datum::hex(&plain(exported.secret)?));
    Ok(Reply::data(
        Object::default()
            .with_datum("data", Datum::Object(data))
            .with_datum("metadata", Datum::Object(metadata)),
    ))
}

pub(crate) async fn metadata(call: &Call<'_>) -> HandlerResult {
    let named = call.named_key().await?;
    let shown = call.dispatch(&ShowTransitKey { name: named.name.clone() }).await;
    let shown = shown.map_err(|error| named.context(KeyOperation::Read).explain(error))?.value;
    let key = shown.key;
    if key.is_deleted() || key.traits.export != Export::Plaintext {
        return Err(VaultError::absent());
    }
    let versions: Value = shown
        .versions
        .iter()
        .map(|entry| (entry.version.to_string(), version_metadata(entry.created_at)))
        .collect();
    Ok(Reply::data(json!({
        "current_version": key.primary, "oldest_version": key.decrypt_from(), "max_versions": 0, "cas_required": false,
        "delete_version_after": "0s", "custom_metadata": null, "created_time": values::Time(key.created_at.0),
        "updated_time": values::Time(key.updated_at.0), "versions": versions,
    })))
}

fn version_metadata(created_at: Time) -> Value {
    json!({ "created_time": values::Time(created_at.0), "deletion_time": "", "destroyed": false })
}
