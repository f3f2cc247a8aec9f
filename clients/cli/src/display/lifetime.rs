//! Tells the user how long a new credential lasts, in every output format.

use std::fmt;

use client::Client;
use model_types::Action;
use model_types::limits::MACHINE_SECRET_TTL_DEFAULT;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use wire::{Approval, CreateToken, Span, Time};

use super::output::{facts, notice};
use crate::{CliError, Format, GlobalOptions};

/// When a new credential expires.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Lifetime {
    Unlimited,
    For(Span),
    Until(Time),
    /// A child token that lasts as long as its parent, which expires at this time if at all.
    WithParent(Option<Time>),
}

impl Lifetime {
    pub(crate) fn of(ttl: Option<Span>) -> Self {
        ttl.map_or(Self::Unlimited, Self::For)
    }

    pub(crate) fn of_machine_secret(ttl: Option<Span>) -> Self {
        Self::For(ttl.unwrap_or(Span(MACHINE_SECRET_TTL_DEFAULT.0)))
    }

    /// Returns the lifetime of a token that `client` has just created with this request.
    pub(crate) async fn of_token(client: &Client, request: &CreateToken) -> Self {
        if request.parent.is_none() {
            return Self::of(request.ttl);
        }
        // The token is shown only once, so a failed lookup must not fail the command.
        match client.whoami().await {
            Ok(parent) => Self::of_child(request.ttl, parent.expires_at),
            Err(_) => Self::WithParent(None),
        }
    }

    fn of_child(ttl: Option<Span>, parent_end: Option<Time>) -> Self {
        let ends_first = |ttl: &Span| parent_end.is_none_or(|end| end_after(*ttl) < end);
        ttl.filter(ends_first).map_or(Self::WithParent(parent_end), Self::For)
    }

    /// Returns the lifetime of the credential in the `response` to an approved request, if it has one.
    pub(crate) async fn of_approved(
        client: &Client,
        approval: &Approval,
        response: &[u8],
    ) -> Option<Self> {
        let body = approval.request.body.clone().unwrap_or_default();
        if approval.operation == Action::CreateToken.audit_name() {
            return Some(Self::of_token(client, &serde_json::from_value(body).ok()?).await);
        }
        Self::of_request(
            approval.operation.parse().ok()?,
            &body,
            &serde_json::from_slice(response).ok()?,
        )
    }

    fn of_request(action: Action, request: &Value, response: &Value) -> Option<Self> {
        let ttl = Span::deserialize(&request["ttl"]).ok();
        let until = |field: &str| Time::deserialize(&response[field]).ok().map(Self::Until);
        [
            (Action::CreateMachineSecret, Self::of_machine_secret(ttl)),
            (Action::CreateJoinToken, Self::of(ttl)),
            (Action::CreateAcmeBinding, Self::Unlimited),
            (Action::CreateAccessKey, until("expires_at").unwrap_or(Self::Unlimited)),
            // The cluster ignores the dates of a certificate that it has not issued.
            (
                Action::RegisterCertificate,
                until("not_after")
                    .filter(|_| request["certificate"].is_null())
                    .unwrap_or(Self::of(ttl)),
            ),
        ]
        .into_iter()
        .find_map(|(creating, lifetime)| (creating == action).then_some(lifetime))
    }
}

fn end_after(ttl: Span) -> Time {
    Time(Time::now().0.saturating_add(ttl.as_millis())).min(Time::MAX)
}

impl fmt::Display for Lifetime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unlimited => f.write_str("never expires"),
            Self::For(ttl) => write!(f, "expires in {ttl}, at {}", end_after(*ttl)),
            Self::Until(end) => write!(f, "expires at {end}"),
            Self::WithParent(None) => f.write_str("expires with its parent"),
            Self::WithParent(Some(end)) => write!(f, "expires with its parent, at {end}"),
        }
    }
}

impl GlobalOptions {
    /// Prints a new credential. A table has its `fields` and its lifetime. Scripts read the other
    /// formats, so there the lifetime goes to stderr, in a sentence about this `kind` of credential.
    pub(crate) fn show_credential<'a>(
        &self,
        kind: &str,
        lifetime: Lifetime,
        response: &impl Serialize,
        fields: impl IntoIterator<Item = (&'a str, String)>,
    ) -> Result<(), CliError> {
        let row = self.prints_table().then(|| ("lifetime", lifetime.to_string()));
        self.show(response, |_| facts(fields.into_iter().chain(row)))?;
        self.note_lifetime(kind, lifetime);
        Ok(())
    }

    /// Prints a new credential's lifetime to stderr, unless the output is a table, which has it.
    pub(crate) fn note_lifetime(&self, kind: &str, lifetime: Lifetime) {
        if !self.prints_table() {
            notice(format!("the {kind} {lifetime}"));
        }
    }

    fn prints_table(&self) -> bool {
        matches!(self.format, Format::Table | Format::Wide)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_child_token_does_not_outlast_its_parent() {
        let [hour, month] = ["1h", "30d"].map(|text| text.parse::<Span>().unwrap());
        let end = end_after("1d".parse().unwrap());
        for ttl in [None, Some(month)] {
            let text = Lifetime::of_child(ttl, Some(end)).to_string();
            assert_eq!(text, format!("expires with its parent, at {end}"));
        }
        for parent_end in [None, Some(end)] {
            assert!(
                Lifetime::of_child(Some(hour), parent_end).to_string().starts_with("expires in 1h")
            );
        }
    }

    #[test]
    fn an_approved_request_gives_its_credentials_lifetime() {
        let end = "2030-01-02T03:04:05.000Z";
        let response = json!({"expires_at": end, "not_after": end});
        for (action, request, expected) in [
            (Action::CreateMachineSecret, Value::Null, "expires in 24h"),
            (Action::CreateJoinToken, json!({"ttl": "2h"}), "expires in 2h"),
            (Action::CreateAccessKey, json!({}), end),
            (Action::RegisterCertificate, json!({}), end),
            (Action::RegisterCertificate, json!({"certificate": "PEM"}), "never"),
        ] {
            let text = Lifetime::of_request(action, &request, &response).unwrap().to_string();
            assert!(text.contains(expected), "{action}: {text}");
        }
        assert!(Lifetime::of_request(Action::ExportKey, &Value::Null, &response).is_none());
    }
}
