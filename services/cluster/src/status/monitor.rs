//! Publishes the member status from `GET /v1/cluster` as metrics, and logs when members become
//! unreachable.
//!
//! Only the leader polls and publishes, because a partitioned node would keep exporting stale
//! values.

use std::collections::BTreeMap;

use model::Survives;

use model_types::LongWait;

use crate::handles::Handles;
use crate::metrics::{
    MEMBER_LAG, MEMBER_ROUND_TRIP, MEMBER_UP, SURVIVES_NODES, SURVIVES_ZONES, VOTERS,
};
use crate::peer::round_trips::RoundTrips;
use crate::status::poller::{NodeView, Survey, Surveyor};

/// How often the leader polls every member. Each poll costs an RPC per member, but an operator
/// watching the log for a new member should not wait long.
const LOOK: LongWait = LongWait::from_secs(5);

/// Whether each member, by name, responded to the previous poll.
type Shown = BTreeMap<String, bool>;

#[derive(Debug)]
pub(crate) struct Monitor {
    pub(crate) handles: Handles,
    pub(crate) surveyor: Surveyor,
    pub(crate) round_trips: RoundTrips,
}

impl Monitor {
    pub(crate) async fn keep(mut self) {
        let mut leader = self.handles.local.watch_leader();
        let mut shown = Shown::new();
        loop {
            let me = self.handles.local.node_id();
            let leads = leader.borrow_and_update().is_some_and(|(_, leader)| leader == me);
            let survey = if leads { self.surveyor.survey().await.ok() } else { None };
            log(survey.as_ref(), &shown);
            shown = show(survey.as_ref(), &shown);
            match &survey {
                Some(survey) => self.round_trips.look(&survey.nodes).await,
                None => self.round_trips.end(),
            }
            tokio::select! {
                Ok(()) = leader.changed() => {}
                () = tokio::time::sleep(LOOK.duration()) => {}
            }
        }
    }
}

/// Logs members that have become unreachable, or reachable again, since the previous poll.
fn log(survey: Option<&Survey>, before: &Shown) {
    for NodeView { node, name, peer_address, silence, .. } in
        survey.into_iter().flat_map(|survey| &survey.nodes)
    {
        match (before.get(name), silence) {
            (None | Some(true), Some(why)) => {
                tracing::warn!(%node, name, address = peer_address, why, "a member does not answer");
            }
            (Some(false), None) => tracing::info!(%node, name, "a member answers again"),
            (None | Some(true), None) | (Some(false), Some(_)) => {}
        }
    }
}

/// Updates the per-member metrics, and removes those of members that have left.
fn show(survey: Option<&Survey>, before: &Shown) -> Shown {
    let nodes = survey.map_or(&[][..], |survey| &survey.nodes);
    let now: Shown = nodes.iter().map(|node| (node.name.clone(), node.status.is_some())).collect();
    for gone in before.keys().filter(|name| !now.contains_key(*name)) {
        MEMBER_UP.forget(&[gone]);
        MEMBER_LAG.forget(&[gone]);
        MEMBER_ROUND_TRIP.forget(&[gone]);
    }
    for node in nodes {
        MEMBER_UP.of(&[&node.name]).set(node.status.is_some());
        match node.lag {
            Some(lag) => MEMBER_LAG.of(&[&node.name]).set(lag),
            None => MEMBER_LAG.forget(&[&node.name]),
        }
    }
    let Some(Survey { halves, .. }) = survey else {
        for gauge in [&SURVIVES_NODES, &SURVIVES_ZONES, &VOTERS] {
            gauge.forget(&[]);
        }
        return now;
    };
    let Survives { nodes, zones } = model::survives(halves);
    SURVIVES_NODES.of(&[]).set(nodes);
    SURVIVES_ZONES.of(&[]).set(zones);
    VOTERS.of(&[]).set(halves.iter().map(Vec::len).min().unwrap_or(0));
    now
}
