//! Handlers for `/v1/cluster/settings`: the settings that are stored in the replicated state.

use std::collections::BTreeSet;

use gateway::requests::{ShowSettings, UpdateSettings};
use gateway::{ClusterSettings, ClusterSettingsPatch, Dispatcher, OperatorConsent, Services};
use model::{
    KekPolicy, KekPolicyPatch, KeySettingsPatch, ProtocolSettings, ProtocolSettingsPatch,
    SafeguardsPatch, Settings, SettingsPatch,
};
use model_types::host::{CERTIFICATE_NAMES_MAX, canonical};
use model_types::{Namespace, NodeName, Span};
use wire::{Bytes64, Patch, ServeOn};

use crate::parse::request::RestRequest;
use crate::problem::ApiError;
use crate::response::json::HandlerResult;
use crate::response::render;
use crate::response::reply::Reply;

pub(crate) async fn show(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let settings = dispatcher.dispatch(&call.request, &ShowSettings {}).await?;
    Reply::from_read(settings, |settings| to_response(&dispatcher, &settings))
}

pub(crate) async fn update(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let patch = settings_patch(&call.json()?)?;
    let changed = dispatcher.dispatch(&call.request, &UpdateSettings { patch }).await?;
    Reply::from_change(changed, |settings| to_response(&dispatcher, &settings))
}

fn to_response(
    dispatcher: &Dispatcher<Services>,
    ClusterSettings {
        settings,
        kek,
        certificate_names,
        development,
        audit,
        keys,
        minting,
        serve_on,
        protocols,
        preferred_zone,
        backup_before_use,
        is_backup_before_use_unset,
        destruction_after,
    }: &ClusterSettings,
) -> HandlerResult {
    let protocols = protocols.unwrap_or_default();
    let account = dispatcher.aws_account(&Namespace::default())?;
    Reply::json(&wire::Settings {
        min_destruction_after: wire::Span(settings.min_destruction_after.0),
        idempotency_window: wire::Span(settings.idempotency_window.0),
        kek_rotation_period: wire::Span(kek.rotation_period.0),
        kek_wraps_max: kek.wraps_max,
        rewrap_rate: kek.rewrap_rate,
        certificate_names: certificate_names.iter().cloned().collect(),
        development: *development,
        min_rotation_period: Some(wire::Span(keys.min_rotation_period(*development).0)),
        destruction_unused_for: keys.destruction_unused_for.map(|span| wire::Span(span.0)),
        draft_algorithms: keys.draft_algorithms,
        preferred_zone: preferred_zone.clone(),
        backup_before_use: *backup_before_use,
        backup_before_use_unset: *is_backup_before_use_unset,
        destruction_after: destruction_after.map(|span| wire::Span(span.0)),
        minting: *minting,
        serve_on: Some(serve_on.unwrap_or(ServeOn::Leader)),
        plaintext_export: Some(protocols.plaintext_export),
        aws: Some(wire::AwsSettings {
            region: account.region,
            account_id: format!("{:012}", account.id),
        }),
        kmip: Some(wire::KmipSettings {
            ecb: protocols.allows_ecb,
            process_compromised: protocols.processes_compromised,
        }),
        audit: Some(wire::AuditSettings {
            reads: if audit.counts_reads {
                wire::AuditReads::Counted
            } else {
                wire::AuditReads::Noted
            },
            retention: wire::AuditRetention(audit.retention),
            checkpoint_interval: wire::Span(audit.checkpoint_interval.0),
            cosign_interval: wire::Span(audit.cosign_interval.0),
            witnesses_required: audit.witnesses_required,
        }),
    })
}

