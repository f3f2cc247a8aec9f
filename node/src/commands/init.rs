//! `strongroom init`: bootstraps a cluster on the local node. If the nodes have already formed a
//! cluster automatically, it instead installs the user's operator keys and fetches the cluster's
//! first API token.

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cli::kit::{NewKit, operator_key};
use crypto::sign::{GRANT, OPERATORS, OperatorKey};
use model_types::{LongWait, Minting};
use serde::Serialize;
use tokio::time::Instant;
use zeroize::Zeroizing;

use super::shared::{CONFIG, exit_code_with, export_lines, print_secret, text};
use super::sysexits::{CommandError, Sysexits};
use super::{dual_control, membership};
use crate::admin::{AdminClient, BootstrapResponse, ClaimRequest, ClaimResponse, Takeover, ToSign};
use crate::config::Config;
use crate::logging::print_stderr;
use crate::secret_file;

/// How long to wait for the expected members to start, find each other and bootstrap the cluster.
const BOOTSTRAP_TIMEOUT: Duration = Duration::from_mins(10);
/// How long to wait for the local server to start.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(30);
/// How long `init` waits for the other configured nodes to join once this node is serving. It
/// allows for two DNS cache delays of 30 s each: before the first node can resolve a new pod, and
/// before the other nodes can.
const MEMBERS_TIMEOUT: LongWait = LongWait::from_secs(90);
/// How long to retry installing the operator keys while other nodes are joining.
const TAKEOVER_TIMEOUT: Duration = Duration::from_mins(1);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

#[derive(clap::Args, Debug)]
pub(crate) struct Init {
    /// The configuration file of the local node
    #[arg(long, value_name = "F", env = CONFIG)]
    config: PathBuf,
    /// An operator's private key (PKCS#8 PEM, Ed25519), created if the file is missing; repeat for
    /// each operator. `-` generates a key that is only printed, not saved
    #[arg(
        long = "operator-key",
        env = "STRONGROOM_OPERATOR_KEY",
        hide_env_values = true,
        allow_hyphen_values = true,
        value_name = "FILE",
        required = true
    )]
    operator_keys: Vec<PathBuf>,
    /// How many operators must sign to admit a new member
    #[arg(long, default_value_t = 1)]
    threshold: u16,
    /// Whether admins and operators may grant themselves roles that they lack (`open`) or not
    /// (`within`, the default)
    #[arg(long, value_name = "within|open")]
    minting: Option<Minting>,
    /// Also create a recovery kit, and write its shares into this directory
    #[arg(long, value_name = "DIR")]
    recovery_kit: Option<PathBuf>,
    /// The number of shares to split the recovery kit into
    #[arg(long, value_name = "N", default_value_t = 5, requires = "recovery_kit")]
    kit_shares: u8,
    /// The number of shares needed to restore the recovery kit
    #[arg(long, value_name = "M", default_value_t = 3, requires = "recovery_kit")]
    kit_threshold: u8,
    /// Create two administrators in place of the bootstrap token, and make destroying and exporting
    /// keys, widening access and changing audit sinks wait for a second person's approval
    #[arg(long, conflicts_with_all = ["shell", "minting", "renew_grant"])]
    dual_control: bool,
    /// The name of an administrator; repeat for each
    #[arg(long = "administrator", value_name = "NAME", requires = "dual_control", default_values = ["admin-1", "admin-2"], value_parser = super::recover_access::name)]
    administrators: Vec<model_types::Name>,
    /// Print shell `export` lines instead of JSON
    #[arg(long)]
    shell: bool,
    /// On an automatically bootstrapped cluster, once more let the nodes listed in `[bootstrap]`
    /// join without approval, even those that were removed
    #[arg(long)]
    renew_grant: bool,
    #[command(flatten)]
    sysexits: Sysexits,
}

/// The JSON output of `init`.
#[derive(Serialize)]
struct InitOutput {
    #[serde(flatten)]
    founding: BootstrapResponse,
    #[serde(skip_serializing_if = "Option::is_none")]
    operator_key: Option<String>,
}

pub(crate) async fn run(init: Init) -> ExitCode {
    let sysexits = init.sysexits;
    // Read the configuration file first, so that an invalid one produces the exit code that tells
    // systemd not to retry.
    let outcome = match Config::read(&init.config) {
        Ok(config) => bootstrap(init, &config).await.map_err(CommandError::from),
        Err(error) => Err(error.into()),
    };
    exit_code_with(sysexits, outcome)
}

