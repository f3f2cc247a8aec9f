//! API calls for cluster status, membership, leadership and settings.

use std::sync::atomic::Ordering;

use http::{Method, StatusCode};
use serde::de::IgnoredAny;
use wire::{
    ClusterStatus, Consistency, ExposedVersions, Health, Kek, NodeId, Page, Settings,
    SettingsPatch, Snapshot, TransferLeader,
};

use super::with_page;
use crate::{Client, Error, Repeat, Request};

impl Client {
    /// Lists the names of the current and removed members. This needs no permission.
    pub async fn node_names(&self) -> Result<wire::NodeNames, Error> {
        self.value(Ok(Request::get("/v1/cluster/node-names"))).await
    }

    /// Returns one node's health, even if it is not serving. Queries the node that this client is
    /// restricted to, if any, or else the node that responded last.
    pub async fn health(&self) -> Result<Health, Error> {
        let node =
            self.pinned(self.pinned.unwrap_or_else(|| self.preferred_node.load(Ordering::Relaxed)));
        let mut response = node.send(Request::get("/v1/sys/health")).await?;
        if response.problem().is_none() {
            response.status = StatusCode::OK;
        }
        response.json()
    }

    /// Returns the cluster status, as reported by the leader.
    pub async fn cluster(&self) -> Result<ClusterStatus, Error> {
        self.read("/v1/cluster").await
    }

    /// Returns one node's possibly stale view of the cluster. Works without a leader.
    pub async fn stale_cluster(&self) -> Result<ClusterStatus, Error> {
        let request = Request::get("/v1/cluster").query("consistency", Consistency::Stale);
        Ok(self.call(request).await?.value)
    }

    /// Permanently removes a node. With `force`, proceeds even if the cluster could then tolerate
    /// no further failure.
    pub async fn remove_node(&self, node: NodeId, force: bool) -> Result<(), Error> {
        let force = if force { "?force=true" } else { "" };
        self.delete(&format!("/v1/cluster/nodes/{node}{force}")).await
    }

    /// Removes a node whose HSM is lost. The leader then rotates the encryption keys that this HSM
    /// could unwrap. Asymmetric, MAC, imported and deterministic keys are not rotated
    /// automatically.
    pub async fn evict_lost(&self, node: NodeId, force: bool) -> Result<(), Error> {
        let force = if force { "&force=true" } else { "" };
        self.delete(&format!("/v1/cluster/nodes/{node}?hsm_lost=true{force}")).await
    }

    /// Returns one page of the key versions that an attacker could unwrap with a node's lost HSM
    /// and a copy of the Raft log.
    pub async fn exposed(&self, node: NodeId, page: &Page) -> Result<ExposedVersions, Error> {
        let request = Request::get(format!("/v1/cluster/exposures/{node}"));
        Ok(self.call(with_page(request, page)).await?.value)
    }

    /// Transfers Raft leadership to the node `to`, or to any healthy node.
    pub async fn transfer_leader(&self, to: Option<NodeId>) -> Result<(), Error> {
        let request = self.add_reason(Request::new(
            Method::POST,
            "/v1/cluster/transfer-leader",
            Repeat::Never,
        ));
        self.call::<IgnoredAny>(request.json(&TransferLeader { to })?).await.map(drop)
    }

    /// Prevents a node from becoming leader.
    pub async fn cordon(&self, node: NodeId) -> Result<(), Error> {
        self.change_without_result::<()>(&format!("/v1/cluster/nodes/{node}/cordon"), None).await
    }

    /// Allows a cordoned node to become leader again.
    pub async fn uncordon(&self, node: NodeId) -> Result<(), Error> {
        self.change_without_result::<()>(&format!("/v1/cluster/nodes/{node}/uncordon"), None).await
    }

    /// Makes a standby a voter. Without `force`, this fails if it would lower the fault tolerance.
    pub async fn promote_node(&self, node: NodeId, force: bool) -> Result<(), Error> {
        let path = format!("/v1/cluster/nodes/{node}/promote?force={force}");
        self.change_without_result::<()>(&path, None).await
    }

    /// Makes a voter a standby. Without `force`, this fails if it would lower the fault tolerance.
    pub async fn demote_node(&self, node: NodeId, force: bool) -> Result<(), Error> {
        let path = format!("/v1/cluster/nodes/{node}/demote?force={force}");
        self.change_without_result::<()>(&path, None).await
    }

    /// Checks, without changing anything, whether [`Self::promote_node`] would succeed with `force`.
    pub async fn check_promotion(&self, node: NodeId) -> Result<(), Error> {
        self.check_forced(format!("/v1/cluster/nodes/{node}/promote")).await
    }

    /// Checks, without changing anything, whether [`Self::demote_node`] would succeed with `force`.
    pub async fn check_demotion(&self, node: NodeId) -> Result<(), Error> {
        self.check_forced(format!("/v1/cluster/nodes/{node}/demote")).await
    }

    async fn check_forced(&self, path: String) -> Result<(), Error> {
        let request = Request::new(Method::POST, path, Repeat::Freely);
        self.call::<IgnoredAny>(request.query("force", true).query("dry_run", true)).await.map(drop)
    }

    /// Starts a rotation of the key-encryption key.
    pub async fn rotate_kek(&self) -> Result<Kek, Error> {
        self.change::<(), _>("/v1/cluster/rotate-kek", None).await
    }

    /// Triggers a Raft snapshot. Returns `None` if it is still being written.
    pub async fn snapshot(&self) -> Result<Option<Snapshot>, Error> {
        let request =
            self.add_reason(Request::new(Method::POST, "/v1/cluster/snapshot", Repeat::Never));
        Ok(self.call(request).await?.value)
    }

    /// Returns the cluster settings.
    pub async fn settings(&self) -> Result<Settings, Error> {
        self.read("/v1/cluster/settings").await
    }

    /// Changes the cluster settings that `patch` specifies.
    pub async fn update_settings(&self, patch: &SettingsPatch) -> Result<Settings, Error> {
        self.patch("/v1/cluster/settings", patch).await
    }
}
