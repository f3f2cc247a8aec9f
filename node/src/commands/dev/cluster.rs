//! Runs a development cluster, with one `strongroom server` process per node.
//!
//! It bootstraps the first node, joins the others, writes `env` and `cluster.json`, and waits. Dead
//! nodes are deliberately not restarted, so that users can observe failures.

use std::fmt::Write as _;
use std::io::{IsTerminal, Write as _};
use std::path::PathBuf;
use std::process::Child;
use std::time::Duration;

use cli::Format;
use cli::kit::NewKit;
use client::Client;
use model_types::{MemberRole, Minting};
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::Instant;

use super::lock::ClusterLock;
use super::mark::mark_as_development;
use super::plan::{ClusterPlan, PlannedNode, Ports, SlotKind, create_dir};
use super::ports::NodePorts;
use super::prepare::prepare;
use super::servers::{START_TIMEOUT, Servers, start, stop, wait_for_any_exit};
use super::{console, files, first_start, kmip, listeners, members};
use crate::admin::{self, AWAITING_PIN, AdminClient, NodeView};
use crate::commands::membership;

#[derive(clap::Args, Debug)]
pub(super) struct DevOptions {
    /// The number of nodes
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=9))]
    nodes: u16,
    /// The directory for all cluster data; starting again with the same directory resumes the
    /// cluster
    #[arg(long, value_name = "D", default_value = members::DATA_DIR)]
    data_dir: PathBuf,
    /// The API port of node n1, or 0 to pick free ports; default: 8443. Each further node adds 10.
    /// A node's peer port is its API port + 1, its admin port + 2, its AWS port + 3, its Vault
    /// port + 4, its KMIP port + 5, and the port of its own console + 7. The cluster's console is at
    /// n1's API port + 6. `-o json` prints the addresses on one line once the cluster is ready
    #[arg(long)]
    base_port: Option<u16>,
    /// The type of HSM that each node uses
    #[arg(long, value_enum, default_value_t = SlotKind::Embedded)]
    hsm: SlotKind,
    /// The nodes' zones, such as a,a,b,b,c
    #[arg(long, value_delimiter = ',')]
    zones: Vec<String>,
    /// Make this node, such as n5, an arbiter: it votes, but holds no keys and serves no clients
    #[arg(long, value_name = "NODE")]
    arbiter: Option<String>,
    /// Make these nodes of a new cluster standbys: they hold the keys, but do not vote
    #[arg(long, value_name = "NODE", value_delimiter = ',')]
    standby: Vec<String>,
    /// Advertise other peer ports, to route traffic between nodes through a proxy: PORT + 1 for n1,
    /// PORT + 11 for n2, and so on
    #[arg(long, value_name = "PORT")]
    peer_advertise_base_port: Option<u16>,
    /// The number of records per audit log segment in a new cluster; use a small value to try
    /// pruning
    #[arg(long, value_name = "NUMBER", default_value = "65536", value_parser = ["256", "4096", "65536"])]
    audit_segment_leaves: String,
    /// Whether admins of a new cluster may grant themselves roles that they lack (`open`) or not
    /// (`within`, the default of `init`)
    #[arg(long, value_name = "within|open", default_value = "open")]
    minting: Minting,
    /// Create a 2-of-3 recovery kit in the subdirectory `recovery-kit`
    #[arg(long)]
    recovery_kit: bool,
}

