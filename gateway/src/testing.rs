//! Three nodes in one process, for tests of the edge and of the doors before it. They know one ask of each
//! kind and note what they carried out; what lies between them loses messages when told to.

use std::collections::{BTreeMap, BTreeSet};
use std::future::{Future, ready};
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use model_types::{Action, NodeId, OperationId};
use pipeline::{Error, Invocation, Seams};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::asks::Authenticate;
use crate::forwarded::serve;
use crate::forwarder::{Form, ForwardError, Forwarder};
use crate::node::{Answering, Ask, CatchUp, Kind, Node, Serving};
use crate::{Edge, Options};

/// Who shows it is known to the nodes.
pub const TOKEN: &str = "t0ken";
/// How long the nodes wait for a leader.
pub const PATIENCE: Duration = Duration::from_millis(300);

type Sent<'a> = Pin<Box<dyn Future<Output = Result<Bytes, ForwardError>> + Send + 'a>>;
/// What a node answers whose program is older than format 4.
type OlderProgram = Box<dyn Fn(NodeId, Bytes) -> Sent<'static> + Send + Sync>;

/// One of three nodes.
#[derive(Clone, Debug)]
pub struct Member {
    id: NodeId,
    seams: Seams,
    cluster: Arc<Cluster>,
}

pub struct Cluster {
    leader: watch::Sender<Option<(u64, NodeId)>>,
    edges: OnceLock<BTreeMap<NodeId, Edge<Member>>>,
    faults: Mutex<BTreeMap<NodeId, Fault>>,
    older: OnceLock<OlderProgram>,
    /// Who carried what out, in order.
    done: Mutex<Vec<(NodeId, Invocation)>>,
    /// How long ago each node knew a leader.
    led_ago: Mutex<Option<Duration>>,
    /// Those whose state does not know [`TOKEN`] yet.
    lagging: Mutex<BTreeSet<NodeId>>,
    barriers: AtomicUsize,
    strangers: Mutex<Vec<Option<IpAddr>>>,
}

impl std::fmt::Debug for Cluster {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Cluster").field("done", &self.done()).finish_non_exhaustive()
    }
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Fault {
    /// Can not be reached.
    Dead,
    /// Does what it is asked, and its answer is lost.
    Mute,
    /// Is reached, and nothing happens.
    Paused,
    /// Its program is older than format 4.
    Older,
}

impl Cluster {
    pub fn new(leader: Option<u64>) -> Arc<Self> {
        let cluster = Arc::new(Self {
            leader: watch::Sender::new(leader.map(|leader| (1, NodeId(leader)))),
            edges: OnceLock::new(),
            faults: Mutex::default(),
            older: OnceLock::new(),
            done: Mutex::default(),
            led_ago: Mutex::new(Some(Duration::ZERO)),
            lagging: Mutex::default(),
            barriers: AtomicUsize::new(0),
            strangers: Mutex::default(),
        });
        let options = Options { leader_wait: PATIENCE, ..Options::default() };
        let edges = (1..=3).map(|id| {
            let member =
                Member { id: NodeId(id), seams: Seams::system(), cluster: Arc::clone(&cluster) };
            (NodeId(id), Edge::new(member.clone(), Arc::new(member), options))
        });
        assert!(cluster.edges.set(edges.collect()).is_ok(), "they are made once");
        cluster
    }

    pub fn edge(&self, node: u64) -> &Edge<Member> {
        &self.edges.get().expect("they are made with it")[&NodeId(node)]
    }

    /// Has a node lead from now on.
    pub fn lead(&self, leader: u64) {
        self.leader.send_modify(|now| *now = Some((now.map_or(1, |(t, _)| t) + 1, NodeId(leader))));
    }

    pub fn lose_leader(&self) {
        self.leader.send_replace(None);
    }

    /// The last word of a leader came so long ago.
    pub fn fall_silent(&self, ago: Option<Duration>) {
        *self.led_ago.lock().unwrap() = ago;
    }

    /// The node does not know [`TOKEN`] until it has caught up.
    pub fn lag(&self, node: u64) {
        self.lagging.lock().unwrap().insert(NodeId(node));
    }

    /// How often a node asked the leader how far its log is.
    pub fn barriers(&self) -> usize {
        self.barriers.load(Ordering::Relaxed)
    }

    /// From where those came who were turned away, in order.
    pub fn strangers(&self) -> Vec<Option<IpAddr>> {
        self.strangers.lock().unwrap().clone()
    }

