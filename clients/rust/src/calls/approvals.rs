//! API calls that manage approval rules, and the requests that wait for approval.

use http::Method;
use wire::{
    Approval, ApprovalRule, ApprovalRules, ApprovalState, Approvals, DecideApproval, OperationBody,
    PutApprovalRule,
};

use super::{Call, Place};
use crate::request::encode;
use crate::{Client, Error, Repeat, Request, Response};

impl Client {
    /// Creates or replaces an approval rule of the cluster or a namespace.
    pub fn put_approval_rule(
        &self,
        scope: &Place,
        id: &str,
        body: &PutApprovalRule,
    ) -> Call<'_, ApprovalRule> {
        self.value(self.put_request(rule_path(scope, id), body))
    }

    /// Lists the approval rules of the cluster or a namespace.
    pub fn approval_rules(&self, scope: &Place) -> Call<'_, ApprovalRules> {
        self.value(Ok(Request::get(scope.path("/approval-rules"))))
    }

    /// Deletes an approval rule. That needs approval itself.
    pub async fn delete_approval_rule(&self, scope: &Place, id: &str) -> Result<(), Error> {
        self.delete(&rule_path(scope, id)).await
    }

    /// Lists the requests that the caller made, may approve or may read, newest first.
    pub fn approvals(&self, state: Option<ApprovalState>) -> Call<'_, Vec<Approval>> {
        let request = state
            .into_iter()
            .fold(Request::get("/v1/approvals"), |it, state| it.query("state", state));
        self.all_pages(request, |page: Approvals| (page.approvals, page.next_page_token))
    }

    /// Returns a request that needs approval.
    pub fn approval(&self, id: &str) -> Call<'_, Approval> {
        self.value(Ok(Request::get(path(id, ""))))
    }

    /// Approves another person's request. Read it first, and pass its hash.
    pub async fn approve_request(
        &self,
        id: &str,
        body: &DecideApproval,
    ) -> Result<Approval, Error> {
        self.change(&path(id, "/approve"), Some(body)).await
    }

    /// Rejects another person's request.
    pub async fn reject_request(&self, id: &str, body: &DecideApproval) -> Result<Approval, Error> {
        self.change(&path(id, "/reject"), Some(body)).await
    }

    /// Withdraws a request.
    pub async fn cancel_approval(&self, id: &str) -> Result<Approval, Error> {
        self.change(&path(id, "/cancel"), None::<&()>).await
    }

    /// Executes the caller's approved request, and returns the response of its operation. `secrets` must
    /// have the request's secret fields. If a retry finds it executed, the error is `already_done`.
    pub async fn execute_approval(
        &self,
        id: &str,
        secrets: &OperationBody,
    ) -> Result<Response, Error> {
        let request = Request::new(Method::POST, path(id, "/execute"), Repeat::Freely);
        let response = self.response(request.json(secrets)?).await?;
        if response.status.is_success() { Ok(response) } else { Err(response.to_error()) }
    }
}

fn rule_path(scope: &Place, id: &str) -> String {
    scope.path(&format!("/approval-rules/{}", encode(id)))
}

fn path(id: &str, action: &str) -> String {
    format!("/v1/approvals/{}{action}", encode(id))
}
