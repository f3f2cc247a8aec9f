//! `credential suspended` and `credential resume`, which readmit applications after a restore.

use std::collections::BTreeSet;

use clap::Args;
use wire::{ResumeCredentials, SuspendedCredential, SuspendedCredentials};

use crate::display::output::{
    abbreviated_list, confirm_on_a_terminal, count, facts, list, notice, or_dash, rows,
};
use crate::display::page::Table;
use crate::{CliError, GlobalOptions};

const WARNING: &str = "warning: revocations made after the backup are missing, except those in \
    a tombstone list that was given to `restore`. Revoke such credentials again instead of \
    resuming them";

#[derive(Args, Debug)]
pub struct Resume {
    /// The ids or names that `credential suspended` shows
    #[arg(value_name = "CREDENTIAL", conflicts_with = "all")]
    credentials: Vec<String>,
    /// Resume all credentials that lack the roles admin and operator; with --namespace, only those of
    /// that namespace
    #[arg(long)]
    all: bool,
    /// On a terminal, do not ask before resuming a whole namespace or all credentials
    #[arg(long)]
    yes: bool,
}

pub(crate) async fn show(global: &GlobalOptions) -> Result<(), CliError> {
    let client = global.client()?;
    let credentials = in_namespace(&client.suspended_credentials().await?, namespace(global));
    let all = SuspendedCredentials { credentials, next_page_token: None };
    global.show(&all, |all| table(&all.credentials))?;
    if !all.credentials.is_empty() {
        notice(WARNING);
    }
    Ok(())
}

impl Resume {
    pub(crate) async fn run(self, global: &GlobalOptions) -> Result<(), CliError> {
        let namespace = namespace(global);
        if self.credentials.is_empty() && !self.all && namespace.is_none() {
            return Err(CliError::local("name the credentials, or use --namespace NAME or --all"));
        }
        let client = global.client()?;
        let suspended = client.suspended_credentials().await?;
        let mut selected = in_namespace(&suspended, namespace);
        let mut body = ResumeCredentials::default();
        if self.credentials.is_empty() {
            body.namespace = namespace.map(str::to_owned);
            body.all = namespace.is_none();
            if !selected.is_empty() {
                notice(WARNING);
                let number = count(selected.len() as u64, "credential");
                let place = namespace.unwrap_or("all namespaces");
                confirm_on_a_terminal(&format!("Resume up to {number} in {place}?"), self.yes)?;
            }
        } else {
            let found = self.credentials.iter().map(|text| find(&selected, text).cloned());
            selected = found.collect::<Result<_, _>>()?;
            body.ids = selected.iter().map(|credential| credential.id.clone()).collect();
        }
        let result = client.resume_credentials(&body).await?;
        let remaining = (suspended.len() as u64).saturating_sub(result.resumed);
        global.show(&result, |result| {
            facts([
                ("resumed", result.resumed.to_string()),
                ("still suspended", remaining.to_string()),
            ])
        })?;
        if self.credentials.is_empty() {
            let left_out = in_namespace(&client.suspended_credentials().await?, namespace);
            let ids: BTreeSet<_> = left_out.iter().map(|credential| &credential.id).collect();
            selected.retain(|credential| !ids.contains(&credential.id));
            report_left_out(&left_out);
        }
        if let Some(missing) = abbreviated_list(&missing_dependencies(&selected)) {
            notice(format!("warning: some of these work only after you also resume {missing}"));
        }
        Ok(())
    }
}

fn report_left_out(credentials: &[SuspendedCredential]) {
    if credentials.is_empty() {
        return;
    }
    notice(
        "these stay suspended, because they have the role admin or operator. If one was not revoked \
         after the backup, run `strongroom credential resume ID`:",
    );
    for SuspendedCredential { id, name, access, .. } in credentials {
        notice(format!("  {id}  {name:?}  {}", list(access)));
    }
}

/// Unlike other commands, these cover all namespaces unless one is given.
fn namespace(global: &GlobalOptions) -> Option<&str> {
    global.namespace.as_deref().filter(|name| !name.is_empty())
}

fn in_namespace(all: &[SuspendedCredential], namespace: Option<&str>) -> Vec<SuspendedCredential> {
    let matches = |credential: &&SuspendedCredential| {
        namespace.is_none() || credential.namespace.as_deref() == namespace
    };
    all.iter().filter(matches).cloned().collect()
}

/// Finds a credential by its id, with or without the kind, or by its name. A full id never matches
/// a name, because the creator of a token could choose another credential's id as its name.
fn find<'a>(
    all: &'a [SuspendedCredential],
    text: &str,
) -> Result<&'a SuspendedCredential, CliError> {
    let kinds = ["token", "secret", "certificate", "grant", "acme", "issuer"];
    let is_full_id = text.split_once(':').is_some_and(|(kind, _)| kinds.contains(&kind));
    let matches = |credential: &&SuspendedCredential| {
        if is_full_id || text.is_empty() {
            return credential.id == text;
        }
        credential.name == text || credential.id.split_once(':').is_some_and(|(_, id)| id == text)
    };
    match all.iter().filter(matches).collect::<Vec<_>>()[..] {
        [credential] => Ok(credential),
        [] => Err(CliError::local(format_args!(
            "{text:?} is not a suspended credential. It may have been resumed or revoked: see \
             `strongroom credential suspended`"
        ))),
        ref several => Err(CliError::local(format_args!(
            "{} suspended credentials have the name {text:?}: use an id, such as {}",
            several.len(),
            several[0].id
        ))),
    }
}

fn missing_dependencies(selected: &[SuspendedCredential]) -> Vec<String> {
    let mut missing: BTreeSet<_> =
        selected.iter().flat_map(|credential| &credential.depends_on).collect();
    for credential in selected {
        missing.remove(&credential.id);
    }
    missing.into_iter().cloned().collect()
}

fn table(credentials: &[SuspendedCredential]) -> Table {
    let row = |credential: &SuspendedCredential| {
        [
            credential.id.clone(),
            or_dash(Some(&credential.name).filter(|name| !name.is_empty())),
            or_dash(credential.namespace.as_ref()),
            list(&credential.access),
            or_dash(credential.principal.as_ref().filter(|name| **name != credential.id)),
            or_dash(credential.last_used_at),
            or_dash(credential.expires_at),
            or_dash(credential.created_at),
            list(&credential.depends_on),
        ]
    };
    let header = [
        "ID",
        "NAME",
        "NAMESPACE",
        "ACCESS",
        "PRINCIPAL",
        "LAST USED",
        "EXPIRES",
        "CREATED",
        "NEEDS",
    ];
    rows(header, credentials.iter().map(row))
        .wide(["CREATED", "NEEDS"])
        .droppable(["EXPIRES", "LAST USED"])
        .when_empty("no credential is suspended")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_must_be_unique_and_cannot_stand_in_for_an_id() {
        let all = [
            ("token:aa", "job"),
            ("secret:bb", "job"),
            ("token:cc", "token:dd"),
            ("grant:ee", ""),
            ("token:ff", "web"),
        ]
        .map(|(id, name)| SuspendedCredential {
            id: id.into(),
            name: name.into(),
            ..SuspendedCredential::default()
        });
        for (text, expected) in [
            ("token:aa", Some("token:aa")),
            ("bb", Some("secret:bb")),
            ("web", Some("token:ff")),
            ("job", None),
            ("token:dd", None),
            ("", None),
        ] {
            assert_eq!(find(&all, text).ok().map(|found| found.id.as_str()), expected, "{text}");
        }
    }
}
