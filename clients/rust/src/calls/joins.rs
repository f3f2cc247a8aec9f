//! Join tokens, and the approval of nodes that ask to join.

use wire::{
    Approve, CreateJoinToken, GrantJoins, Join, JoinToken, JoinTokenStatus, JoinTokens, Joins,
};

use crate::request::encode;
use crate::{Client, Error};

impl Client {
    /// Creates a token with which new nodes can request to join the cluster.
    pub async fn create_join_token(&self, body: &CreateJoinToken) -> Result<JoinToken, Error> {
        self.change("/v1/cluster/join-tokens", Some(body)).await
    }

    /// Lists the join tokens, without their secrets.
    pub async fn join_tokens(&self) -> Result<Vec<JoinTokenStatus>, Error> {
        let JoinTokens { join_tokens } = self.read("/v1/cluster/join-tokens").await?;
        Ok(join_tokens)
    }

    /// Attaches the operators' signed advance approval to a join token, so that nodes with that
    /// token can join without being approved one by one.
    pub async fn grant_joins(&self, token: &str, body: &GrantJoins) -> Result<(), Error> {
        self.change_without_result(
            &format!("/v1/cluster/join-tokens/{}/grant", encode(token)),
            Some(body),
        )
        .await
    }

    /// Revokes a join token.
    pub async fn revoke_join_token(&self, id: &str) -> Result<(), Error> {
        self.delete(&format!("/v1/cluster/join-tokens/{}", encode(id))).await
    }

    /// Lists the join requests that are waiting for approval.
    pub async fn joins(&self) -> Result<Vec<Join>, Error> {
        let Joins { joins } = self.read("/v1/cluster/joins").await?;
        Ok(joins)
    }

    /// Approves a join request with operator signatures.
    pub async fn approve(&self, join: &str, body: &Approve) -> Result<(), Error> {
        self.change_without_result(
            &format!("/v1/cluster/joins/{}/approve", encode(join)),
            Some(body),
        )
        .await
    }
}
