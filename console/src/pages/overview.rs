//! The overview: what needs attention, the last hour's requests, and the keys by state and algorithm.

use futures_util::{StreamExt, TryStreamExt, stream, try_join};
use maud::{Markup, html};
use model_types::Right;
use wire::{
    AuditStatus, ClientCertificates, ClusterStatus, Findings, Inventory, InventoryCounts,
    MinuteStatistics, Sinks, Statistics,
};

use super::attention::{self, Item, Severity};
use crate::api::Result;
use crate::charts::{self, Series};
use crate::context::{Context, Output, PAGE_SIZE_MAX};
use crate::format::{count, microseconds, number, timestamp};
use crate::layout::Page;
use crate::url::Url;

/// Certificates are listed by namespace, so each namespace costs one call.
const CERTIFICATE_NAMESPACES_MAX: usize = 32;

pub(crate) async fn show(context: &Context) -> Result<Output> {
    let sees_cluster = context.may_in_cluster(Right::ShowCluster);
    let (inventory, cluster, findings, statistics, audit, pending, approved) = try_join!(
        context.get_if::<Inventory>(
            context.may_somewhere(Right::ListKeys),
            Url::new("/v1/inventory").query("page_size", "1")
        ),
        context.get_if::<ClusterStatus>(sees_cluster, Url::new("/v1/cluster")),
        context.get_if::<Findings>(sees_cluster, Url::new("/v1/cluster/findings")),
        context.get_if::<Statistics>(sees_cluster, Url::new("/v1/cluster/statistics")),
        context
            .get_if::<AuditStatus>(context.may_in_cluster(Right::ReadAudit), Url::new("/v1/audit")),
        open_requests(context, "pending"),
        open_requests(context, "approved"),
    )?;
    let counts = inventory.and_then(|inventory| inventory.counts);
    let mut items = attention::approvals(&pending, &approved, &context.permissions.principal);
    items.extend(counts.iter().flat_map(attention::keys));
    items.extend(cluster.iter().flat_map(attention::rotations));
    items.extend(audit.as_ref().and_then(attention::audit_log));
    match findings {
        Some(all) => items.extend(all.findings.into_iter().map(attention::finding)),
        None => items.extend(sinks_and_certificates(context, audit.as_ref()).await?),
    }
    items.sort_by_key(|item| item.severity);
    let content = html! {
        h1 { "Overview" }
        #overview data-live {
            section.card {
                h2 { "Needs attention" }
                @if context.permissions.namespaces.is_empty() && !sees_cluster {
                    p.empty { "You are signed in, but have no role yet. Ask an administrator for one." }
                } @else if items.is_empty() {
                    p.empty { "Nothing that you may see needs attention." }
                } @else {
                    (attention_list(&items))
                }
            }
            @if let Some(statistics) = &statistics { (request_charts(statistics)) }
            @if let Some(counts) = &counts { (key_charts(context, counts)) }
        }
    };
    Ok(Page::new("Overview", content).refreshed_every(10).into())
}

async fn open_requests(context: &Context, state: &str) -> Result<Vec<wire::Approval>> {
    let url = Url::new("/v1/approvals").query("state", state);
    Ok(context.api.get::<wire::Approvals>(url).await?.approvals)
}

/// For a user who may not read the cluster's findings, such as the admin of a namespace.
async fn sinks_and_certificates(
    context: &Context,
    audit: Option<&AuditStatus>,
) -> Result<Vec<Item>> {
    let sees_sinks = context.may_in_cluster(Right::ListAuditSinks);
    let listed = context.get_if::<Sinks>(sees_sinks, Url::new("/v1/audit/sinks")).await?;
    let mut items = attention::sinks(audit, &listed.map_or_default(|listed| listed.sinks));
    items.extend(expiring_certificates(context).await?);
    Ok(items)
}

async fn expiring_certificates(context: &Context) -> Result<Vec<Item>> {
    let namespaces =
        context.namespaces_with(Right::ListTokens).into_iter().take(CERTIFICATE_NAMESPACES_MAX);
    let calls: Vec<_> = namespaces.map(|namespace| expiring_in(context, namespace)).collect();
    let found: Vec<_> = stream::iter(calls).buffered(8).try_collect().await?;
    Ok(found.into_iter().flatten().collect())
}

