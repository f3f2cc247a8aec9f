//! Replaces the bootstrap token with a token for each duty.

use std::path::Path;

use cli::{CliError, GlobalOptions};
use client::{Client, Place};
use model_types::TokenRole;
use wire::{Caller, Code, CreateBinding, CreateToken, Span};

use crate::commands::setup::connection::Connection;
use crate::commands::setup::folder::{self, Folder, in_file};
use crate::logging::print_stderr;

const TOKEN_TTL: Span = Span::from_hours(90 * 24);

/// A caller can create and renew only tokens with roles that it has. So the administrator has the
/// roles of applications, and the operator has the auditor's.
pub(super) const DUTIES: [(&str, &[TokenRole]); 3] = [
    ("admin", &[TokenRole::Admin, TokenRole::Officer, TokenRole::User]),
    ("auditor", &[TokenRole::Auditor]),
    ("operator", &[TokenRole::Operator, TokenRole::Auditor]),
];

/// Returns the options of a credential that still works afterwards.
pub(super) async fn replace_bootstrap_token(
    connection: &Connection,
    folder: &Folder,
) -> Result<GlobalOptions, CliError> {
    let tokens = connection.client.all_tokens().await?;
    let bootstrap: Vec<_> = tokens
        .iter()
        .filter(|token| token.name == "bootstrap" && token.expires_at.is_none())
        .collect();
    let mut options = connection.options.clone();
    for (name, roles) in DUTIES.into_iter().filter(|_| !bootstrap.is_empty()) {
        let file = folder.token(name);
        let own = GlobalOptions { token_file: Some(file.clone()), ..connection.options.clone() };
        if file.exists() && !is_accepted(&own.client()?).await? {
            folder::move_aside(&file)?;
        }
        if !file.exists() {
            // An interrupted run may have created one, but so may a person who still uses it.
            for earlier in tokens.iter().filter(|token| token.name == name) {
                print_stderr(format_args!(
                    "note: the token {} is also called {name}: revoke it if it is no longer needed",
                    earlier.id
                ));
            }
            create(&connection.client, name, roles, &file).await?;
        }
        test(&own.client()?, roles, &file).await?;
        extend_to_all_namespaces(&connection.client, &own.client()?, roles).await?;
        if roles.contains(&TokenRole::Operator) {
            options = own;
        }
    }
    for token in bootstrap {
        options.client()?.revoke_token(&token.id).await?;
        print_stderr(format_args!("revoked the bootstrap token {}", token.id));
    }
    Ok(options)
}

async fn is_accepted(client: &Client) -> Result<bool, CliError> {
    match client.whoami().await {
        Ok(_) => Ok(true),
        Err(error) if error.code() == Some(Code::Unauthenticated) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

async fn create(
    client: &Client,
    name: &str,
    roles: &[TokenRole],
    file: &Path,
) -> Result<(), CliError> {
    let request = CreateToken {
        name: name.to_owned(),
        ttl: Some(TOKEN_TTL),
        roles: roles.to_vec(),
        ..CreateToken::default()
    };
    let created = client.create_token(&request).await?;
    if let Err(error) = folder::create(file, created.token.as_bytes()) {
        client.revoke_token(&created.id).await?;
        return Err(error);
    }
    print_stderr(format_args!(
        "created the token {}, which expires in {TOKEN_TTL}",
        file.display()
    ));
    Ok(())
}

/// A new token has `officer` and `user` only in the namespace `default`, and could never give them to
/// itself in another.
async fn extend_to_all_namespaces(
    bootstrap: &Client,
    token: &Client,
    roles: &[TokenRole],
) -> Result<(), CliError> {
    let Caller { principal, bindings, .. } = token.whoami().await?;
    for role in roles {
        if !bindings.iter().any(|binding| binding.role == *role && binding.scope == "cluster") {
            let binding = CreateBinding { subject: principal.clone(), role: *role };
            bootstrap.create_binding(&Place::Cluster, &binding).await?;
        }
    }
    Ok(())
}

/// Checks that the token in the file has its roles, and that no policy keeps it from managing tokens.
async fn test(client: &Client, roles: &[TokenRole], file: &Path) -> Result<(), CliError> {
    let unusable = |reason: String| {
        in_file(
            file,
            format_args!(
                "{reason}, so the bootstrap token stays valid. Move the file away to get a new token"
            ),
        )
    };
    let caller = client.whoami().await?;
    if let Some(role) =
        roles.iter().find(|role| !caller.bindings.iter().any(|binding| binding.role == **role))
    {
        return Err(unusable(format!("the token lacks the role {role}")));
    }
    let has_role = |role: &TokenRole| caller.bindings.iter().any(|binding| binding.role == *role);
    if caller.expires_at.is_none() && TokenRole::ALL.iter().all(has_role) {
        return Err(unusable("the token has every role".into()));
    }
    if roles.iter().any(|role| matches!(role, TokenRole::Admin | TokenRole::Operator)) {
        client
            .all_tokens()
            .await
            .map_err(|error| unusable(format!("the token cannot list tokens ({error})")))?;
    }
    Ok(())
}
