//! Handlers for `/v1/audit`. Every node serves reads from its own copy of the audit log.

use std::ops::Range;
use std::time::Duration;

use axum::body::Body;
use futures_util::{StreamExt, stream};
use gateway::requests::PruneAudit;
use gateway::{AuditQuery, AuditReader, Dispatcher, PruneRequest, SearchPage, Services};
use merkle_log::{Outcome, Tile};
use model_types::{Action, Serial, SubjectName};
use pipeline::{Error, RequestTarget};
use tokio::time::{Instant, sleep};

use crate::handlers::cluster::settings::consent;
use crate::parse::pagination;
use crate::parse::request::{RestRequest, number};
use crate::problem::{ApiError, Problem};
use crate::response::json::HandlerResult;
use crate::response::reply::{Reply, StreamedReply};
use crate::routes::route::Parameter;

pub(crate) const TEXT: &str = "text/plain; charset=utf-8";

const TAIL_DURATION_MAX: Duration = Duration::from_mins(10);
/// A summary of a key's users reads no further page of the log after this time.
const SUMMARY_TIME_MAX: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

const fn text_parameter(name: &'static str, description: &'static str) -> Parameter {
    Parameter { name, values: &[], description }
}

pub(crate) const AFTER: Parameter =
    text_parameter("after_leaf", "Only records with a higher index");
pub(crate) const WAIT: Parameter = Parameter {
    values: &["true", "false"],
    ..text_parameter("wait", "If `true`, waits a few seconds for an up-to-date checkpoint")
};
pub(crate) const COSIGNED: Parameter = Parameter {
    values: &["true", "false"],
    ..text_parameter(
        "cosigned",
        "If `true`, returns the newest majority-signed checkpoint, with witness cosignatures",
    )
};
pub(crate) const STANDALONE: Parameter = Parameter {
    values: &["true", "false"],
    ..text_parameter(
        "standalone",
        "If `true`, the proof has a majority-signed checkpoint, and an `extra` line with the record and \
         the signers' keys, so that `strongroom audit verify` can check it offline",
    )
};
const VERSION: Parameter =
    text_parameter("version", "Only records that involve this version. Needs `key`");
const FROM: Parameter = text_parameter("from", "Only records at or after this time");
const TO: Parameter = text_parameter("to", "Only records at or before this time");
pub(crate) const KEY_USERS: &[Parameter] = &[
    pagination::TOKEN,
    text_parameter("key", "The name or id of the key. Defaults to all keys"),
    VERSION,
    FROM,
    TO,
];
pub(crate) const SIZES: &[Parameter] = &[
    text_parameter("from", "The older tree size. Defaults to 0"),
    text_parameter("to", "The newer tree size. Defaults to the current size"),
];
pub(crate) const SEARCH: &[Parameter] = &[
    pagination::SIZE,
    pagination::TOKEN,
    text_parameter(
        "key",
        "Only records for the key with this name or id, without the other keys of a batch",
    ),
    VERSION,
    text_parameter(
        "principal",
        "A principal, such as `token:<id>`, `user:<issuer>/<subject>` or `cluster`, or the name of \
         current and removed tokens, machines and client certificates",
    ),
    text_parameter("action", "Only records of this action (an OpenAPI operation id)"),
    Parameter {
        values: &Outcome::NAMES,
        ..text_parameter("outcome", "Only records with this outcome")
    },
    text_parameter("operation", "Only the attempts of the request with this operation id"),
    text_parameter("request_id", "Only records with this `X-Request-Id`"),
    text_parameter("name", "Only the issuance of certificates for this host name, address or URI"),
    text_parameter("serial", "Only records of the certificate with this serial number"),
    FROM,
    TO,
    AFTER,
    Parameter {
        values: &["true", "false"],
        ..text_parameter("reads", "`false` leaves out the records whose outcome is `noted`")
    },
    Parameter {
        values: &["newest", "oldest"],
        ..text_parameter("order", "Which records come first. Defaults to `newest`")
    },
];

pub(crate) async fn show(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    Reply::json(&open_reader(&dispatcher, &call, Action::ShowAudit).await?.status().await?)
}

pub(crate) async fn search(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let query = parse_query(&call)?;
    let reader = open_reader(&dispatcher, &call, Action::SearchAudit).await?;
    let SearchPage { entries, remaining } = reader.search(query.clone()).await?;
    let warnings = reader.warnings(&query, entries.is_empty()).await?;
    Reply::json(&wire::AuditEntries { entries, next_page_token: page_token(&remaining), warnings })
}

pub(crate) async fn key_users(
    dispatcher: Dispatcher<Services>,
    call: RestRequest,
) -> HandlerResult {
    let query = parse_query(&call)?;
    let reader = open_reader(&dispatcher, &call, Action::SearchAudit).await?;
    let found = reader.key_users(query.clone(), SUMMARY_TIME_MAX).await?;
    Reply::json(&wire::KeyUsers {
        warnings: reader.warnings(&query, found.users.is_empty()).await?,
        users: found.users,
        since: found.since,
        next_page_token: page_token(&found.remaining),
    })
}