async fn expiring_in(context: &Context, namespace: &str) -> Result<Option<Item>> {
    let url = Url::api(namespace, "client-certificates").query("page_size", PAGE_SIZE_MAX);
    let listed: ClientCertificates = context.api.get(url).await?;
    Ok(attention::certificates(namespace, &listed.client_certificates, context.now))
}

pub(super) fn attention_list(items: &[Item]) -> Markup {
    html! {
        ul.attention {
            @for item in items {
                li {
                    @match item.severity {
                        Severity::Urgent => span.badge.bad { "urgent" },
                        Severity::Warning => span.badge.warn { "warning" },
                    }
                    div {
                        strong {
                            @if let Some(link) = &item.link { a href=(link) { (item.problem) } }
                            @else { (item.problem) }
                        }
                        " " span.muted { (crate::components::with_code(&item.advice)) }
                        @if let Some(fix) = &item.fix { code.fix { (fix) } }
                    }
                }
            }
        }
    }
}

fn request_charts(Statistics { minutes, missing_nodes }: &Statistics) -> Markup {
    let series = |class, name, value: fn(&MinuteStatistics) -> u64| Series {
        class,
        name,
        points: minutes.iter().map(|minute| (minute.start, value(minute))).collect(),
    };
    let operations = number(minutes.iter().map(|minute| minute.operations).sum());
    let denials = number(minutes.iter().map(|minute| minute.denials).sum());
    let latency = [
        series("faint", "99th percentile", |minute| minute.p99_us.unwrap_or(0)),
        series("neutral", "median", |minute| minute.p50_us.unwrap_or(0)),
    ];
    html! {
        @if !missing_nodes.is_empty() {
            p.notice.warn {
                "The charts lack the requests of " (count(missing_nodes.len() as u64, "node"))
                " that did not respond."
            }
        }
        .columns {
            section.card {
                h2 { "Operations" }
                p.figure { (operations) span { " in the last hour" } }
                (charts::last_hour("Operations per minute", &[series("neutral", "operations", |minute| minute.operations)], number))
            }
            section.card {
                h2 { "Denials" }
                p.figure { (denials) span { " in the last hour" } }
                (charts::last_hour("Denials per minute", &[series("bad", "denials", |minute| minute.denials)], number))
            }
            section.card {
                h2 { "Latency" }
                p.figure { (latest_latency(minutes)) }
                (charts::last_hour("Median and 99th percentile of latency", &latency, microseconds))
            }
        }
    }
}

/// The latency of the last minute that had operations. It names that minute, because the chart below
/// it covers an hour.
fn latest_latency(minutes: &[MinuteStatistics]) -> Markup {
    let latest = minutes
        .iter()
        .rev()
        .find_map(|minute| Some((minute.start, minute.p50_us?, minute.p99_us?)));
    html! {
        @if let Some((start, median, p99)) = latest {
            (microseconds(median))
            span {
                " median, " (microseconds(p99)) " p99 (pale) in the minute from "
                (&timestamp(start)[11..16]) " UTC"
            }
        } @else {
            "–" span { " no operations yet" }
        }
    }
}

fn key_charts(context: &Context, counts: &InventoryCounts) -> Markup {
    html! {
        @if counts.total == 0 {
            section.card { h2 { "Keys" } (super::keys::no_keys(context)) }
        } @else {
            .columns {
                section.card {
                    h2 { (count(counts.total, "key")) " by state" }
                    (charts::distribution(&counts.states, |state| Url::new("/ui/keys").query("state", state)))
                }
                section.card {
                    h2 { "By algorithm" }
                    (charts::distribution(&counts.algorithms, |algorithm| Url::new("/ui/keys").query("algorithm", algorithm)))
                }
            }
        }
    }
}

#[test]
fn the_latency_names_its_minute() {
    let minute = |start: &str, p99_us: Option<u64>| -> MinuteStatistics {
        let fields = serde_json::json!({
            "start": start, "operations": 1, "denials": 0, "p50_us": p99_us, "p99_us": p99_us,
        });
        serde_json::from_value(fields).unwrap()
    };
    let minutes =
        [minute("2026-07-01T12:03:00.000Z", Some(5)), minute("2026-07-01T12:04:00.000Z", None)];
    let text = latest_latency(&minutes).into_string();
    assert!(text.contains("in the minute from 12:03 UTC"), "{text}");
}
