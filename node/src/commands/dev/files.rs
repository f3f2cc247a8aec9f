//! The files that `dev` writes for users and scripts: `env`, `ca.pem`, `token` and `cluster.json`.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use serde::Deserialize;
use serde_json::{Value, json};

use super::listeners::Addresses;
use super::plan::{ClusterPlan, SlotKind};
use super::softhsm;
use crate::admin::BootstrapResponse;
use crate::secret_file;

/// Quotes a path for a shell, if needed.
pub(super) fn shell_quote(path: &Path) -> String {
    let text = path.display().to_string();
    let is_plain = |it: char| it.is_alphanumeric() || "/._-+,:@=".contains(it);
    if text.chars().all(is_plain) { text } else { format!("'{}'", text.replace('\'', r"'\''")) }
}

pub(super) fn write_credentials(
    plan: &ClusterPlan,
    bootstrapped: &BootstrapResponse,
) -> io::Result<()> {
    fs::write(plan.ca(), &bootstrapped.ca)?;
    secret_file::write(&plan.token(), bootstrapped.token.as_bytes())?;

    let env = format!(
        "export STRONGROOM_ADDR={}\nexport STRONGROOM_TOKEN={}\nexport STRONGROOM_CACERT={:?}\n",
        plan.addresses().join(","),
        bootstrapped.token,
        plan.ca().display().to_string(),
    );
    secret_file::write(&plan.dir.join("env"), env.as_bytes())
}

/// Updates the `env` file to add `folder` to `PATH`, replacing the entry from an earlier run.
pub(super) fn write_path(plan: &ClusterPlan, folder: Option<&Path>) -> io::Result<()> {
    let file = plan.dir.join("env");
    let old = match fs::read_to_string(&file) {
        // The user may have deleted the `env` file, which the cluster does not need.
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        read => read?,
    };
    let new = with_path(&old, folder);
    if new == old { Ok(()) } else { secret_file::write(&file, new.as_bytes()) }
}

/// Sets a variable in the `env` file, unless the user has deleted that file.
pub(super) fn set_variable(plan: &ClusterPlan, name: &str, value: &str) -> io::Result<()> {
    let env = plan.dir.join("env");
    let start = format!("export {name}=");
    let Ok(old) = fs::read_to_string(&env) else { return Ok(()) };
    let others: String =
        old.lines().filter(|it| !it.starts_with(&start)).flat_map(|it| [it, "\n"]).collect();
    secret_file::write(&env, format!("{others}{start}{value}\n").as_bytes())
}

/// Writes `vault.env` with the first Vault address, and adds that address to `env`.
pub(super) fn write_vault_variables(
    plan: &ClusterPlan,
    addresses: &[Option<String>],
) -> io::Result<()> {
    let Some(address) = addresses.iter().flatten().next() else { return Ok(()) };
    let ca = shell_quote(&plan.ca());
    let token = files::read_text(&plan.token()).map_err(io::Error::other)?.to_string();
    let variables = format!(
        "export VAULT_ADDR=https://{address}\nexport VAULT_CACERT={ca}\nexport VAULT_TOKEN={token}\n"
    );
    secret_file::write(&plan.dir.join("vault.env"), variables.as_bytes())?;
    set_variable(plan, "STRONGROOM_VAULT_ADDR", &format!("https://{address}"))
}

fn with_path(env: &str, folder: Option<&Path>) -> String {
    const MARK: &str = " # the program that cargo built";
    let other_lines = env.lines().filter(|line| !line.ends_with(MARK)).map(str::to_owned);
    let added = folder.map(|folder| format!("export PATH={}:\"$PATH\"{MARK}", shell_quote(folder)));
    other_lines.chain(added).map(|line| line + "\n").collect()
}

