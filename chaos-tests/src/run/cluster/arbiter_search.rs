//! Gives P5 access to the arbiter's process, files and connections.

use std::io;
use std::sync::Arc;

use tokio::task::block_in_place;

use super::Cluster;
use crate::checks::secrecy::Canaries;
use crate::checks::secrecy::arbiter::{ArbiterSearch, Owner};
use crate::embedded_token::EmbeddedToken;

impl Cluster {
    /// Makes the proxy decrypt all connections, if there is an arbiter. No node may be running yet.
    pub(super) fn start_arbiter_search(&mut self, canaries: Canaries) -> io::Result<()> {
        let Some(arbiter) = self.shape.arbiter_index() else { return Ok(()) };
        let mut tokens = Vec::new();
        for node in &self.nodes[..arbiter] {
            let [file, pin] = ["token", "pin"].map(|name| node.config.with_file_name(name));
            let token = EmbeddedToken::new(file, pin);
            // The first read is slow, and would otherwise delay a handshake.
            block_in_place(|| token.identity_key())?;
            tokens.push(token);
        }
        let folder = &self.nodes[arbiter].data_dir;
        tokens.push(EmbeddedToken::new(folder.join("identity.token"), folder.join("identity.pin")));
        let search = Arc::new(ArbiterSearch::new(canaries, &self.description.token, tokens)?);
        self.proxy.decrypt_for(search.clone());
        self.arbiter_search = Some(search);
        Ok(())
    }

    /// Searches the arbiter's memory, if it is running.
    pub(in crate::run) fn search_arbiter_memory(&self) {
        self.search_memory(Owner::Arbiter, self.nodes.len() - 1);
    }

    pub(in crate::run) fn finish_arbiter_search(&self) {
        let Some((search, arbiter)) = self.arbiter_search.as_ref().zip(self.nodes.last()) else {
            return;
        };
        self.search_arbiter_memory();
        self.search_memory(Owner::OrdinaryNode, 0);
        block_in_place(|| search.finish(&[&arbiter.data_dir, &arbiter.log]));
    }

    fn search_memory(&self, owner: Owner, node: usize) {
        if let Some(search) = &self.arbiter_search
            && let Some(process_id) = self.nodes[node].process_id()
        {
            block_in_place(|| search.search_memory(owner, process_id));
        }
    }
}
