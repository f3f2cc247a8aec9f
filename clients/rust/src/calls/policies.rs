//! API calls that manage access policies and explain their decisions.

use http::Method;
use serde::de::IgnoredAny;
use wire::{
    Code, Explain, Explanation, Permitted, Policies, Policy, PolicySchema, PolicyTest, PutPolicy,
    TestPolicy, WhoCan,
};

use super::{Call, Place};
use crate::request::encode;
use crate::{Client, Error, Repeat, Request};

impl Client {
    /// Creates or replaces an access policy. If its Cedar text is invalid, the `invalid_policy`
    /// error lists the position of each mistake in its `errors` field.
    pub fn put_policy(&self, scope: &Place, id: &str, body: &PutPolicy) -> Call<'_, Policy> {
        self.value(self.put_request(self.policy_path(scope, id), body))
    }

    /// Returns a policy, including its Cedar text.
    pub fn policy(&self, scope: &Place, id: &str) -> Call<'_, Policy> {
        self.value(Ok(Request::get(self.policy_path(scope, id))))
    }

    /// Lists the access policies attached to the cluster, a namespace or a key.
    pub fn policies(&self, scope: &Place) -> Call<'_, Vec<Policy>> {
        let request = Request::get(scope.path("/policies"));
        self.all_pages(request, |page: Policies| (page.policies, page.next_page_token))
    }

    /// Deletes a policy.
    pub async fn delete_policy(&self, scope: &Place, id: &str) -> Result<(), Error> {
        self.delete(&self.policy_path(scope, id)).await
    }

    /// Returns whether the caller may replace the access policy `id` with `body`, or delete it. It
    /// sends those requests as dry runs. Unlike [`Client::explain`], a dry run needs no extra
    /// permission and is authorized exactly like a real call.
    pub async fn may_change_policy(
        &self,
        scope: &Place,
        id: &str,
        body: &PutPolicy,
    ) -> Result<bool, Error> {
        let dry = |method| {
            Request::new(method, self.policy_path(scope, id), Repeat::Freely).query("dry_run", true)
        };
        for request in [dry(Method::PUT).json(body)?, dry(Method::DELETE)] {
            match self.value::<IgnoredAny>(Ok(request)).await {
                Err(error) if error.code() == Some(Code::Forbidden) => {}
                response => return response.map(|_| true),
            }
        }
        Ok(false)
    }

    /// Returns the Cedar schema and the built-in roles.
    pub fn policy_schema(&self) -> Call<'_, PolicySchema> {
        self.value(Ok(Request::get("/v1/policies/schema")))
    }

    /// Replays calls from the audit log against a proposed change to the access policies, to show
    /// which decisions would differ.
    pub fn test_policies(&self, scope: &Place, body: &TestPolicy) -> Call<'_, PolicyTest> {
        self.value(match scope {
            Place::Cluster | Place::Namespace => {
                Request::usage(self.policy_path(scope, "test")).json(body)
            }
            Place::Key(_) => Err(Error::Local(
                "only policies of the cluster and of a namespace can be tested".to_owned(),
            )),
        })
    }

    /// Explains whether a call would be permitted, and by which roles or policies.
    pub fn explain(&self, body: &Explain) -> Call<'_, Explanation> {
        self.value(Request::usage("/v1/explain").json(body))
    }

    /// Lists the principals and groups that may perform an action.
    pub fn who_can(&self, body: &WhoCan) -> Call<'_, Permitted> {
        self.value(Request::usage("/v1/who-can").json(body))
    }

    /// Lists who could perform an action on a key at any time in a period.
    pub fn who_could(&self, body: &wire::WhoCould) -> Call<'_, wire::PastAccess> {
        let request = Request::usage("/v1/who-could").json(body);
        // The node may search its audit log for some seconds.
        let attempt_timeout = self.attempt_timeout.max(std::time::Duration::from_secs(25));
        Box::pin(async move { Self { attempt_timeout, ..self.clone() }.value(request).await })
    }

    fn policy_path(&self, scope: &Place, id: &str) -> String {
        // For a policy named `schema`, put the namespace in the URL explicitly, because the usual
        // URL, `/v1/policies/schema`, is the endpoint for the Cedar schema.
        if *scope == Place::Namespace && id == "schema" {
            let namespace = encode(self.namespace_name().unwrap_or("default"));
            return format!("/v1/namespaces/{namespace}/policies/schema");
        }
        scope.path(&format!("/policies/{}", encode(id)))
    }
}
