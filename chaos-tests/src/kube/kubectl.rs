//! A `kubectl` stub that supports the commands used in the chart's notes and the manual.
//!
//! The shell script handles `exec` and `run` itself. For other commands it writes its arguments to
//! a file and waits for the simulator to write a response file.

use std::fs;
use std::io::ErrorKind;
use std::net::{Ipv4Addr, TcpListener};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::{Arc, Mutex};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;

use super::service;
use super::set::SimulatedStatefulSet;
use super::world::{NAMESPACE, World};
use crate::machine::quoted_path;
use crate::sync::lock;

const SCRIPT: &str = include_str!("kubectl.sh");

pub(super) fn install(folder: &Path) {
    let head = format!("#!/bin/bash\nhere={}\nnamespace={NAMESPACE}\n", quoted_path(folder));
    let path = folder.join("bin/kubectl");
    fs::write(&path, head + SCRIPT).expect("written");
    fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).expect("permissions are set");
}

/// Executes the commands queued by the `kubectl` stub and writes a response file for each one that
/// has finished.
pub(super) fn handle_requests(world: &Arc<World>, set: &Mutex<SimulatedStatefulSet>) {
    let requests = world.folder.join("requests");
    for entry in fs::read_dir(requests).into_iter().flatten().flatten() {
        let path = entry.path();
        if path.extension().is_none_or(|extension| extension != "words") {
            continue;
        }
        let text = fs::read_to_string(&path).expect("the script wrote text");
        let args: Vec<_> = text.lines().collect();
        if let Some(result) = execute(world, set, &args) {
            let (code, output) = match result {
                CommandResult::Done(output) => (0, output),
                CommandResult::Failed(output) => (1, output),
            };
            fs::remove_file(&path).expect("it was read");
            let temporary = path.with_extension("new");
            fs::write(&temporary, format!("{code}\n{output}\n")).expect("written");
            fs::rename(&temporary, path.with_extension("answer")).expect("moved");
        }
    }
}

/// What a command prints, and whether it succeeded.
enum CommandResult {
    Done(String),
    Failed(String),
}

/// Executes one `kubectl` command. Returns `None` if it must keep waiting, as `rollout status`
/// does.
fn execute(
    world: &Arc<World>,
    set: &Mutex<SimulatedStatefulSet>,
    args: &[&str],
) -> Option<CommandResult> {
    Some(match args {
        ["create", "secret", "generic", name, literals @ ..] => {
            let literals = literals.iter().filter_map(|word| word.strip_prefix("--from-literal="));
            let texts = literals.filter_map(|word| word.split_once('='));
            let texts: serde_json::Map<_, _> =
                texts.map(|(key, text)| (key.to_owned(), STANDARD.encode(text).into())).collect();
            lock(&world.objects).put(json!({
                "apiVersion": "v1",
                "kind": "Secret",
                "metadata": {"name": name},
                "data": texts,
            }));
            CommandResult::Done(format!("secret/{name} created"))
        }
        ["rollout", "restart", target] => {
            let name = target.trim_start_matches("statefulset/");
            let when = format!("{:?}", world.started.elapsed());
            if lock(&world.objects).restart(name, &when) {
                CommandResult::Done(format!("statefulset.apps/{name} restarted"))
            } else {
                CommandResult::Failed(format!("statefulsets.apps \"{name}\" not found"))
            }
        }
        ["rollout", "status", _] => {
            if !lock(set).status(world).is_ready() {
                return None;
            }
            CommandResult::Done("statefulset rolling update complete".into())
        }
        ["port-forward", target, port] => {
            let name = target.trim_start_matches("service/").trim_start_matches("svc/");
            let (local_port, service_port) = port.split_once(':').unwrap_or((port, port));
            let ports = local_port.parse::<u16>().ok().zip(service_port.parse::<u16>().ok());
            let Some((local_port, service_port)) = ports else {
                return Some(CommandResult::Failed(format!("no port {port}")));
            };
            let set = lock(set);
            let targets = set
                .discovery
                .services
                .get(name)
                .and_then(|service| service.targets.get(&service_port))
                .cloned();
            let Some(targets) = targets else {
                return Some(CommandResult::Failed(format!("no service {name}")));
            };
            world.machine.serve(async move {
                match TcpListener::bind((Ipv4Addr::LOCALHOST, local_port)) {
                    Ok(listener) => service::balance(listener, targets).await,
                    // "Address in use" is harmless: an earlier `kubectl port-forward` already
                    // forwards this port.
                    Err(error) => assert_eq!(error.kind(), ErrorKind::AddrInUse, "{error}"),
                }
            });
            CommandResult::Done(format!("Forwarding from 127.0.0.1:{local_port} -> {service_port}"))
        }
        args => CommandResult::Failed(format!("the model has no kubectl {}", args.join(" "))),
    })
}
