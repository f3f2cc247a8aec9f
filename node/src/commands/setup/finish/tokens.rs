//! Provides a token that works for each duty, and revokes the bootstrap token.

use std::path::Path;

use cli::{CliError, GlobalOptions};
use client::{Client, Place};
use model_types::TokenRole;
use wire::{Caller, Code, CreateBinding, CreateToken, CredentialStatus, Span, Token};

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
pub(super) async fn provide(
    connection: &Connection,
    folder: &Folder,
) -> Result<GlobalOptions, CliError> {
    let tokens = connection.client.all_tokens().await?;
    let bootstrap: Vec<_> = tokens
        .iter()
        .filter(|token| token.name == "bootstrap" && token.expires_at.is_none())
        .collect();
    let mut options = connection.options.clone();
    for (name, roles) in DUTIES {
        let file = folder.token(name);
        let own = GlobalOptions { token_file: Some(file.clone()), ..connection.options.clone() };
        let same_name: Vec<_> =
            tokens.iter().filter(|token| token.name == name && works(token)).collect();
        let is_handed_out = !file.exists()
            && bootstrap.is_empty()
            && same_name.iter().any(|token| has_cluster_roles(token, roles));
        if is_handed_out {
            continue;
        }
        if !file.exists() || !is_accepted(&own.client()?).await? {
            create(&connection.client, name, roles, &file).await?;
            // An earlier token of this name is not revoked, because a person may still use it.
            for earlier in same_name {
                print_stderr(format_args!(
                    "note: the token {} is also called {name}: revoke it if it is no longer needed",
                    earlier.id
                ));
            }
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

fn works(token: &Token) -> bool {
    matches!(token.status, Some(CredentialStatus::Valid | CredentialStatus::Expiring))
}

fn has_cluster_roles(token: &Token, roles: &[TokenRole]) -> bool {
    roles.iter().all(|role| {
        token.bindings.iter().any(|binding| binding.role == *role && binding.scope == "cluster")
    })
}

async fn is_accepted(client: &Client) -> Result<bool, CliError> {
    match client.whoami().await {
        Ok(_) => Ok(true),
        Err(error) if error.code() == Some(Code::Unauthenticated) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

/// Writes a new token to `file`. An earlier file stays in place if the cluster refuses.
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
    let created = client.create_token(&request).await.map_err(|error| {
        if error.code() != Some(Code::Forbidden) {
            return CliError::from(error);
        }
        let tip = format!(
            "{} holds no token that works, and your credential cannot create one. Put a current \
             token there, or pass one from `strongroom recover-access` to --token-file",
            file.display()
        );
        CliError::WithTip { error, tip }
    })?;
    let moved = if file.exists() { folder::move_aside(file) } else { Ok(()) };
    if let Err(error) = moved.and_then(|()| folder::create(file, created.token.as_bytes())) {
        client.revoke_token(&created.id).await?;
        return Err(error);
    }
    print_stderr(format_args!("created the token {}", file.display()));
    Ok(())
}

/// A new token has `officer` and `user` only in the namespace `default`, and could never give them to
/// itself in another.
async fn extend_to_all_namespaces(
    client: &Client,
    token: &Client,
    roles: &[TokenRole],
) -> Result<(), CliError> {
    let Caller { principal, bindings, .. } = token.whoami().await?;
    for role in roles {
        if !bindings.iter().any(|binding| binding.role == *role && binding.scope == "cluster") {
            let binding = CreateBinding { subject: principal.clone(), role: *role };
            client.create_binding(&Place::Cluster, &binding).await?;
            print_stderr(format_args!("gave {principal} the role {role} in every namespace"));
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
                "{reason}, so the setup stops here. Move the file away, and repeat this command"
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
    if let Some(end) = caller.expires_at {
        print_stderr(format_args!("{} works until {end}", file.display()));
    }
    Ok(())
}