    pub fn strike(&self, node: u64, fault: Fault) {
        self.faults.lock().unwrap().insert(NodeId(node), fault);
    }

    pub fn heal(&self) {
        self.faults.lock().unwrap().clear();
    }

    /// What nodes answer that are struck by [`Fault::Older`].
    pub fn answer_older(
        &self,
        program: impl Fn(NodeId, Bytes) -> Sent<'static> + Send + Sync + 'static,
    ) {
        assert!(self.older.set(Box::new(program)).is_ok(), "there is one older program");
    }

    /// Who carried what out, in order.
    pub fn done(&self) -> Vec<(NodeId, OperationId)> {
        self.done.lock().unwrap().iter().map(|(node, what)| (*node, what.operation)).collect()
    }

    /// What came with the last request that was carried out.
    pub fn last(&self) -> Option<Invocation> {
        self.done.lock().unwrap().last().map(|(_, invocation)| invocation.clone())
    }
}

impl Node for Member {
    fn id(&self) -> NodeId {
        self.id
    }

    fn watch_leader(&self) -> watch::Receiver<Option<(u64, NodeId)>> {
        self.cluster.leader.subscribe()
    }

    fn api_address(&self, node: NodeId) -> Option<String> {
        Some(format!("node-{node}:8443"))
    }

    fn seams(&self) -> &Seams {
        &self.seams
    }

    fn knows_from(&self, credential: &pipeline::Credential, _: Option<IpAddr>) -> bool {
        self.knows(credential)
    }

    fn barrier(&self) -> Serving<'_, u64> {
        self.cluster.barriers.fetch_add(1, Ordering::Relaxed);
        Box::pin(async {
            // Others come meanwhile.
            tokio::task::yield_now().await;
            Ok(0)
        })
    }

    fn applied(&self, _: u64, _: Instant) -> Serving<'_, ()> {
        self.cluster.lagging.lock().unwrap().remove(&self.id);
        Box::pin(ready(Ok(())))
    }

    fn state_format(&self) -> Result<u16, Error> {
        Ok(model::FORMAT)
    }

    fn is_audited(&self) -> bool {
        false
    }

    fn record<'a>(&'a self, _: &'a crate::Record, _: &'a Invocation) -> Serving<'a, u64> {
        Box::pin(ready(Ok(0)))
    }

    fn count_stranger(&self, source: Option<IpAddr>) {
        self.cluster.strangers.lock().unwrap().push(source);
    }

    fn was_removed(&self) -> bool {
        false
    }

    fn led_ago(&self) -> Option<Duration> {
        *self.cluster.led_ago.lock().unwrap()
    }

    fn knows(&self, credential: &pipeline::Credential) -> bool {
        let digest = crypto::sha256(TOKEN.as_bytes());
        *credential == pipeline::Credential::Bearer { digest }
            && !self.cluster.lagging.lock().unwrap().contains(&self.id)
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "nothing else is asked here")]
    fn serve<'a>(&'a self, body: &'a [u8], invocation: Invocation) -> Answering<'a> {
        let action = invocation.action;
        match action {
            Action::RotateKey => Box::pin(serve::<_, Change>(self, body, invocation)),
            Action::Encrypt => Box::pin(serve::<_, Use>(self, body, invocation)),
            Action::ListKeys => Box::pin(serve::<_, Read>(self, body, invocation)),
            Action::TransferLeader => Box::pin(serve::<_, Once>(self, body, invocation)),
            Action::RevokeToken => Box::pin(serve::<_, Spend>(self, body, invocation)),
            Action::CreateToken => Box::pin(serve::<_, MakeSecret>(self, body, invocation)),
            Action::ShowKey => Box::pin(serve::<_, CutOff>(self, body, invocation)),
            Action::DisableKey => Box::pin(serve::<_, Panics>(self, body, invocation)),
            Action::Authenticate => Box::pin(serve::<_, Authenticate>(self, body, invocation)),
            Action::CatchUp => Box::pin(serve::<_, CatchUp>(self, body, invocation)),
            _ => Box::pin(async { None }),
        }
    }
}

