//! Finds who created removed sessions, join tokens, and the credentials of machines from before state
//! format 8.

use std::collections::BTreeMap;
use std::ops::{ControlFlow, RangeInclusive};
use std::time::Duration;

use audit_search::AuditQuery;
use model::Principal;
use model_types::{Action, Scope, Span, Time, TokenId};
use tokio::time::Instant;
use values::AuditEntry;

use crate::service::AuditService;

/// Each action that creates a credential, the detail with its id, and the kind of that id.
const CREATIONS: [(Action, &str, &str); 4] = [
    (Action::CreateJoinToken, "join_token", "join_token"),
    (Action::CreateMachineSecret, "secret_id", "secret"),
    (Action::CreateAccessKey, "access_key", "access_key"),
    (Action::RegisterCertificate, "certificate", "certificate"),
];
/// The time for each action. A revocation must not wait for a long log.
const SEARCH_TIME_MAX: Duration = Duration::from_secs(1);
/// An audit record's time can be ahead of the replicated clock, which dates the credential.
const CLOCK_MARGIN: Span = Span::from_hours(1);
/// After a change of leader, a login's audit record can have a later time than the credentials that its
/// session created. This margin allows for that.
const LOGIN_MARGIN: Span = Span(60_000);
const PAGE_SIZE: usize = 1_000;

impl AuditService {
    /// Returns the creators of the credentials from `period`, by `<kind>:<id>`. It leaves out those
    /// whose records are pruned, unreadable or not found in time. This checks no permission.
    pub async fn credential_creators(
        &self,
        period: RangeInclusive<Time>,
    ) -> BTreeMap<String, Principal> {
        let mut creators = BTreeMap::new();
        for (action, detail, kind) in CREATIONS {
            let times = period.start().0..=period.end().plus(CLOCK_MARGIN).0;
            self.visit_changes(action, times, |entry| {
                let id = entry.details.get(detail).map(|id| format!("{kind}:{id}"));
                creators.extend(id.zip(Principal::parse(&entry.principal)));
                ControlFlow::Continue(())
            })
            .await;
        }
        creators
    }

    /// Returns who logged in to get a session, and the earliest time at which it could act. It returns
    /// `None` if the record is pruned, unreadable or not found in time. This checks no permission.
    pub async fn login_of(&self, session: TokenId) -> Option<(Principal, Time)> {
        let id = session.to_string();
        let mut login = None;
        self.visit_changes(Action::Login, 0..=u64::MAX, |entry| {
            if entry.details.get("token") != Some(&id) {
                return ControlFlow::Continue(());
            }
            let since = Time(entry.at.0.saturating_sub(LOGIN_MARGIN.0));
            login = Principal::parse(&entry.principal).map(|principal| (principal, since));
            ControlFlow::Break(())
        })
        .await;
        login
    }

    /// Visits the successful records of `action`, newest first, for at most [`SEARCH_TIME_MAX`].
    async fn visit_changes(
        &self,
        action: Action,
        times: RangeInclusive<u64>,
        mut visit: impl FnMut(&AuditEntry) -> ControlFlow<()>,
    ) {
        let deadline = Instant::now() + SEARCH_TIME_MAX;
        let mut leaves = 0..u64::MAX;
        while !leaves.is_empty() && Instant::now() < deadline {
            let query = AuditQuery {
                newest_first: true,
                times: times.clone(),
                action: Some(action.to_string()),
                outcome: Some("done".to_owned()),
                ..AuditQuery::all(leaves, PAGE_SIZE)
            };
            let Ok(page) = self.search(query, &Scope::Cluster).await else { break };
            if page.entries.iter().try_for_each(&mut visit).is_break() {
                break;
            }
            leaves = page.remaining;
        }
    }
}
