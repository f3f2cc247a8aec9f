//! `init --dual-control`: replaces the bootstrap token with two administrators who approve each other.

use client::{Client, Place};
use crypto::sign::OperatorKey;
use model_types::Name;
use serde::Serialize;
use wire::PutApprovalRule;

use super::recover_access::{SignedToken, request_token};
use super::shared::text;
use crate::admin::AdminClient;

#[derive(Serialize)]
pub(super) struct Administrator {
    name: String,
    id: String,
    token: String,
}

/// Creates the rule, and a token for each administrator. `client` has the bootstrap token.
pub(super) async fn enable(
    admin: &AdminClient,
    client: &Client,
    operators: &[OperatorKey],
    names: &[Name],
) -> Result<Vec<Administrator>, String> {
    let mut administrators = Vec::new();
    for name in names {
        let created = request_token(
            admin,
            operators,
            None,
            &SignedToken::Administrator(name.clone()),
            Some("init --dual-control".into()),
        )
        .await?;
        administrators.push(Administrator {
            name: name.to_string(),
            id: created.id,
            token: created.token,
        });
    }
    let operations = cli::DUAL_CONTROL.map(str::to_owned).into();
    let rule = PutApprovalRule { operations, approvals: 1, ..PutApprovalRule::default() };
    client.put_approval_rule(&Place::Cluster, "dual-control", &rule).await.map_err(text)?;
    Ok(administrators)
}