fn settings_patch(body: &wire::SettingsPatch) -> Result<ClusterSettingsPatch, ApiError> {
    if let Patch::Set(zone) = &body.preferred_zone
        && !zone.is_empty()
    {
        NodeName::new(zone)
            .map_err(|error| ApiError::invalid(format!("`preferred_zone` {error}")))?;
    }
    let protocols = ProtocolSettings::default();
    let default = Settings::default();
    let kek = KekPolicy::default();
    Ok(ClusterSettingsPatch {
        settings: SettingsPatch {
            min_destruction_after: span(&body.min_destruction_after, default.min_destruction_after),
            idempotency_window: span(&body.idempotency_window, default.idempotency_window),
        },
        kek: KekPolicyPatch {
            rotation_period: span(&body.kek_rotation_period, kek.rotation_period),
            wraps_max: patched(&body.kek_wraps_max, kek.wraps_max),
            rewrap_rate: patched(&body.rewrap_rate, kek.rewrap_rate),
        },
        safeguards: SafeguardsPatch {
            certificate_names: patched(&body.certificate_names, Vec::new())
                .as_deref()
                .map(hosts)
                .transpose()?,
            development: patched(&body.development, false),
        },
        audit: audit_patch(&body.audit),
        keys: Some(KeySettingsPatch {
            min_rotation_period: render::edit(&body.min_rotation_period, render::span),
            destruction_unused_for: render::edit(&body.destruction_unused_for, render::span),
            draft_algorithms: patched(&body.draft_algorithms, false),
        })
        .filter(|patch| *patch != KeySettingsPatch::default()),
        minting: patched(&body.minting, model_types::Minting::Within),
        consent: consent(body.statement.clone(), body.signatures.clone())?,
        preferred_zone: patched(&body.preferred_zone, String::new()),
        backup_before_use: patched(&body.backup_before_use, false),
        unsets_backup_before_use: body.backup_before_use == Patch::Clear,
        destruction_after: render::edit(&body.destruction_after, render::span),
        serve_on: patched(&body.serve_on, ServeOn::Leader),
        protocols: Some(ProtocolSettingsPatch {
            plaintext_export: patched(&body.plaintext_export, protocols.plaintext_export),
            allows_ecb: patched(&body.kmip.ecb, protocols.allows_ecb),
            processes_compromised: patched(
                &body.kmip.process_compromised,
                protocols.processes_compromised,
            ),
        })
        .filter(|patch| *patch != ProtocolSettingsPatch::default()),
    })
}

pub(crate) fn consent(
    statement: Option<Bytes64>,
    signatures: Option<Bytes64>,
) -> Result<Option<OperatorConsent>, ApiError> {
    if statement.iter().chain(&signatures).any(Bytes64::is_empty) {
        return Err(ApiError::invalid("`statement` and `signatures` must not be empty"));
    }
    Ok(statement
        .zip(signatures)
        .map(|(statement, by)| OperatorConsent { statement: statement.0, signatures: by.0 }))
}

fn audit_patch(patch: &Patch<wire::AuditSettingsPatch>) -> Option<model::AuditSettingsPatch> {
    let cleared = wire::AuditSettingsPatch {
        reads: Patch::Clear,
        retention: Patch::Clear,
        checkpoint_interval: Patch::Clear,
        cosign_interval: Patch::Clear,
        witnesses_required: Patch::Clear,
    };
    let it = patched(patch, cleared)?;
    let default = model::AuditSettings::default();
    Some(model::AuditSettingsPatch {
        counts_reads: patched(&it.reads, wire::AuditReads::Noted)
            .map(|reads| reads == wire::AuditReads::Counted),
        retention: patched(&it.retention, wire::AuditRetention(default.retention)).map(|it| it.0),
        checkpoint_interval: span(&it.checkpoint_interval, default.checkpoint_interval),
        cosign_interval: span(&it.cosign_interval, default.cosign_interval),
        witnesses_required: patched(&it.witnesses_required, default.witnesses_required),
    })
}

fn hosts(names: &[String]) -> Result<BTreeSet<String>, ApiError> {
    if names.len() > CERTIFICATE_NAMES_MAX {
        return Err(ApiError::invalid(format!(
            "`certificate_names` must have at most {CERTIFICATE_NAMES_MAX} names"
        )));
    }
    let host = |(at, name): (usize, &String)| {
        canonical(name)
            .map_err(|reason| ApiError::invalid(format!("`certificate_names[{at}]`: {reason}")))
    };
    names.iter().enumerate().map(host).collect()
}

fn span(patch: &Patch<wire::Span>, default: Span) -> Option<Span> {
    patched(patch, wire::Span(default.0)).map(render::span)
}

/// The new value of a setting in a JSON merge patch, where `null` restores the default.
fn patched<T: Clone>(patch: &Patch<T>, default: T) -> Option<T> {
    match patch {
        Patch::Keep => None,
        Patch::Clear => Some(default),
        Patch::Set(value) => Some(value.clone()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_patch_keeps_clears_or_sets() {
        let patched = |json| settings_patch(&serde_json::from_str(json).unwrap()).unwrap();
        assert_eq!(patched("{}"), ClusterSettingsPatch::default());
        let cleared = patched(r#"{"min_destruction_after":null,"rewrap_rate":null}"#);
        assert_eq!(cleared.settings.min_destruction_after, Some(Span::from_hours(24)));
        assert_eq!(cleared.kek.rewrap_rate, Some(1_000));
        let set = patched(r#"{"idempotency_window":"48h","kek_rotation_period":"0s"}"#);
        assert_eq!(set.settings.idempotency_window, Some(Span::from_hours(48)));
        assert_eq!(set.settings.min_destruction_after, None);
        assert_eq!(set.kek.rotation_period, Some(Span(0)));
        assert_eq!(patched(r#"{"serve_on":"any"}"#).serve_on, Some(ServeOn::Any));
        assert_eq!(patched(r#"{"serve_on":null}"#).serve_on, Some(ServeOn::Leader));
    }
}