/// Writes `cluster.json`, which describes the development cluster's nodes. It is written atomically
/// at the end of startup, so scripts can wait for it to appear. Returns its content.
pub(super) fn write_cluster(
    plan: &ClusterPlan,
    pids: &[u32],
    addresses: &Addresses,
    console_url: Option<&str>,
    aws_region: Option<&str>,
) -> io::Result<Value> {
    let token = files::read_text(&plan.token()).map_err(io::Error::other)?.to_string();
    let module = match plan.hsm {
        SlotKind::Softhsm => Some(softhsm::module().map_err(io::Error::other)?),
        SlotKind::Embedded => None,
    };
    let mut nodes = Vec::new();
    for (number, (node, pid)) in plan.nodes.iter().zip(pids).enumerate() {
        // The id is unknown if the node's data directory was deleted.
        let node_id = node_id(&node.data_dir()).ok();
        let mut entry = json!({
            "id": node_id,
            "name": node.name,
            "address": format!("127.0.0.1:{}", node.base),
            "peer_address": node.peer_address(),
            "admin_address": node.admin_address(),
            "pid": pid,
            "config": node.config(),
            "data_dir": node.data_dir(),
        });
        if let Some(address) = &addresses.aws[number] {
            entry["aws_endpoint"] = json!(format!("https://{address}"));
        }
        if let Some(address) = &addresses.vault[number] {
            entry["vault_address"] = json!(format!("https://{address}"));
        }
        if let Some(address) = &addresses.kmip[number] {
            entry["kmip_address"] = json!(address);
        }
        if node.is_arbiter() {
            entry["arbiter"] = json!(true);
        } else if let Some(module) = &module {
            entry["hsm"] = json!({
                "module": module,
                "token_label": node.name,
                "pin_file": node.pin_file(),
                "softhsm2_conf": softhsm::conf(node),
                "tokens_dir": softhsm::tokens_dir(node),
            });
        }
        nodes.push(entry);
    }
    let document = json!({
        "ca": plan.ca(),
        "token": token,
        "operator_key": plan.operator_key(),
        "console_url": console_url,
        "aws_region": aws_region,
        "nodes": nodes,
    });
    replace_cluster(&plan.dir, &document)?;
    Ok(document)
}

fn replace_cluster(dir: &Path, document: &Value) -> io::Result<()> {
    let temp_path = dir.join("cluster.json.tmp");
    let path = dir.join("cluster.json");
    secret_file::write(
        &temp_path,
        &serde_json::to_vec_pretty(document).expect("a JSON value always serializes"),
    )?;
    fs::rename(temp_path, path)?;
    File::open(dir)?.sync_all()
}

/// A node as `cluster.json` describes it.
#[derive(Deserialize)]
pub(super) struct DevNode {
    pub(super) id: Option<u64>,
    pub(super) name: String,
    pub(super) pid: u32,
    pub(super) config: PathBuf,
    pub(super) data_dir: PathBuf,
}

pub(super) fn read_nodes(dir: &Path) -> io::Result<Vec<DevNode>> {
    let mut document = read_cluster(dir)?;
    Ok(serde_json::from_value(document["nodes"].take())?)
}

/// Records a restarted node's process id in `cluster.json`.
pub(super) fn write_process(dir: &Path, name: &str, pid: u32) -> io::Result<()> {
    let mut document = read_cluster(dir)?;
    let nodes = document["nodes"].as_array_mut().into_iter().flatten();
    for node in nodes.filter(|node| node["name"] == name) {
        node["pid"] = pid.into();
    }
    replace_cluster(dir, &document)
}

fn read_cluster(dir: &Path) -> io::Result<Value> {
    Ok(serde_json::from_slice(&fs::read(dir.join("cluster.json"))?)?)
}

/// Reads a node's id from its `node.json`.
fn node_id(data_dir: &Path) -> io::Result<u64> {
    let path = data_dir.join("node.json");
    let document: Value = serde_json::from_slice(&fs::read(&path)?)?;
    let id = document.get("node_id").and_then(Value::as_u64);
    id.ok_or_else(|| io::Error::other(format!("{} names no node", path.display())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_latest_build_is_put_on_the_path() {
        let plain = "export STRONGROOM_TOKEN=t\nexport PATH=/own:$PATH\n";
        let debug = with_path(plain, Some(Path::new("/my clone/debug")));
        assert!(debug.starts_with(&format!("{plain}export PATH='/my clone/debug':\"$PATH\" #")));
        let release = Some(Path::new("/release"));
        assert_eq!(with_path(&debug, release), with_path(plain, release));
        assert_eq!(with_path(&debug, None), plain);
    }
}
