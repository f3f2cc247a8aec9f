//! The audit log.

use wire::{
    AuditConsistency, AuditEntries, AuditEntry, AuditPruned, AuditSigners, AuditStatus, AuditTags,
    AuditText, NodeId, PruneAudit, Tokens,
};

use crate::{Client, Error, Request};

impl Client {
    pub async fn audit(&self) -> Result<AuditStatus, Error> {
        self.read("/v1/audit").await
    }

    /// One page. `query` has the parameters of `GET /v1/audit/entries`; those without a value are left out.
    pub async fn audit_entries(
        &self,
        query: &[(&str, Option<String>)],
    ) -> Result<AuditEntries, Error> {
        let given = query.iter().filter_map(|(name, value)| Some((name, value.as_ref()?)));
        let request = given.fold(Request::get("/v1/audit/entries"), |request, (name, value)| {
            request.query(name, value)
        });
        Ok(self.call(request).await?.value)
    }

    pub async fn audit_entry(&self, leaf: u64) -> Result<AuditEntry, Error> {
        self.read(&format!("/v1/audit/entries/{leaf}")).await
    }

    /// The proof of inclusion, once a checkpoint has the leaf.
    pub async fn audit_proof(&self, leaf: u64) -> Result<String, Error> {
        self.text(Request::get(format!("/v1/audit/entries/{leaf}/proof")).query("wait", true)).await
    }

    /// A checkpoint of all that was acknowledged before, signed by most members.
    pub async fn cosigned_checkpoint(&self) -> Result<String, Error> {
        self.text(Request::get("/v1/audit/checkpoint").query("cosigned", true).query("wait", true))
            .await
    }

    /// `path` is what follows `tile/`.
    pub async fn audit_tile(&self, path: &str) -> Result<Vec<u8>, Error> {
        self.bytes(Request::get(format!("/v1/audit/tile/{path}"))).await
    }

    pub async fn audit_consistency(&self, from: u64, to: u64) -> Result<AuditConsistency, Error> {
        Ok(self
            .call(Request::get("/v1/audit/consistency").query("from", from).query("to", to))
            .await?
            .value)
    }

    pub async fn audit_signers(&self) -> Result<AuditSigners, Error> {
        self.read("/v1/audit/signers").await
    }

    pub async fn audit_tags(&self, text: String) -> Result<AuditTags, Error> {
        self.usage("/v1/audit/tag", &AuditText { text }).await
    }

    pub async fn prune_audit(&self, body: &PruneAudit) -> Result<AuditPruned, Error> {
        self.change("/v1/audit/prune", Some(body)).await
    }

    /// The tokens that were used since a node joined.
    pub async fn tokens_seen_by(&self, node: NodeId) -> Result<Tokens, Error> {
        self.read(&format!("/v1/cluster/nodes/{node}/tokens")).await
    }

    async fn text(&self, request: Request) -> Result<String, Error> {
        Ok(String::from_utf8_lossy(&self.bytes(request).await?).into_owned())
    }

    async fn bytes(&self, request: Request) -> Result<Vec<u8>, Error> {
        let (mut download, mut bytes) = (self.download(request).await?, Vec::new());
        while let Some(piece) = download.next().await? {
            bytes.extend_from_slice(&piece);
        }
        Ok(bytes)
    }
}
