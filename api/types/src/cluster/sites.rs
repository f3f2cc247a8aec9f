//! Groups the nodes by zone and describes the cluster's fault tolerance, in the same words for the
//! command line and the console.

use std::collections::BTreeMap;

use crate::{ClusterStatus, HsmState, NodeStatus, PendingEpoch, Role};

impl NodeStatus {
    /// Returns `arbiter`, `standby`, or else the node's Raft role if that is known.
    pub fn role_name(&self) -> Option<&'static str> {
        match (self.arbiter, self.standby) {
            (true, _) => Some("arbiter"),
            (_, true) => Some("standby"),
            _ => self.role.map(Role::as_str),
        }
    }
}

impl ClusterStatus {
    /// Returns the nodes of each zone. A node without a zone counts as a zone of its own.
    pub fn zones(&self) -> Vec<(Option<&str>, Vec<&NodeStatus>)> {
        let mut zones = BTreeMap::<_, Vec<_>>::new();
        for node in &self.nodes {
            zones.entry(node.zone.as_deref().ok_or(node.id)).or_default().push(node);
        }
        zones.into_iter().map(|(zone, nodes)| (zone.ok(), nodes)).collect()
    }

    /// Returns sentences that say which losses the cluster survives. The wording may change.
    pub fn describe_survival(&self) -> Vec<String> {
        let any = |number: u32, noun: &str| match number {
            1 => format!("any {noun}"),
            _ => format!("any {number} {noun}s"),
        };
        let nodes = any(self.survives.nodes, "node");
        let mut sentences = vec![match (self.survives.nodes, self.survives.zones) {
            _ if self.leader.is_none() => "The cluster has no leader.".to_owned(),
            (0, _) => "The cluster would not survive the loss of a node.".to_owned(),
            (_, 0) => format!("The cluster survives the loss of {nodes}, but not of every zone."),
            (_, zones) => {
                format!("The cluster survives the loss of {nodes} or {}.", any(zones, "zone"))
            }
        }];
        if self.leader.is_some() && !self.critical_zones.is_empty() {
            sentences
                .push(format!("It stops if zone {} is lost.", self.critical_zones.join(" or ")));
        }
        let may_lead_there =
            |node: &NodeStatus| node.zone == self.preferred_zone && !node.arbiter && !node.standby;
        if let Some(zone) = &self.preferred_zone
            && !self.nodes.iter().any(may_lead_there)
        {
            sentences.push(format!("The preferred zone {zone} has no voter that can lead."));
        }
        let standbys = self.nodes.iter().filter(|node| node.standby);
        sentences.extend(standbys.map(|standby| self.describe_standby(standby)));
        sentences
    }

    fn describe_standby(&self, standby: &NodeStatus) -> String {
        let NodeStatus { id, name, .. } = standby;
        let mut earlier_keks = self.kek.outgoing.iter().filter(|kek| kek.versions > kek.damaged);
        let lacks_kek =
            self.kek.absent.contains(id) || earlier_keks.any(|kek| !kek.held_by.contains(id));
        let loss = match standby.behind_seconds {
            None => "its missing changes".to_owned(),
            Some(0) => "nothing now".to_owned(),
            Some(seconds) => format!("up to {seconds} s of changes"),
        };
        match &standby.hsm {
            None => {
                format!("Standby {name} does not respond. A recovery from it would lose {loss}.")
            }
            Some(hsm) if hsm.state != HsmState::Healthy => {
                format!("You cannot recover from standby {name} until its HSM works.")
            }
            Some(_) if lacks_kek => format!("Standby {name} cannot unwrap every key yet."),
            Some(_) => format!("A recovery from standby {name} would lose {loss}."),
        }
    }

    /// If a KEK rotation is waiting for voters, says why and what to do. The wording may change.
    pub fn describe_pending_kek(&self) -> Option<String> {
        let PendingEpoch { epoch, holders, needed, waits_for } = self.kek.pending.as_ref()?;
        let missing = self.nodes.iter().filter(|node| waits_for.contains(&node.id));
        let names: Vec<_> = missing.map(|node| node.name.as_str()).collect();
        let advice = if names.is_empty() {
            "An arbiter never holds a KEK: add a voter, or remove the arbiter".to_owned()
        } else {
            format!(
                "It is missing on {}: if they are lost for good, run `strongroom cluster evict` for each",
                names.join(", ")
            )
        };
        Some(format!(
            "epoch {epoch} needs a majority of all voters, and has reached {holders} of the {needed} needed. {advice}"
        ))
    }
}
