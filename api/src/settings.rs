//! `/v1/cluster/settings`: the few settings that are state.

use std::collections::BTreeSet;

use domain::{KekPolicy, KekPolicyPatch, SafeguardsPatch, Settings, SettingsPatch};
use edge::asks::{ShowSettings, UpdateSettings};
use edge::{ClusterSettings, ClusterSettingsPatch, Consent, Edge, Services};
use terms::Span;
use terms::host::{LISTED_MAX, canonical};
use wire::Patch;

use crate::answer::Answer;
use crate::call::Call;
use crate::problem::Refusal;
use crate::render;
use crate::reply::Reply;

pub(crate) async fn show(edge: Edge<Services>, call: Call) -> Answer {
    Reply::seen(edge.ask(&call.request, &ShowSettings {}).await?, |settings| rendered(&settings))
}

pub(crate) async fn update(edge: Edge<Services>, call: Call) -> Answer {
    let patch = settings_patch(&call.json()?)?;
    let changed = edge.ask(&call.request, &UpdateSettings { patch }).await?;
    Reply::changed(changed, |settings| rendered(&settings))
}

fn rendered(
    ClusterSettings { settings, kek, certificate_names, development, audit }: &ClusterSettings,
) -> Answer {
    Reply::json(&wire::Settings {
        min_destruction_after: wire::Span(settings.min_destruction_after.0),
        idempotency_window: wire::Span(settings.idempotency_window.0),
        kek_rotation_period: wire::Span(kek.rotation_period.0),
        kek_wraps_max: kek.wraps_max,
        rewrap_rate: kek.rewrap_rate,
        certificate_names: certificate_names.iter().cloned().collect(),
        development: *development,
        audit: Some(wire::AuditSettings {
            reads: if audit.counts_reads {
                wire::AuditReads::Counted
            } else {
                wire::AuditReads::Noted
            },
            retention: wire::AuditRetention(audit.retention),
            checkpoint_interval: wire::Span(audit.checkpoint_interval.0),
            cosign_interval: wire::Span(audit.cosign_interval.0),
        }),
    })
}

fn settings_patch(body: &wire::SettingsPatch) -> Result<ClusterSettingsPatch, Refusal> {
    let (default, kek) = (Settings::default(), KekPolicy::default());
    if [&body.statement, &body.signatures].into_iter().flatten().any(|bytes| bytes.0.is_empty()) {
        return Err(Refusal::invalid("`statement` and `signatures` are absent or not empty"));
    }
    let signed = body.statement.clone().zip(body.signatures.clone());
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
        audit: audit_patch(&body.audit)?,
        consent: signed.map(|(statement, by)| Consent { statement: statement.0, signatures: by.0 }),
    })
}

fn audit_patch(
    patch: &Patch<wire::AuditSettingsPatch>,
) -> Result<Option<domain::AuditSettingsPatch>, Refusal> {
    match patch {
        Patch::Keep => Ok(None),
        Patch::Clear => Err(Refusal::invalid("`audit` is not reset as a whole: name its fields")),
        Patch::Set(it) => Ok(Some(domain::AuditSettingsPatch {
            counts_reads: it.reads.map(|reads| reads == wire::AuditReads::Counted),
            retention: it.retention.map(|retention| retention.0),
            checkpoint_interval: it.checkpoint_interval.map(render::span),
            cosign_interval: it.cosign_interval.map(render::span),
        })),
    }
}

fn hosts(names: &[String]) -> Result<BTreeSet<String>, Refusal> {
    if names.len() > LISTED_MAX {
        return Err(Refusal::invalid(format!(
            "`certificate_names` has at most {LISTED_MAX} names"
        )));
    }
    let host = |(at, name): (usize, &String)| {
        canonical(name).map_err(|why| Refusal::invalid(format!("`certificate_names[{at}]`: {why}")))
    };
    names.iter().enumerate().map(host).collect()
}

fn span(patch: &Patch<wire::Span>, default: Span) -> Option<Span> {
    patched(patch, wire::Span(default.0)).map(render::span)
}

/// `null` sets back to the default.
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
    }
}
