//! Spreads a cluster over sites: standbys, an arbiter, a preferred zone and delays between zones.

use std::path::Path;
use std::time::Duration;
use std::{fs, io};

use client::Request;
use http::Method;
use serde::de::IgnoredAny;
use serde_json::json;
use tokio::time::timeout;

use super::Cluster;
use crate::dev_cluster::NodeDescription;
use crate::proxy::{Link, Links, Route, combine, links_between};
use crate::run::RunError;
use crate::run::poller::Poller;
use crate::scenario::ZoneLink;

const SETUP_TIMEOUT: Duration = Duration::from_mins(1);

impl Cluster {
    /// Gives the running nodes their roles and distances. `strongroom dev` made them all voters.
    pub(super) async fn arrange_sites(&self) -> Result<(), RunError> {
        let poller = Poller::new(SETUP_TIMEOUT);
        for standby in self.shape.standby_indexes() {
            self.make_leader(0).await?;
            let id = self.description.nodes[standby].id;
            while let Err(error) = self.client.demote_node(id, true).await {
                poller.retry(error).await?;
            }
        }
        if let Some(arbiter) = self.shape.arbiter_index() {
            self.await_serving(0, SETUP_TIMEOUT).await?;
            while self.health(arbiter).await.is_none() {
                poller.retry(self.nodes[arbiter].last_log_line()).await?;
            }
            let joined = timeout(SETUP_TIMEOUT, self.join(arbiter, &[])).await;
            joined.map_err(|_| RunError::Start("the arbiter does not join".into()))??;
        }
        if let Some(zone) = &self.shape.preferred_zone {
            self.make_leader(self.shape.members_in(zone)[0]).await?;
            let request = Request::change(Method::PATCH, "/v1/cluster/settings")?;
            self.client.call::<IgnoredAny>(request.json(&json!({"preferred_zone": zone}))?).await?;
        }
        if !self.shape.links.is_empty() {
            // The proxy would cut every connection if it could not tell the nodes apart.
            while !self.proxy.has_identified_source() {
                poller.retry("cluster.links needs a dynamically linked binary").await?;
            }
            self.set_network_faults(&Links::new());
        }
        Ok(())
    }

    /// Replaces the faults on all links. The delays between zones stay.
    pub fn set_network_faults(&self, faults: &Links) {
        let delay = |ZoneLink { between, round_trip }: &ZoneLink| {
            let [near, far] = [0, 1].map(|end| self.shape.members_in(&between[end]));
            links_between(&near, &far, Link::with_round_trip(Duration::from_millis(round_trip.0)))
        };
        let delays: Vec<_> = self.shape.links.iter().map(delay).collect();
        self.proxy.replace(combine(delays.iter().chain([faults])));
    }

    /// How often the arbiter was elected since it started, or `None` if no arbiter responds.
    pub async fn arbiter_terms(&self) -> Option<u64> {
        self.nodes[self.shape.arbiter_index()?].counter("strongroom_arbiter_terms_total").await
    }
}

/// Creates the files of an arbiter beside those of `strongroom dev`.
pub(super) fn configure_arbiter(
    index: usize,
    zone: &str,
    route: Route,
    folder: &Path,
) -> io::Result<NodeDescription> {
    let name = format!("n{}", index + 1);
    let folder = folder.join("data").join(&name);
    let data_dir = folder.join("data");
    let config = folder.join("config.toml");
    let admin_address = format!("127.0.0.1:{}", route.listening.port() + 1);
    let Route { advertised, listening } = route;
    let text = format!(
        "[node]\nname = '{name}'\nzone = {zone:?}\narbiter = true\ndata_dir = {:?}\n\
         [peers]\nlisten = '{listening}'\nadvertise = '{advertised}'\n\
         [admin]\nlisten = '{admin_address}'\n[log]\nformat = 'json'\n",
        data_dir.display().to_string()
    );
    fs::create_dir_all(&data_dir)?;
    fs::write(&config, text)?;
    fs::write(folder.join("server.log"), "")?;
    Ok(NodeDescription {
        id: 0,
        pid: 0,
        address: String::new(),
        peer_address: advertised.to_string(),
        aws_endpoint: None,
        kmip_address: None,
        vault_address: None,
        hsm: None,
        name,
        admin_address,
        config,
        data_dir,
    })
}