fn page_token(remaining: &Range<u64>) -> Option<String> {
    pagination::token(
        (!remaining.is_empty()).then(|| format!("{}-{}", remaining.start, remaining.end)),
    )
}

fn parse_query(call: &RestRequest) -> Result<AuditQuery, ApiError> {
    let page = pagination::page(call)?;
    let leaves = match &page.after {
        None => first_after(call)?.unwrap_or(0)..u64::MAX,
        Some(rest) => (rest
            .split_once('-')
            .and_then(|(start, end)| Some(number(start)?..number(end)?)))
        .ok_or_else(|| {
            ApiError::malformed("`page_token` must be a `next_page_token` returned by this list")
        })?,
    };
    let text = |name| call.parameter(name).map(|text| text.trim().to_owned());
    let lowercase = |name| text(name).map(|text| text.to_lowercase());
    let version = text(VERSION.name).map(|text| {
        let version = number(text.strip_prefix('v').unwrap_or(&text));
        let version = version.filter(|version| *version > 0 && call.parameter("key").is_some());
        version.ok_or_else(|| {
            ApiError::malformed("`version` must be a positive number, and needs `key`")
        })
    });
    let time = |name, absent| match call.parameter(name).map(str::parse::<wire::Time>) {
        None => Ok(absent),
        Some(time) => time
            .map(|time| time.0)
            .map_err(|reason| ApiError::malformed(format!("`{name}`: {reason}"))),
    };
    Ok(AuditQuery {
        leaves,
        newest_first: call.parameter("order") != Some("oldest"),
        limit: page.size,
        times: time("from", 0)?..=time("to", u64::MAX)?,
        keys: Vec::from_iter(text("key").map(|key| key.trim_start_matches("id:").into())),
        version: version.transpose()?,
        key_names: Vec::new(),
        namespace: None,
        principal: text("principal"),
        credentials: model::NamedCredentials::new(),
        action: lowercase("action"),
        outcome: text("outcome"),
        operation: lowercase("operation"),
        request_id: text("request_id"),
        // An invalid name or serial number gets a warning.
        certificate_name: text("name")
            .map(|name| SubjectName::parse(&name).map_or(name, |name| name.to_string())),
        serial: text("serial")
            .map(|serial| Serial::parse(&serial).map_or(serial, |serial| serial.to_string())),
        skips_reads: call.parameter("reads") == Some("false"),
    })
}

pub(crate) async fn activity(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let query: wire::ActivityQuery = call.json()?;
    if query.next_leaf.into_iter().chain(query.node).any(|it| i64::try_from(it).is_err()) {
        return Err(ApiError::invalid(format!(
            "`next_leaf` and `node` must be at most {}",
            i64::MAX
        )));
    }
    Reply::json(
        &open_reader(&dispatcher, &call, Action::ShowActivity).await?.activity(query).await?,
    )
}

pub(crate) async fn entry(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let leaf = parse_index("leaf", call.segment("leaf"))?;
    let reader = open_reader(&dispatcher, &call, Action::ShowAuditEntry).await?;
    Reply::json(&reader.entry(leaf).await?)
}

pub(crate) async fn proof(
    dispatcher: Dispatcher<Services>,
    call: RestRequest,
) -> Result<StreamedReply, ApiError> {
    let leaf = parse_index("leaf", call.segment("leaf"))?;
    let reader = open_reader(&dispatcher, &call, Action::ProveAuditEntry).await?;
    let is_standalone = is_set(&call, STANDALONE);
    let proof = reader.inclusion(leaf, is_standalone, is_set(&call, WAIT)).await?;
    let proof = proof.ok_or_else(|| Problem::not_yet("no checkpoint has this leaf yet"))?;
    if !is_standalone {
        return Ok(body(TEXT, proof.to_text()));
    }
    let record = reader.entry(leaf).await?.bytes;
    Ok(body(
        TEXT,
        wire::StandaloneProof::to_text(proof, record, reader.log_key()?, reader.signers()?),
    ))
}

pub(crate) async fn checkpoint(
    dispatcher: Dispatcher<Services>,
    call: RestRequest,
) -> Result<StreamedReply, ApiError> {
    let reader = open_reader(&dispatcher, &call, Action::ShowCheckpoint).await?;
    let min_size = if is_set(&call, WAIT) { reader.size()? } else { 0 };
    let result = reader.checkpoint(min_size, is_set(&call, COSIGNED), true).await?;
    Ok(body(TEXT, result.ok_or_else(|| Problem::not_yet("no such checkpoint is signed yet"))?.1))
}

pub(crate) async fn tile(
    dispatcher: Dispatcher<Services>,
    call: RestRequest,
) -> Result<StreamedReply, ApiError> {
    let tile = Tile::parse(call.segment("tile"));
    let reader = open_reader(&dispatcher, &call, Action::ShowTile).await?;
    Ok(body(
        wire::OCTETS,
        reader.tile(tile.ok_or_else(|| Error::NotFound("the tile".into()))?).await?,
    ))
}