async fn bootstrap(init: Init, config: &Config) -> Result<(), String> {
    if config.is_arbiter() || config.join.is_some() {
        return Err(format!(
            "{} is configured to join a cluster, as an arbiter or with [join]: run `init` on another node",
            config.name
        ));
    }
    let admin = AdminClient::new(&config.data_dir);
    init.check()?;
    admin.check_access()?;
    let members_timeout =
        if init.renew_grant { Duration::ZERO } else { MEMBERS_TIMEOUT.duration() };
    let auto_bootstrap =
        wait_for_auto_bootstrap(&admin, config.bootstrap.is_some(), members_timeout).await?;
    let is_missing = |path: &&PathBuf| cli::pem(path).is_none() && !path.exists();
    if let Some(ClaimResponse::Stewardship { made: false, .. }) = auto_bootstrap
        && let Some(missing) = init.operator_keys.iter().find(is_missing)
    {
        return Err(format!(
            "there is no operator key {}: this cluster already has operators, so you must use \
             one of their keys",
            missing.display()
        ));
    }
    let (keys, printed) = init.keys()?;
    let grant = if init.renew_grant { Grant::Renew } else { Grant::Keep };
    let bootstrapped = if auto_bootstrap.is_some() {
        if init.minting.is_some() {
            print_stderr(format_args!(
                "--minting changes nothing: this cluster was bootstrapped with `minting` from \
                 [bootstrap]. Use `strongroom cluster settings` to show or change it"
            ));
        }
        // Install the operator keys now only if all of them are saved in files. A key generated by
        // `--operator-key -` exists only in memory, so it is installed later, once it has been
        // printed and cannot be lost.
        if printed.is_none() {
            take_over(&admin, &keys, init.threshold, grant).await?;
        }
        if init.renew_grant {
            print_stderr(format_args!("the expected members can join without approval again"));
            return Ok(());
        }
        let ClaimResponse::Founding(bootstrapped) = admin.claim(&ClaimRequest::FirstToken).await?
        else {
            return Err("unexpected response from the server".into());
        };
        bootstrapped
    } else {
        let bootstrapped =
            membership::initialise(&admin, &keys, init.threshold, init.minting).await?;
        print_stderr(format_args!("created the cluster {} with one node", bootstrapped.cluster_id));
        bootstrapped
    };
    let is_printed = printed.is_some();
    let address = format!("https://{}", config.api_address());
    let operator_key = printed.map(|pem| pem.to_string());
    let output = InitOutput { founding: bootstrapped, operator_key };
    if !init.dual_control {
        print_stderr(format_args!(
            "the bootstrap token has every role and never expires: create other tokens, then revoke it"
        ));
    }
    let mut bootstrap_client = None;
    if init.dual_control {
        admin.await_ready().await;
        let client = bootstrap_client
            .insert(membership::bootstrap_client(&address, &output.founding).await?);
        let administrators =
            dual_control::enable(&admin, client, &keys, &init.administrators).await;
        let administrators = administrators.map_err(|reason| format!("the cluster exists, but dual control was not set up: {reason}. Get a token with `strongroom recover-access`"))?;
        let mut json = serde_json::to_value(&output).map_err(text)?;
        json.as_object_mut().and_then(|it| it.remove("token"));
        json["administrators"] = serde_json::to_value(administrators).map_err(text)?;
        print_stderr(format_args!(
            "each token has every role and never expires: give each to its own person, and keep no copy"
        ));
        print_secret(&format!("{json:#}\n"))?;
    } else if init.shell {
        print_secret(&shell_exports(&output))?;
    } else {
        print_secret(&(serde_json::to_string_pretty(&output).map_err(text)? + "\n"))?;
    }
    if auto_bootstrap.is_some() && is_printed {
        take_over(&admin, &keys, init.threshold, grant).await.map_err(|reason| {
            format!("the printed operator key was not installed; run this command again: {reason}")
        })?;
    }
    admin.await_ready().await;
    let kit = async {
        let Some(out) = init.recovery_kit else { return Ok(()) };
        let new = NewKit {
            name: "recovery-kit".into(),
            shares: init.kit_shares,
            threshold: init.kit_threshold,
            out,
        };
        let created_kit = membership::recovery_kit(&address, &output.founding, &keys, &new).await?;
        print_stderr(format_args!(
            "made the recovery kit {}: give each share to a different person",
            created_kit.id
        ));
        created_kit
            .files
            .iter()
            .for_each(|file| print_stderr(format_args!("  {}", file.display())));
        Ok(())
    };
    let kit = kit.await;
    // The token was never shown, but would count as one more person.
    if let Some(client) = bootstrap_client {
        let id = output.founding.token.split('.').nth(1).unwrap_or_default();
        client
            .revoke_token(id)
            .await
            .map_err(|error| format!("the bootstrap token {id} was not revoked: {error}"))?;
    }
    kit
}

