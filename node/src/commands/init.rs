//! `init`: bootstraps a cluster on the local node. If the nodes already did so automatically, it
//! fetches the bootstrap token and installs the user's operator keys instead.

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

use super::membership;
use super::shared::{CONFIG, ended, hand_out, text};
use super::sysexits::{Failed, Sysexits};
use crate::admin::{AdminClient, Claim, Claimed, Founding, Takeover, ToSign};
use crate::config::Config;
use crate::logging::say;
use crate::secret_file;

/// How long to wait for the expected members to start, find each other and bootstrap the cluster.
const FOUNDING: Duration = Duration::from_mins(10);
/// How long to wait for the local server to start.
const START: Duration = Duration::from_secs(30);
/// How long to wait for the other expected members once this node is serving. A DNS cache can hide
/// a new pod for 30 s, first from the bootstrapping node and then from the others.
const GATHERING: LongWait = LongWait::from_secs(90);
/// How long to retry installing the operator keys while other nodes are joining.
const TAKEOVER: Duration = Duration::from_mins(1);
const POLL: Duration = Duration::from_millis(200);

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
    /// With `within` (the default), you cannot grant yourself a role that you lack. With `open`,
    /// admins and operators can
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
    /// Print shell `export` lines instead of JSON
    #[arg(long)]
    shell: bool,
    /// On an automatically bootstrapped cluster, admit the expected members without approval again,
    /// including removed ones
    #[arg(long)]
    renew_grant: bool,
    #[command(flatten)]
    sysexits: Sysexits,
}

/// The JSON output of `init`.
#[derive(Serialize)]
struct Answer {
    #[serde(flatten)]
    founding: Founding,
    #[serde(skip_serializing_if = "Option::is_none")]
    operator_key: Option<String>,
}

pub(crate) async fn run(init: Init) -> ExitCode {
    let sysexits = init.sysexits;
    // Read the configuration first, so that an invalid one gets the exit code for a permanent
    // error.
    let outcome = match Config::read(&init.config) {
        Ok(config) => found(init, &config).await.map_err(Failed::from),
        Err(wrong) => Err(wrong.into()),
    };
    ended(sysexits, outcome)
}

async fn found(init: Init, config: &Config) -> Result<(), String> {
    let admin = AdminClient::of(&config.data_dir);
    init.check()?;
    admin.check()?;
    let gathering = if init.renew_grant { Duration::ZERO } else { GATHERING.duration() };
    let founded_itself = founded_itself(&admin, config.bootstrap.is_some(), gathering).await?;
    let is_missing = |path: &&PathBuf| cli::pem(path).is_none() && !path.exists();
    if let Some(Claimed::Stewardship { made: false, .. }) = founded_itself
        && let Some(missing) = init.operator_keys.iter().find(is_missing)
    {
        return Err(format!(
            "there is no operator key {}: this cluster already has operators, so you must use \
             one of their keys",
            missing.display()
        ));
    }
    let (keys, printed) = init.keys()?;
    let founding = if founded_itself.is_some() {
        if init.minting.is_some() {
            say(format_args!(
                "--minting changes nothing: this cluster was bootstrapped with `minting` from \
                 [bootstrap]. Use `strongroom cluster settings` to show or change it"
            ));
        }
        // A generated key that is not saved to a file is installed later, only after it has been
        // printed.
        if printed.is_none() {
            take_over(&admin, &keys, &init).await?;
        }
        if init.renew_grant {
            say(format_args!("the expected members can join without approval again"));
            return Ok(());
        }
        let Claimed::Founding(founding) = admin.claim(&Claim::FirstToken).await? else {
            return Err("unexpected response from the server".into());
        };
        founding
    } else {
        let founding = membership::initialise(&admin, &keys, init.threshold, init.minting).await?;
        say(format_args!("created the cluster {} with one node", founding.cluster_id));
        founding
    };
    say(format_args!("the bootstrap token has every role: create other tokens, then revoke it"));
    let is_printed = printed.is_some();
    let address = format!("https://{}", config.api.advertise);
    let operator_key = printed.map(|pem| pem.to_string());
    let answer = Answer { founding, operator_key };
    if init.shell {
        hand_out(&lines(&answer))?;
    } else {
        hand_out(&(serde_json::to_string_pretty(&answer).map_err(text)? + "\n"))?;
    }
    if founded_itself.is_some() && is_printed {
        take_over(&admin, &keys, &init).await.map_err(|why| {
            format!("the printed operator key was not installed; run this command again: {why}")
        })?;
    }
    admin.await_ready().await;
    if let Some(out) = init.recovery_kit {
        let new = NewKit {
            name: "recovery-kit".into(),
            shares: init.kit_shares,
            threshold: init.kit_threshold,
            out,
        };
        let made = membership::recovery_kit(&address, &answer.founding, &keys, &new).await?;
        say(format_args!(
            "made the recovery kit {}: give each share to a different person",
            made.id
        ));
        made.files.iter().for_each(|file| say(format_args!("  {}", file.display())));
    }
    Ok(())
}