pub(crate) async fn consistency(
    dispatcher: Dispatcher<Services>,
    call: RestRequest,
) -> HandlerResult {
    let from = optional(&call, "from")?;
    let to = optional(&call, "to")?;
    let reader = open_reader(&dispatcher, &call, Action::ProveConsistency).await?;
    Reply::json(&reader.consistency(from.unwrap_or(0), to.unwrap_or(reader.size()?)).await?)
}

pub(crate) async fn signers(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    Reply::json(&open_reader(&dispatcher, &call, Action::ShowAuditSigners).await?.signers()?)
}

pub(crate) async fn tag(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let wire::AuditText { text } = call.json()?;
    Reply::json(&wire::AuditTags {
        tags: open_reader(&dispatcher, &call, Action::TagText).await?.tags(&text)?,
    })
}

pub(crate) async fn prune(dispatcher: Dispatcher<Services>, call: RestRequest) -> HandlerResult {
    let wire::PruneAudit { before, archived_sha256, statement, signatures } = call.json()?;
    let archived = archived_sha256.map(hex::FromHex::from_hex).transpose();
    let archived = archived
        .map_err(|_| ApiError::invalid("`archived_sha256` must be 64 hexadecimal digits"))?;
    let prune = PruneRequest { before, archived, consent: consent(statement, signatures)? };
    Reply::from_change(
        dispatcher.dispatch(&call.request, &PruneAudit { prune }).await?,
        |minimum| Reply::json(&wire::AuditPruned { minimum }),
    )
}

pub(crate) async fn tail(
    dispatcher: Dispatcher<Services>,
    call: RestRequest,
) -> Result<StreamedReply, ApiError> {
    let first = first_after(&call)?;
    let reader = open_reader(&dispatcher, &call, Action::TailAudit).await?;
    let mut next = first.unwrap_or(reader.size()?);
    let until = Instant::now() + TAIL_DURATION_MAX;
    // Read the first page of audit records before streaming starts, while a failure can still be
    // reported as an HTTP status. A later failure just ends the stream, and the client gets the
    // error when it reconnects.
    let first_page =
        Some(read_json_lines(&reader, &mut next).await?).filter(|lines| !lines.is_empty());
    let rest = stream::unfold(
        (dispatcher, reader, next),
        move |(dispatcher, reader, mut next)| async move {
            while Instant::now() < until
                && dispatcher.health().phase != gateway::Phase::Draining
                && reader.is_still_authorized()
            {
                if next < reader.size().ok()? {
                    return Some((
                        read_json_lines(&reader, &mut next).await.ok()?,
                        (dispatcher, reader, next),
                    ));
                }
                sleep(POLL_INTERVAL).await;
            }
            None
        },
    );
    let all = stream::iter(first_page).chain(rest).map(Ok::<_, Error>);
    Ok(body(wire::JSON_LINES, Body::from_stream(all)))
}

/// Opens the audit log for the caller. If the path has no namespace, searches cover the whole log
/// for callers with cluster-wide permission, and the `default` namespace for other callers.
#[expect(clippy::wildcard_enum_match_arm, reason = "all other actions read the whole audit log")]
async fn open_reader(
    dispatcher: &Dispatcher<Services>,
    call: &RestRequest,
    action: Action,
) -> Result<AuditReader, ApiError> {
    let scope = match action {
        _ if call.has_namespace() => RequestTarget::Namespace,
        Action::SearchAudit | Action::ShowAuditEntry | Action::TailAudit | Action::ShowActivity => {
            RequestTarget::Widest
        }
        _ => RequestTarget::Cluster,
    };
    Ok(dispatcher.audit(&call.request, action, scope).await?)
}

async fn read_json_lines(reader: &AuditReader, next: &mut u64) -> Result<Vec<u8>, Error> {
    let result =
        reader.search(AuditQuery::all(*next..u64::MAX, wire::PAGE_SIZE_MAX as usize)).await?;
    *next = result.remaining.start;
    let mut lines = Vec::new();
    for entry in &result.entries {
        serde_json::to_writer(&mut lines, entry)
            .map_err(|error| Error::Internal(error.to_string()))?;
        lines.push(b'\n');
    }
    Ok(lines)
}

fn body(media_type: &'static str, body: impl Into<Body>) -> StreamedReply {
    StreamedReply { index: None, flag: None, media_type, bytes: None, body: body.into() }
}

fn is_set(call: &RestRequest, flag: Parameter) -> bool {
    call.parameter(flag.name) == Some("true")
}

fn first_after(call: &RestRequest) -> Result<Option<u64>, ApiError> {
    Ok(optional(call, AFTER.name)?.map(|leaf| leaf.saturating_add(1)))
}

fn optional(call: &RestRequest, name: &str) -> Result<Option<u64>, ApiError> {
    call.parameter(name).map(|text| parse_index(name, text)).transpose()
}

fn parse_index(name: &str, text: &str) -> Result<u64, ApiError> {
    number(text)
        .map(i64::unsigned_abs)
        .ok_or_else(|| ApiError::malformed(format!("`{name}` must be a number from 0 to 2^63 - 1")))
}
