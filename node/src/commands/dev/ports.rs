//! Picks free ports for a development cluster, and reserves them for as long as `dev` runs.
//!
//! Each node gets a block of ten ports. `dev` binds them without listening, so that the node can
//! listen on them, also after a restart, while other programs that probe them find them taken.

use std::fs;
use std::io;
use std::net::Ipv4Addr;
use std::ops::Range;
use std::path::Path;

use tokio::net::TcpSocket;

use super::plan::{ClusterPlan, PORTS_PER_NODE, node_dir};
use crate::config::Config;

const DEFAULT_BASE_PORT: u16 = 8443;
/// These lie above Linux's ephemeral ports, so outgoing connections do not take a stopped
/// cluster's ports.
const FREE_PORTS: Range<u16> = 61_000..65_530;
/// Marks the line that `dev` writes into a configuration when nodes get other ports.
const MOVED_MARK: &str = " # strongroom dev moved the nodes";

/// The ports of a cluster's nodes.
pub(super) struct NodePorts {
    /// The API port of each node, which is the first of its block.
    pub(super) bases: Vec<u16>,
    /// The index and the previous API port of each node that could not keep its ports.
    moved: Vec<(usize, u16)>,
    _reservations: Vec<TcpSocket>,
}

impl NodePorts {
    /// Chooses the ports that `--base-port` asks for. Without it, a cluster on free ports stays on them.
    pub(super) fn choose(base_port: Option<u16>, count: u16, dir: &Path) -> Result<Self, String> {
        let previous: Vec<_> = (0..count).map(|index| configured_base(dir, index)).collect();
        let was_free = previous.iter().flatten().any(|base| FREE_PORTS.contains(base));
        match base_port.unwrap_or(if was_free { 0 } else { DEFAULT_BASE_PORT }) {
            0 => Self::reserve(&previous),
            base => Ok(Self {
                bases: consecutive_bases(base, count)?,
                moved: Vec::new(),
                _reservations: Vec::new(),
            }),
        }
    }

    /// Reserves each node's previous block if it is still free, and otherwise another one.
    fn reserve(previous: &[Option<u16>]) -> Result<Self, String> {
        let kept: Vec<_> = previous
            .iter()
            .map(|base| base.filter(|base| blocks().any(|block| block == *base)))
            .map(|base| base.and_then(reserve_block))
            .collect();
        // Start at different blocks, so that new clusters rarely take those of a stopped one.
        let first = std::process::id() as usize % blocks().len();
        let mut free = blocks().skip(first).chain(blocks().take(first)).filter_map(reserve_block);
        let mut bases = Vec::new();
        let mut moved = Vec::new();
        let mut reservations = Vec::new();
        for (index, (kept, previous)) in kept.into_iter().zip(previous).enumerate() {
            let (base, sockets) = kept.or_else(|| free.next()).ok_or_else(|| {
                let Range { start, end } = FREE_PORTS;
                format!("too few ports from {start} to {end} are free; see --base-port")
            })?;
            moved.extend(previous.filter(|previous| *previous != base).map(|old| (index, old)));
            bases.push(base);
            reservations.extend(sockets);
        }
        Ok(Self { bases, moved, _reservations: reservations })
    }

    /// Writes the new ports of nodes that have moved into the configurations and into `env`.
    pub(super) fn save_moves(&self, plan: &ClusterPlan) -> io::Result<()> {
        if self.moved.is_empty() {
            return Ok(());
        }
        // The nodes would not find each other if most of them have moved.
        let peers = plan.nodes.iter().map(|node| format!("{}={}", node.name, node.peer_address()));
        let section = format!("[peers]\nmoved = {:?}{MOVED_MARK}\n", peers.collect::<Vec<_>>());
        for (index, node) in plan.nodes.iter().enumerate() {
            let old = fs::read_to_string(node.config())?;
            let lines = old.lines().filter(|line| !line.ends_with(MOVED_MARK));
            let mut config: String = lines.flat_map(|line| [line, "\n"]).collect();
            if let Some((_, previous)) = self.moved.iter().find(|(moved, _)| *moved == index) {
                let address = |port: u16| format!("\"127.0.0.1:{port}\"");
                for (old, new) in (*previous..=u16::MAX).zip(node.ports()) {
                    config = config.replace(&address(old), &address(new));
                }
            }
            fs::write(node.config(), config.replacen("[peers]\n", &section, 1))?;
        }
        super::files::set_variable(plan, "STRONGROOM_ADDR", &plan.addresses().join(","))
    }
}

/// The first ports of `count` blocks that follow each other.
pub(super) fn consecutive_bases(base: u16, count: u16) -> Result<Vec<u16>, String> {
    base.checked_add(PORTS_PER_NODE * count - 1)
        .ok_or_else(|| format!("the base port {base} leaves no room for {count} nodes"))?;
    Ok((0..count).map(|index| base + PORTS_PER_NODE * index).collect())
}

fn blocks() -> impl ExactSizeIterator<Item = u16> {
    FREE_PORTS.step_by(PORTS_PER_NODE.into())
}

/// The API port of an existing node. An arbiter has none, so it is computed from the peer port.
fn configured_base(dir: &Path, index: u16) -> Option<u16> {
    let config = Config::read(&node_dir(dir, index).join("config.toml")).ok()?;
    config.peers.listen.port().checked_sub(1)
}

/// Binds a block's ports. No node uses the last one, so it is bound exclusively, and only one `dev`
/// can hold the block.
fn reserve_block(base: u16) -> Option<(u16, Vec<TcpSocket>)> {
    let last = base + PORTS_PER_NODE - 1;
    let bind = |port: u16| {
        let socket = TcpSocket::new_v4().ok()?;
        socket.set_reuseaddr(port != last).ok()?;
        socket.bind((Ipv4Addr::LOCALHOST, port).into()).ok()?;
        Some(socket)
    };
    Some((base, (base..=last).rev().map(bind).collect::<Option<_>>()?))
}