impl Init {
    fn check(&self) -> Result<(), String> {
        let Self { operator_keys, threshold, kit_shares, kit_threshold, .. } = self;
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
                say(format_args!(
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
async fn founded_itself(
    admin: &AdminClient,
    expects: bool,
    gathering: Duration,
) -> Result<Option<Claimed>, String> {
    let (give_up, starts) = (Instant::now() + FOUNDING, Instant::now() + START);
    let mut gathered = None;
    let mut told = None;
    loop {
        let node = match admin.node().await {
            // The server may still be starting.
            Err(_) if expects && Instant::now() < starts => {
                tokio::time::sleep(POLL).await;
                continue;
            }
            Err(_) => admin.node_that_starts().await?,
            Ok(node) => node,
        };
        if !node.unattended {
            return Ok(None);
        }
        let why = match node.phase.as_str() {
            "serving" => {
                let found = admin.claim(&Claim::Look).await?;
                let missing = match &found {
                    Claimed::Stewardship { missing, admits: true, .. } => missing.join(", "),
                    Claimed::Stewardship { .. }
                    | Claimed::ToSign(_)
                    | Claimed::Done
                    | Claimed::Founding(_) => String::new(),
                };
                // Wait for all members, because a load balancer may send the user's next command to
                // any of them.
                if missing.is_empty() {
                    return Ok(Some(found));
                }
                let now = Instant::now();
                if now >= *gathered.get_or_insert(now + gathering) {
                    say(format_args!(
                        "warning: not serving yet: {missing}. `strongroom health` on each says why"
                    ));
                    return Ok(Some(found));
                }
                format!("not serving yet: {missing}")
            }
            phase => node.note.unwrap_or_else(|| format!("{} is {phase}", node.name)),
        };
        if Instant::now() >= give_up {
            return Err(format!("no cluster was bootstrapped within {FOUNDING:?}: {why}"));
        }
        if told.as_ref() != Some(&why) {
            say(format_args!("waiting: {why}"));
            told = Some(why);
        }
        tokio::time::sleep(POLL).await;
    }
}

/// Replaces the temporary operator key from an automatic bootstrap with the user's keys.
async fn take_over(admin: &AdminClient, keys: &[OperatorKey], init: &Init) -> Result<(), String> {
    let operators: Vec<String> = keys.iter().map(|key| STANDARD.encode(key.public().0)).collect();
    let (threshold, renew_grant) = (init.threshold, init.renew_grant);
    let prepare = Claim::Prepare { operators, threshold, renew_grant };
    let give_up = Instant::now() + TAKEOVER;
    // Retry, because a member that joins in between invalidates the prepared statement.
    while let Err(why) = sign(admin, keys, &prepare).await {
        if !why.contains("prepare") || Instant::now() >= give_up {
            return Err(why);
        }
        tokio::time::sleep(POLL).await;
    }
    Ok(())
}

async fn sign(admin: &AdminClient, keys: &[OperatorKey], prepare: &Claim) -> Result<(), String> {
    let Claimed::ToSign(to_sign) = admin.claim(prepare).await? else {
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
    let (by_operators, by_grant) = (signed(OPERATORS, operators)?, signed(GRANT, grant)?);
    let changes = operators.is_some();
    let takeover = Takeover { to_sign, operators: by_operators, grant: by_grant };
    admin.claim(&Claim::TakeOver(takeover)).await?;
    if changes {
        say(format_args!(
            "your keys are now the operator keys; the temporary key from the bootstrap is no \
             longer valid"
        ));
    }
    Ok(())
}

/// Formats the output as shell `export` lines. The CLI accepts PEM text instead of a path in these
/// variables.
fn lines(answer: &Answer) -> Zeroizing<String> {
    // No escaping is needed, because none of the values can contain a quote.
    let line = |name: &str, value: &str| format!("export {name}='{}'\n", value.trim_end());
    let Answer { founding, operator_key } = answer;
    let mut text = Zeroizing::new(String::with_capacity(4096));
    let addresses = founding.addresses.iter().map(|address| format!("https://{address}"));
    text.push_str(&line("STRONGROOM_ADDR", &addresses.collect::<Vec<_>>().join(",")));
    text.push_str(&line("STRONGROOM_TOKEN", &founding.token));
    text.push_str(&line("STRONGROOM_CACERT", &founding.ca));
    if let Some(key) = operator_key {
        text.push_str(&line("STRONGROOM_OPERATOR_KEY", key));
    }
    text
}