impl Forwarder for Member {
    fn forward(&self, to: NodeId, form: Form, request: Bytes, _: Instant) -> Sent<'_> {
        Box::pin(async move {
            let fault = self.cluster.faults.lock().unwrap().get(&to).copied();
            let edge = self.cluster.edge(to.0);
            match (fault, form) {
                (None, Form::Typed) => Ok(edge.answer(self.id, request).await),
                (Some(Fault::Dead), _) => Err(ForwardError::NotSent),
                (Some(Fault::Mute), _) => {
                    edge.answer(self.id, request).await;
                    Err(ForwardError::Unknown)
                }
                (Some(Fault::Paused), _) => std::future::pending().await,
                (Some(Fault::Older), Form::Older) => match self.cluster.older.get() {
                    Some(program) => program(to, request).await,
                    None => Err(ForwardError::NotSent),
                },
                (Some(Fault::Older), Form::Typed) | (None, Form::Older) => {
                    Err(ForwardError::UnknownForm)
                }
            }
        })
    }
}

macro_rules! asks {
    ($($name:ident: $action:ident $kind:ident = |$node:ident, $invocation:ident| $serve:expr;)*) => {$(
        #[derive(Debug, Deserialize, Serialize)]
        #[serde(deny_unknown_fields)]
        pub struct $name {}

        impl Ask<Member> for $name {
            const ACTION: Action = Action::$action;
            const KIND: Kind = Kind::$kind;
            /// Who did it.
            type Answer = NodeId;

            fn serve<'a>(
                &'a self,
                $node: &'a Member,
                $invocation: &'a Invocation,
            ) -> Serving<'a, NodeId> {
                Box::pin(async move { $serve.await })
            }
        }
    )*};
}

asks! {
    Change: RotateKey Change = |node, invocation| ready(act(node, invocation));
    Use: Encrypt Use = |node, invocation| ready(act(node, invocation));
    Read: ListKeys Read = |node, invocation| ready(act(node, invocation));
    Status: ShowCluster Read = |node, invocation| ready(act(node, invocation));
    Once: TransferLeader Once = |node, invocation| ready(act(node, invocation));
    Spend: RevokeToken Change = |node, invocation| ready(spend(node, invocation));
    MakeSecret: CreateToken Change = |node, invocation| ready(make_secret(node, invocation));
    CutOff: ShowKey Read = |_node, _invocation| cut_off();
    Panics: DisableKey Change = |node, invocation| async { panicked(node, invocation) };
    Unheard: MakeSnapshot Read = |node, invocation| ready(act(node, invocation));
}

impl Ask<Member> for Authenticate {
    const ACTION: Action = Action::Authenticate;
    const KIND: Kind = Kind::Read;
    type Answer = ();

    fn serve<'a>(&'a self, node: &'a Member, invocation: &'a Invocation) -> Serving<'a, ()> {
        let known = node.knows(&invocation.credential);
        Box::pin(ready(if known { Ok(()) } else { Err(Error::Unauthenticated) }))
    }
}

/// Does it if it leads, as a service would.
fn act(member: &Member, invocation: &Invocation) -> Result<NodeId, Error> {
    if member.cluster.leader.borrow().is_none_or(|(_, leader)| leader != member.id) {
        return Err(Error::NotLeader { leader: None });
    }
    if !member.knows(&invocation.credential) {
        return Err(Error::Unauthenticated);
    }
    if invocation.dry_run {
        return Err(Error::DryRun);
    }
    member.cluster.done.lock().unwrap().push((member.id, invocation.clone()));
    Ok(member.id)
}

/// A revocation of the caller's own token: repeated, it meets a caller who is unknown by now.
fn spend(member: &Member, invocation: &Invocation) -> Result<NodeId, Error> {
    repeated(member, invocation, Error::Unauthenticated)
}

fn make_secret(member: &Member, invocation: &Invocation) -> Result<NodeId, Error> {
    repeated(member, invocation, Error::AlreadyDone { id: "7f".into() })
}

fn repeated(member: &Member, invocation: &Invocation, refusal: Error) -> Result<NodeId, Error> {
    let mut done = member.cluster.done.lock().unwrap();
    done.push((member.id, invocation.clone()));
    if done.len() == 1 { Ok(member.id) } else { Err(refusal) }
}

/// As a leader that reaches no quorum does: it takes its time, and finds out that it does not lead.
async fn cut_off() -> Result<NodeId, Error> {
    tokio::time::sleep(PATIENCE).await;
    Err(Error::NotLeader { leader: None })
}

fn panicked(member: &Member, invocation: &Invocation) -> Result<NodeId, Error> {
    act(member, invocation)?;
    panic!("in the middle of a request")
}
