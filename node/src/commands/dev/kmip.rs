//! Turns on KMIP in a development cluster, and writes `kmip.env` with a client certificate.

use std::fs;
use std::io;
use std::net::TcpListener;

use client::Client;
use wire::{RegisterCertificate, Span, TokenRole};

use super::files::shell_quote;
use super::plan::{ClusterPlan, KMIP_OFFSET, PlannedNode};
use crate::logging::print_stderr;
use crate::secret_file;

/// Marks the lines that `dev` rewrites at each start.
const MARK: &str = " # set by strongroom dev";

/// Adds a `[kmip]` section to each node's configuration, or removes it if the port is taken. Returns
/// the nodes' KMIP addresses.
pub(super) fn configure(plan: &ClusterPlan) -> io::Result<Vec<Option<String>>> {
    let configure_node = |node: &PlannedNode| {
        let config = without_marked_lines(&fs::read_to_string(node.config())?);
        if config.lines().any(|line| line.trim() == "[kmip]") {
            // The user has configured the listener.
            return Ok(None);
        }
        let address = format!("127.0.0.1:{}", node.base + KMIP_OFFSET);
        if TcpListener::bind(&address).is_err() {
            print_stderr(format_args!("{address} is taken, so {} does not serve KMIP", node.name));
            return fs::write(node.config(), config).map(|()| None);
        }
        // The section comes first, so that settings which a user appends stay in their own section.
        fs::write(node.config(), format!("[kmip]{MARK}\nlisten = \"{address}\"{MARK}\n{config}"))?;
        Ok(Some(address))
    };
    plan.nodes.iter().map(configure_node).collect()
}

fn without_marked_lines(text: &str) -> String {
    text.lines().filter(|line| !line.ends_with(MARK)).flat_map(|line| [line, "\n"]).collect()
}

/// Registers a client certificate on the first start, and names the first KMIP address in `kmip.env`
/// and `env`.
pub(super) async fn write_client_files(
    plan: &ClusterPlan,
    addresses: &[Option<String>],
) -> Result<(), String> {
    let Some(address) = addresses.iter().flatten().next() else { return Ok(()) };
    let (certificate, key) = (plan.dir.join("kmip-cert.pem"), plan.dir.join("kmip-key.pem"));
    let io = |error: io::Error| error.to_string();
    if !certificate.exists() {
        let registered = register(plan).await?;
        let private_key = registered.private_key.ok_or("the response has no private key")?;
        secret_file::write(&key, private_key.expose().as_bytes()).map_err(io)?;
        fs::write(&certificate, registered.certificate).map_err(io)?;
    }
    let [certificate, key, ca] = [certificate, key, plan.ca()].map(|path| shell_quote(&path));
    let variables = format!(
        "export KMIP_ADDRESS={address}\nexport KMIP_CERT={certificate}\nexport KMIP_KEY={key}\nexport KMIP_CA={ca}\n"
    );
    fs::write(plan.dir.join("kmip.env"), variables).map_err(io)?;
    // The user may have deleted `env`, which the cluster does not need.
    let (env, line) = (plan.dir.join("env"), "export STRONGROOM_KMIP_ADDRESS=");
    let Ok(old) = fs::read_to_string(&env) else { return Ok(()) };
    let others: String =
        old.lines().filter(|it| !it.starts_with(line)).flat_map(|it| [it, "\n"]).collect();
    secret_file::write(&env, format!("{others}{line}{address}\n").as_bytes()).map_err(io)
}

async fn register(plan: &ClusterPlan) -> Result<wire::RegisteredCertificate, String> {
    let read = |path| fs::read_to_string(path).map_err(|error| error.to_string());
    let client = Client::builder(plan.nodes.iter().map(PlannedNode::address))
        .ca_pem(read(plan.ca())?)
        .token(read(plan.token())?)
        .build();
    let (roles, ttl) =
        (Some(vec![TokenRole::Officer, TokenRole::User]), Some(Span::from_days(3650)));
    let body =
        RegisterCertificate { name: "dev".into(), roles, ttl, ..RegisterCertificate::default() };
    let registered = async { client?.register_certificate(&body).await };
    registered.await.map_err(|error| error.to_string())
}