pub(super) async fn run(cluster: DevOptions, format: Format) -> Result<(), String> {
    let DevOptions {
        nodes,
        data_dir,
        base_port,
        hsm,
        zones,
        arbiter,
        standby,
        peer_advertise_base_port,
        audit_segment_leaves,
        minting,
        recovery_kit,
    } = cluster;
    let mut interrupt = signal(SignalKind::interrupt()).map_err(|error| error.to_string())?;
    let mut terminate = signal(SignalKind::terminate()).map_err(|error| error.to_string())?;
    // Also stop the nodes when the terminal is closed.
    let mut hangup = signal(SignalKind::hangup()).map_err(|error| error.to_string())?;
    let shutdown = async {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
            _ = hangup.recv() => {}
        }
    };
    tokio::pin!(shutdown);
    let dir = create_dir(&data_dir)?;
    let _running = ClusterLock::acquire(&dir).await?;
    first_start::set_aside_unfinished(&dir)
        .map_err(|error| format!("{}: {error}", dir.display()))?;
    let node_ports = NodePorts::choose(base_port, nodes, &dir)?;
    let ports = Ports { bases: &node_ports.bases, peers_advertised: peer_advertise_base_port };
    let mut plan = ClusterPlan::new(nodes, dir, ports, hsm, zones)?;
    plan.assign_roles(arbiter.as_deref(), &standby)?;
    let resumed = prepare(&plan, &audit_segment_leaves)?;
    node_ports.save_moves(&plan).map_err(|error| format!("{}: {error}", plan.dir.display()))?;

    cli::warn_if_unoptimized();
    let addresses = listeners::configure(&plan).map_err(|error| error.to_string())?;

    let mut servers = Servers(Vec::new());
    for node in &plan.nodes {
        servers.0.push(start(&plan.dir, node)?);
    }
    let pids: Vec<u32> = servers.0.iter().map(Child::id).collect();
    let build = async {
        if resumed {
            return resume(&plan, &mut servers).await;
        }
        tokio::select! {
            built = bootstrap(&plan, minting, recovery_kit) => built,
            () = wait_for_any_exit(&mut servers) => Err(format!(
                "a node exited while the cluster was being built; see {}/n*/server.log",
                plan.dir.display()
            )),
        }
    };
    tokio::select! {
        built = build => built?,
        () = &mut shutdown => { stop(servers).await; return Ok(()) }
    }
    // Turning on the cluster's `development` setting fails if the user has revoked the saved API
    // token or replaced the operator keys. Only warn, because the cluster works without it.
    if let Err(reason) = mark_as_development(&plan).await {
        crate::logging::print_stderr(format_args!(
            "the cluster could not be marked for development: {reason}"
        ));
    }
    if let Err(reason) = kmip::write_client_files(&plan, &addresses.kmip).await {
        crate::logging::print_stderr(format_args!("kmip.env could not be written: {reason}"));
    }
    if let Err(reason) = files::write_vault_variables(&plan, &addresses.vault) {
        crate::logging::print_stderr(format_args!("vault.env could not be written: {reason}"));
    }
    let aws_region =
        super::aws::write_variables(&plan, &addresses.aws).await.unwrap_or_else(|reason| {
            crate::logging::print_stderr(format_args!("aws.env could not be written: {reason}"));
            None
        });
    let console_url =
        console::start(&plan, addresses.console.clone()).await.unwrap_or_else(|reason| {
            crate::logging::print_stderr(format_args!(
                "the console is served only over HTTPS: {reason}"
            ));
            None
        });
    let cargo_folder = cargo_output_folder();
    files::write_path(&plan, cargo_folder.as_deref()).map_err(|error| error.to_string())?;
    let link = match console_url.as_ref().filter(|_| format != Format::Json) {
        Some(url) => Some(console::sign_in_link(&plan, url).await.unwrap_or_else(|| url.clone())),
        None => None,
    };
    let description = files::write_cluster(
        &plan,
        &pids,
        &addresses,
        console_url.as_deref(),
        aws_region.as_deref(),
    )
    .map_err(|error| error.to_string())?;
    first_start::finish(&plan.dir).map_err(|error| error.to_string())?;
    if format == Format::Json {
        // Keep the cluster running even if stdout is closed.
        let _ = cli::print(&description.to_string());
    } else {
        print_instructions(&plan, resumed, alias_target().filter(|_| cargo_folder.is_none()), link);
    }
    shutdown.await;
    print_step("stopping");
    tokio::join!(stop(servers), members::stop_restarted(&plan.dir, &pids));
    Ok(())
}