impl Init {
    fn check(&self) -> Result<(), String> {
        let Self { operator_keys, threshold, kit_shares, kit_threshold, .. } = self;
        let names: std::collections::BTreeSet<_> = self.administrators.iter().collect();
        if names.len() < 2 || names.len() < self.administrators.len() {
            return Err("--administrator must be given at least twice, with different names".into());
        }
        if self.dual_control && operator_keys.iter().any(|it| it.as_os_str() == "-") {
            return Err(
                "--dual-control needs operator keys in files, not `--operator-key -`".into()
            );
        }
        if !(1..=*kit_shares).contains(kit_threshold) {
            return Err(format!(
                "--kit-threshold {kit_threshold} must be between 1 and the number of shares \
                 ({kit_shares})"
            ));
        }
        if !(1..=operator_keys.len()).contains(&usize::from(*threshold)) {
            let keys = operator_keys.len();
            return Err(format!(
                "--threshold {threshold} must be between 1 and the number of operator keys \
                 ({keys})"
            ));
        }
        Ok(())
    }

    /// Loads or generates the operator keys. Also returns the PEM of the key generated for
    /// `--operator-key -`.
    fn keys(&self) -> Result<(Vec<OperatorKey>, Option<Zeroizing<String>>), String> {
        let mut printed = None;
        let mut keys = Vec::new();
        for path in &self.operator_keys {
            if path.as_os_str() == "-" {
                let key = OperatorKey::generate().map_err(|error| error.to_string())?;
                if printed.replace(key.to_pem()).is_some() {
                    return Err(
                        "`--operator-key -` can be given only once: use files for the other keys"
                            .into(),
                    );
                }
                keys.push(key);
                continue;
            }
            if cli::pem(path).is_none() && !path.exists() {
                let key = OperatorKey::generate().map_err(|error| error.to_string())?;
                secret_file::write(path, key.to_pem().as_bytes())
                    .map_err(|error| format!("{}: {error}", path.display()))?;
                print_stderr(format_args!(
                    "made the operator key {}: keep it away from the nodes",
                    path.display()
                ));
            }
            keys.push(operator_key(path).map_err(|error| error.to_string())?);
        }
        Ok((keys, printed))
    }
}

