//! Turns on the optional listeners of a development cluster's nodes.

use std::fmt::Write as _;
use std::fs;
use std::io;
use std::net::TcpListener;

use super::plan::{ClusterPlan, PlannedNode};
use crate::logging::print_stderr;

/// Marks the lines that `dev` rewrites at each start.
const MARK: &str = " # set by strongroom dev";
/// Each listener's section and key, the distance of its port from the API port, and its other settings.
const LISTENERS: [(&str, &str, u16, &[&str]); 4] = [
    ("aws", "listen", 3, &[]),
    ("kmip", "listen", 5, &[]),
    ("vault", "listen", 4, &["kv_mount = \"secret\""]),
    ("console", "plain_listen", 7, &[]),
];

/// Each node's addresses. One is missing if its port is taken, or if the user has written its section.
pub(super) struct Addresses {
    pub(super) aws: Vec<Option<String>>,
    pub(super) kmip: Vec<Option<String>>,
    pub(super) vault: Vec<Option<String>>,
    pub(super) console: Vec<Option<String>>,
}

pub(super) fn configure(plan: &ClusterPlan) -> io::Result<Addresses> {
    let all = plan.nodes.iter().map(configure_node).collect::<io::Result<Vec<_>>>()?;
    let (aws, kmip, vault, console) = all.into_iter().map(Into::into).collect();
    Ok(Addresses { aws, kmip, vault, console })
}

fn configure_node(node: &PlannedNode) -> io::Result<[Option<String>; 4]> {
    if node.is_arbiter() {
        return Ok(Default::default());
    }
    let text = files::read_text(&node.config()).map_err(io::Error::other)?;
    let config: String =
        text.lines().filter(|line| !line.ends_with(MARK)).flat_map(|line| [line, "\n"]).collect();
    let mut sections = String::new();
    let addresses = LISTENERS.map(|(section, key, offset, settings)| {
        let address = format!("127.0.0.1:{}", node.base + offset);
        if config.lines().any(|line| line.trim() == format!("[{section}]")) {
            return None;
        }
        if TcpListener::bind(&address).is_err() {
            print_stderr(format_args!(
                "{address} is taken, so {} has no `{section}.{key}`",
                node.name
            ));
            return None;
        }
        let _ = writeln!(sections, "[{section}]{MARK}\n{key} = \"{address}\"{MARK}");
        sections.extend(settings.iter().flat_map(|line| [line, MARK, "\n"]));
        Some(address)
    });
    // These sections come first, so that settings which a user appends stay in their own section.
    fs::write(node.config(), sections + &config)?;
    Ok(addresses)
}