/// Initialises the first voter, and lets the others join one after another.
async fn bootstrap(plan: &ClusterPlan, minting: Minting, recovery_kit: bool) -> Result<(), String> {
    let first = plan
        .nodes
        .iter()
        .find(|node| node.role == MemberRole::Voter)
        .expect("the plan has a voter");
    wait(first, WaitCondition::Responding).await?;
    print_step("initialising");
    let operators = cli::kit::operator_keys(&[plan.operator_key()]).map_err(|it| it.to_string())?;
    let bootstrapped = membership::initialise(&first.admin(), &operators, 1, Some(minting)).await?;
    files::write_credentials(plan, &bootstrapped).map_err(|error| error.to_string())?;
    wait(first, WaitCondition::Member).await?;
    wait_for_api(std::slice::from_ref(first), &bootstrapped.ca).await?;

    let client = Client::builder([first.address()])
        .ca_pem(bootstrapped.ca.clone())
        .token(bootstrapped.token.clone())
        .build()
        .map_err(|error| error.to_string())?;
    for node in plan.nodes.iter().filter(|node| node.name != first.name) {
        wait(node, WaitCondition::Responding).await?;
        print_step(&format!("{} joins", node.name));
        let token = membership::join_token(&client, &node.name, node.role).await?;
        let admin = node.admin();
        let addresses = vec![first.peer_address()];
        admin.join(&admin::Join { token, addresses, replace: false }).await?;
        membership::approve(&client, &node.name, &plan.operator_key(), START_TIMEOUT).await?;
    }
    wait_all(plan, WaitCondition::Member).await?;
    print_step("waiting until the nodes have caught up and hold the key encryption key");
    membership::wait_for_voters(&client, plan.nodes.len(), START_TIMEOUT).await?;
    wait_for_api(&plan.nodes, &bootstrapped.ca).await?;
    if recovery_kit {
        print_step("making a recovery kit");
        let out = plan.dir.join("recovery-kit");
        let new = NewKit { name: "dev".into(), shares: 3, threshold: 2, out };
        membership::recovery_kit(&first.address(), &bootstrapped, &operators, &new).await?;
    }
    Ok(())
}

