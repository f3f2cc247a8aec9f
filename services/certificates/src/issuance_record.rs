//! Looks up a certificate in the audit log, which is the only record of it.

use std::ops::Range;
use std::time::{Duration, Instant};

use audit_search::{AuditLogView, AuditQuery};
use model::view;
use model_types::{Action, KeyId, Serial};
use pipeline::Error;

use crate::CertificateService;
use crate::issue::PARENT_PRINCIPAL;
use crate::lifetime_hint::hinted_lifetime;

/// A revocation must not wait long, so no further page of the log is read after this time.
pub(crate) const SEARCH_TIME: Duration = Duration::from_millis(500);
/// A requester's revocation fails without the record, so that search may take longer.
pub(crate) const OWNER_SEARCH_TIME: Duration = Duration::from_secs(5);
/// The time between signing a certificate and recording it, with a wide margin.
const RECORDING_DELAY_MAX: u64 = 600_000;
/// The actions whose records have the serial number of a new certificate.
const ISSUING_ACTIONS: [Action; 4] =
    [Action::IssueCertificate, Action::SignIntermediate, Action::CreateCa, Action::RollOverCa];

/// What the audit log says about a serial number.
#[derive(Debug, PartialEq)]
pub(crate) enum Issuance {
    To(Recipient),
    /// The log has no gap since the issuing key was created, and lacks the certificate.
    Never,
    Unknown,
}

/// Who got a certificate.
#[derive(Debug, PartialEq)]
pub(crate) struct Recipient {
    /// For a child token, this is its first ancestor.
    pub(crate) principal: String,
    /// `None` for the certificate of a CA.
    pub(crate) profile: Option<String>,
}

/// The part of the log in which a key version's certificates are.
struct SearchRange {
    leaves: Range<u64>,
    created_at: u64,
    /// Whether a restore or recovery may have lost records.
    is_inherited: bool,
}

impl CertificateService {
    /// Never fails, because a damaged log must not prevent a revocation.
    pub(crate) async fn find_issuance(
        &self,
        key: KeyId,
        serial: Serial,
        limit: Duration,
    ) -> Issuance {
        self.try_find_issuance(key, serial, limit).await.unwrap_or_else(|error| {
            tracing::warn!(%error, %serial, "cannot look up a certificate in the audit log");
            Issuance::Unknown
        })
    }

    async fn try_find_issuance(
        &self,
        key: KeyId,
        serial: Serial,
        limit: Duration,
    ) -> Result<Issuance, Error> {
        // A deposed leader lacks the newest certificates.
        self.local.barrier().await?;
        let range = self.local.read(|view| {
            let log = view::audit_log(view)?.zip(view::audit_head(view)?);
            let version = view::version(view, key, serial.version())?;
            let restored_at = view::successions(view)?.iter().map(|succession| succession.at).max();
            Ok::<_, Error>(log.zip(version).map(|((log, head), version)| SearchRange {
                leaves: log.minimum..head.tree.size(),
                created_at: version.created_at.0,
                is_inherited: restored_at.is_some_and(|at| at >= version.created_at),
            }))
        })?;
        let Some((log, range)) = self.audit_log.clone().zip(range) else {
            return Ok(Issuance::Unknown);
        };
        let searched = pipeline::spawn_blocking(move || search(&log, &range, serial, limit)).await;
        searched.map_err(|error| Error::Internal(error.to_string()))?
    }
}

fn search(
    log: &AuditLogView,
    range: &SearchRange,
    serial: Serial,
    limit: Duration,
) -> Result<Issuance, Error> {
    let deadline = Instant::now() + limit;
    // The serial number tells roughly when it was issued, so that part of the log is read first.
    let lifetime = hinted_lifetime(serial).0;
    let earliest = serial.expires_at().0.saturating_sub(lifetime);
    let likely = earliest..=earliest.saturating_add(lifetime / 5 + RECORDING_DELAY_MAX);
    let complete = ISSUING_ACTIONS.map(|action| (action, range.created_at..=u64::MAX));
    for (action, times) in [(Action::IssueCertificate, likely)].into_iter().chain(complete) {
        let mut query = AuditQuery {
            newest_first: true,
            times,
            action: Some(action.as_str().into()),
            serial: Some(serial.to_string()),
            ..AuditQuery::all(range.leaves.clone(), 1)
        };
        while !query.leaves.is_empty() {
            let page = log.search(&query)?;
            if let Some(mut entry) = page.entries.into_iter().next() {
                return Ok(Issuance::To(Recipient {
                    principal: entry.details.remove(PARENT_PRINCIPAL).unwrap_or(entry.principal),
                    profile: entry.details.remove("profile"),
                }));
            }
            query.leaves = page.remaining;
            if !query.leaves.is_empty() && Instant::now() >= deadline {
                return Ok(Issuance::Unknown);
            }
        }
    }
    let oldest = log.search(&AuditQuery::all(range.leaves.clone(), 1))?.entries.pop();
    let reaches_back =
        range.leaves.start == 0 || oldest.is_some_and(|entry| entry.at.0 < range.created_at);
    let is_whole = log.read_files(|files| Ok(files.holes(range.leaves.clone()).is_empty()))?;
    Ok(if reaches_back && is_whole && !range.is_inherited {
        Issuance::Never
    } else {
        Issuance::Unknown
    })
}