/// Waits for an automatic bootstrap to finish. Returns `None` if the node is not configured for
/// one.
async fn wait_for_auto_bootstrap(
    admin: &AdminClient,
    is_configured: bool,
    members_timeout: Duration,
) -> Result<Option<ClaimResponse>, String> {
    let deadline = Instant::now() + BOOTSTRAP_TIMEOUT;
    let startup_deadline = Instant::now() + STARTUP_TIMEOUT;
    let mut members_deadline = None;
    let mut reported = None;
    loop {
        let node = match admin.node().await {
            // The server may still be starting.
            Err(_) if is_configured && Instant::now() < startup_deadline => {
                tokio::time::sleep(POLL_INTERVAL).await;
                continue;
            }
            Err(_) => admin.wait_for_node().await?,
            Ok(node) if node.phase == crate::admin::AWAITING_SEAL => admin.wait_for_node().await?,
            Ok(node) => node,
        };
        if !node.unattended {
            return Ok(None);
        }
        let reason = match node.phase.as_str() {
            "serving" => {
                let status = admin.claim(&ClaimRequest::Look).await?;
                let missing = match &status {
                    ClaimResponse::Stewardship { missing, admits: true, .. } => missing.join(", "),
                    ClaimResponse::Stewardship { .. }
                    | ClaimResponse::ToSign(_)
                    | ClaimResponse::Done
                    | ClaimResponse::Founding(_) => String::new(),
                };
                // Wait for all members, because a load balancer may send the user's next command to
                // any of them.
                if missing.is_empty() {
                    return Ok(Some(status));
                }
                let now = Instant::now();
                if now >= *members_deadline.get_or_insert(now + members_timeout) {
                    print_stderr(format_args!(
                        "warning: not serving yet: {missing}. `strongroom health` on each says why"
                    ));
                    return Ok(Some(status));
                }
                format!("not serving yet: {missing}")
            }
            phase => node.note.unwrap_or_else(|| format!("{} is {phase}", node.name)),
        };
        if Instant::now() >= deadline {
            return Err(format!(
                "no cluster was bootstrapped within {BOOTSTRAP_TIMEOUT:?}: {reason}"
            ));
        }
        if reported.as_ref() != Some(&reason) {
            print_stderr(format_args!("waiting: {reason}"));
            reported = Some(reason);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Lets the other nodes in `[bootstrap]` join a restored cluster, and waits for them.
pub(super) async fn readmit_expected(
    admin: &AdminClient,
    keys: &[OperatorKey],
) -> Result<(), String> {
    wait_for_auto_bootstrap(admin, true, Duration::ZERO).await?;
    // The threshold applies only if the operators change, and these keys are the cluster's own.
    take_over(admin, keys, 1, Grant::Renew).await?;
    wait_for_auto_bootstrap(admin, true, MEMBERS_TIMEOUT.duration()).await.map(drop)
}

/// What happens to the grant with which the nodes in `[bootstrap]` join.
#[derive(Clone, Copy, PartialEq)]
enum Grant {
    Keep,
    Renew,
}

/// Replaces the temporary operator key from an automatic bootstrap with the user's keys.
async fn take_over(
    admin: &AdminClient,
    keys: &[OperatorKey],
    threshold: u16,
    grant: Grant,
) -> Result<(), String> {
    let operators: Vec<String> = keys.iter().map(|key| STANDARD.encode(key.public().0)).collect();
    let renew_grant = grant == Grant::Renew;
    let prepare = ClaimRequest::Prepare { operators, threshold, renew_grant };
    let deadline = Instant::now() + TAKEOVER_TIMEOUT;
    // The signed operator change lists the current members, so it is rejected if a node joins
    // before it is submitted. Retry in that case, recognized by the word "prepare" in the error
    // (see `model/src/members/operators.rs`).
    while let Err(reason) = sign(admin, keys, &prepare).await {
        if !reason.contains("prepare") || Instant::now() >= deadline {
            return Err(reason);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

async fn sign(
    admin: &AdminClient,
    keys: &[OperatorKey],
    prepare: &ClaimRequest,
) -> Result<(), String> {
    let ClaimResponse::ToSign(to_sign) = admin.claim(prepare).await? else {
        return Err("unexpected response from the server".into());
    };
    let ToSign { operators, grant } = &to_sign;
    if operators.is_none() && grant.is_none() {
        return Ok(());
    }
    let signed = |domain: &str, text: &Option<String>| -> Result<Vec<String>, String> {
        let Some(text) = text else { return Ok(Vec::new()) };
        let bytes = STANDARD.decode(text).map_err(|error| error.to_string())?;
        Ok(keys.iter().map(|key| STANDARD.encode(key.sign(domain, &bytes))).collect())
    };
    let operator_signatures = signed(OPERATORS, operators)?;
    let grant_signatures = signed(GRANT, grant)?;
    let changes = operators.is_some();
    let takeover = Takeover { to_sign, operators: operator_signatures, grant: grant_signatures };
    admin.claim(&ClaimRequest::TakeOver(takeover)).await?;
    if changes {
        print_stderr(format_args!(
            "your keys are now the operator keys; the temporary key from the bootstrap is no \
             longer valid"
        ));
    }
    Ok(())
}

/// Formats the result of `init` as shell `export` lines. Certificates and keys are included as PEM
/// text, which the CLI accepts in place of a file path.
fn shell_exports(output: &InitOutput) -> Zeroizing<String> {
    let InitOutput { founding: bootstrapped, operator_key } = output;
    let addresses = bootstrapped.addresses.iter().map(|address| format!("https://{address}"));
    export_lines(&[
        ("STRONGROOM_ADDR", Some(&addresses.collect::<Vec<_>>().join(","))),
        ("STRONGROOM_TOKEN", Some(&bootstrapped.token)),
        ("STRONGROOM_CACERT", Some(&bootstrapped.ca)),
        ("STRONGROOM_OPERATOR_KEY", operator_key.as_deref()),
    ])
}