/// Waits until these nodes serve a certificate from the cluster's CA, which a new member gets
/// shortly after it starts serving.
async fn wait_for_api(nodes: &[PlannedNode], ca: &str) -> Result<(), String> {
    let deadline = Instant::now() + START_TIMEOUT;
    for node in nodes.iter().filter(|node| !node.is_arbiter()) {
        let client = Client::builder([node.address()]).ca_pem(ca).build();
        let client = client.map_err(|error| error.to_string())?.pinned(0);
        while let Err(error) = client.health().await {
            if Instant::now() >= deadline {
                return Err(format!("the API of {} does not respond: {error}", node.name));
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
    Ok(())
}

/// Waits for the nodes of a restarted development cluster to serve. A node that fails to start
/// causes only a warning, because the cluster may work without it. Returns an error if all nodes
/// fail.
async fn resume(plan: &ClusterPlan, servers: &mut Servers) -> Result<(), String> {
    let deadline = Instant::now() + START_TIMEOUT;
    loop {
        let mut serving = 0;
        let mut failed = Vec::new();
        let mut starting = Vec::new();
        for (node, child) in plan.nodes.iter().zip(&mut servers.0) {
            let has_exited = !matches!(child.try_wait(), Ok(None));
            let phase = node.admin().node().await.map(|view| view.phase);
            match phase.as_deref() {
                _ if has_exited => failed.push(node),
                Ok("serving") => serving += 1,
                Ok("uninitialised" | AWAITING_PIN) => failed.push(node),
                Ok(_) | Err(_) => starting.push(node),
            }
        }
        if !starting.is_empty() && Instant::now() < deadline {
            tokio::time::sleep(Duration::from_millis(50)).await;
            continue;
        }
        if serving == 0 {
            let dir = plan.dir.display();
            return Err(format!("no node serves; see {dir}/n*/server.log"));
        }
        for node in failed.into_iter().chain(starting) {
            let log = node.dir.join("server.log");
            crate::logging::print_stderr(format_args!(
                "{} does not serve; see {}",
                node.name,
                log.display()
            ));
        }
        return Ok(());
    }
}

#[derive(Clone, Copy, PartialEq)]
enum WaitCondition {
    /// The node responds on its admin socket.
    Responding,
    /// The node is a member and sees a leader.
    Member,
}

async fn wait_all(plan: &ClusterPlan, until: WaitCondition) -> Result<(), String> {
    for node in &plan.nodes {
        wait(node, until).await?;
    }
    Ok(())
}

async fn wait(node: &PlannedNode, until: WaitCondition) -> Result<(), String> {
    let deadline = Instant::now() + START_TIMEOUT;
    let admin: AdminClient = node.admin();
    while Instant::now() < deadline {
        if let Ok(NodeView { phase, .. }) = admin.node().await
            && (until == WaitCondition::Responding || phase == "serving")
        {
            return Ok(());
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let log = node.dir.join("server.log");
    Err(format!("{} is not ready after {START_TIMEOUT:?}; see {}", node.name, log.display()))
}

fn print_step(step: &str) {
    let _ = writeln!(std::io::stderr(), "{step} ...");
}

fn print_instructions(
    plan: &ClusterPlan,
    resumed: bool,
    alias: Option<PathBuf>,
    link: Option<String>,
) {
    let (bold, plain) =
        if std::io::stdout().is_terminal() { ("\x1b[1m", "\x1b[0m") } else { ("", "") };
    let count = plan.nodes.len();
    let state = if resumed { "runs again" } else { "is ready" };
    let mut page = format!(
        "{bold}A cluster of {count} {state}.{plain} Ctrl-C stops it; the same command resumes it.\n"
    );
    for node in &plan.nodes {
        let address = if node.is_arbiter() {
            format!("arbiter: http://{}/v1/sys/health", node.admin_address())
        } else if node.role == MemberRole::Learner && !resumed {
            format!("{} (standby)", node.address())
        } else {
            node.address()
        };
        let _ = writeln!(page, "  {}  {address}", node.name);
    }
    if plan.hsm == SlotKind::Embedded {
        page += "The slots are embedded tokens: files, not HSMs. Do not keep real keys here.\n";
    }
    page += "The token and the AWS access key never expire, and the KMIP certificate lasts ten years.\n";
    if let Some(link) = link {
        let _ =
            writeln!(page, "\nThe console (`strongroom console` prints a new link):\n\n  {link}");
    }
    page += "\nIn another terminal:\n\n";
    if let Some(program) = alias {
        let _ = writeln!(page, "  alias strongroom={}", files::shell_quote(&program));
    }
    let _ = writeln!(page, "  source {}", files::shell_quote(&plan.dir.join("env")));
    page += "  strongroom key create demo\n";
    page += "  echo 'attack at dawn' | strongroom encrypt --key demo > message.sealed\n";
    page += "  strongroom decrypt message.sealed\n";
    page += "  strongroom status\n";
    let _ = writeln!(page, "  strongroom dev kill n1{}", members::data_dir_option(&plan.dir));
    page += "\n";
    for (clients, file) in [("AWS", "aws.env"), ("Vault", "vault.env"), ("KMIP", "kmip.env")] {
        let file = plan.dir.join(file);
        if file.exists() {
            let _ = writeln!(page, "For {clients} clients: source {}", files::shell_quote(&file));
        }
    }
    // Keep the cluster running even if stdout is closed.
    let _ = cli::print(&page);
}

/// Returns this executable's directory if it was started by `cargo run`, in which case `strongroom`
/// is probably not on the user's `PATH`.
fn cargo_output_folder() -> Option<PathBuf> {
    std::env::var_os("CARGO_PKG_NAME").filter(|package| package == env!("CARGO_PKG_NAME"))?;
    Some(std::env::current_exe().ok()?.parent()?.to_owned())
}

/// Returns this executable's path, unless `strongroom` on the `PATH` already resolves to it.
fn alias_target() -> Option<PathBuf> {
    let program = std::env::current_exe().ok()?;
    let path = std::env::var_os("PATH").unwrap_or_default();
    let on_path =
        std::env::split_paths(&path).find_map(|it| it.join("strongroom").canonicalize().ok());
    (on_path != program.canonicalize().ok()).then_some(program)
}
