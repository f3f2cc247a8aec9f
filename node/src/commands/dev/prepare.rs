//! Creates the files of a new development cluster: operator key, PINs, HSM tokens and
//! configurations.

use std::fs;
use std::path::Path;

use crypto::sign::OperatorKey;

use super::plan::{ClusterPlan, PlannedNode, SlotKind};
use super::{first_start, softhsm};
use crate::secret_file;

/// Creates the files for a first start. Returns `true` if the directory already has a cluster to
/// resume.
pub(super) fn prepare(plan: &ClusterPlan, segment_leaves: &str) -> Result<bool, String> {
    let busy: Vec<String> = plan
        .nodes
        .iter()
        .flat_map(PlannedNode::ports)
        .filter(|port| std::net::TcpListener::bind(("127.0.0.1", *port)).is_err())
        .map(|port| port.to_string())
        .collect();
    if !busy.is_empty() {
        let busy = busy.join(", ");
        return Err(format!("these ports of 127.0.0.1 are taken: {busy}; see --base-port"));
    }
    let existing = plan.dir.join("cluster.json").exists();
    if existing {
        let complete = plan.nodes.iter().all(|node| node.config().exists());
        let has_extra_nodes = plan.dir.join(format!("n{}", plan.nodes.len() + 1)).exists();
        if !complete || has_extra_nodes {
            let dir = plan.dir.display();
            let nodes = (1..100).take_while(|at| plan.dir.join(format!("n{at}")).exists()).count();
            return Err(format!("{dir} holds a cluster of {nodes} nodes: add --nodes {nodes}"));
        }
        return Ok(true);
    }
    let entries = fs::read_dir(&plan.dir).map_err(|error| error.to_string())?;
    if entries.count() > 0 && !first_start::is_unfinished(&plan.dir) {
        let dir = plan.dir.display();
        return Err(format!(
            "{dir} is not empty and does not contain a complete cluster: use another directory, \
             or empty it"
        ));
    }
    create_files(plan, segment_leaves)
        .map_err(|error| format!("{}: {error}", plan.dir.display()))?;
    Ok(false)
}

fn create_files(plan: &ClusterPlan, segment_leaves: &str) -> Result<(), String> {
    let io = |error: std::io::Error| error.to_string();
    first_start::begin(&plan.dir).map_err(io)?;
    let operator = OperatorKey::generate().map_err(|error| error.to_string())?;
    secret_file::write(&plan.operator_key(), operator.to_pem().as_bytes()).map_err(io)?;
    for node in &plan.nodes {
        fs::create_dir_all(&node.dir).map_err(io)?;
        if node.is_arbiter() {
            fs::write(node.config(), config(node, "", segment_leaves)).map_err(io)?;
            continue;
        }
        let pin = crypto::SecretBytes::random(12).map_err(|error| error.to_string())?;
        let pin = pin.expose(|bytes| hex::encode(bytes));
        secret_file::write(&node.pin_file(), pin.as_bytes()).map_err(io)?;
        let token = match plan.hsm {
            SlotKind::Embedded => {
                let path = node.dir.join("token");
                format!("kind = \"embedded\"\npath = {:?}\n", path.display().to_string())
            }
            SlotKind::Softhsm => softhsm::create_token(node, &pin)?,
        };
        fs::write(node.config(), config(node, &token, segment_leaves)).map_err(io)?;
    }
    Ok(())
}

fn config(node: &PlannedNode, token: &str, segment_leaves: &str) -> String {
    let PlannedNode { name, zone, base, .. } = node;
    let advertised = node.peer_address();
    let quoted = |path: &Path| format!("{:?}", path.display().to_string());
    let data_dir = quoted(&node.data_dir());
    let pin_file = quoted(&node.pin_file());
    let zone = zone.as_ref().map_or_else(String::new, |zone| format!("zone = {zone:?}\n"));
    let peers = base + 1;
    let admin = base + 2;
    // In the `[hsm]` section, write `pin_file` before the HSM settings in `token`. Those may start
    // another TOML table, and `pin_file` would then end up in it.
    let (api, hsm) = if node.is_arbiter() {
        ("arbiter = true\n".to_owned(), String::new())
    } else {
        (
            format!("\n[api]\nlisten = \"127.0.0.1:{base}\"\n"),
            format!("[hsm]\npin_file = {pin_file}\n{token}\n"),
        )
    };
    format!(
        "[node]\nname = \"{name}\"\n{zone}data_dir = {data_dir}\n{api}\n\
         [peers]\nlisten = \"127.0.0.1:{peers}\"\nadvertise = \"{advertised}\"\n\n\
         [admin]\nlisten = \"127.0.0.1:{admin}\"\n\n\
         [audit]\nsize_max = \"2GiB\"\nfiles = \"/\"\nsegment_leaves = {segment_leaves}\n\n\
         {hsm}[log]\nformat = \"json\"\nlevel = \"info\"\n"
    )
}
