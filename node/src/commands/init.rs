//! `init`: founds a cluster on the node that runs here. Where the nodes founded it by themselves, it
//! hands over what its founder would have been given: the first token, and the operators' place.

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

/// For the expected members to start, find one another and found.
const FOUNDING: Duration = Duration::from_mins(10);
/// For the server to be there at all.
const START: Duration = Duration::from_secs(30);
/// For the other expected members to serve, once this node does. A DNS cache can hide a new pod for 30 s, first
/// from the founder and then from the others.
const GATHERING: LongWait = LongWait::from_secs(90);
/// For a takeover while others join.
const TAKEOVER: Duration = Duration::from_mins(1);
const POLL: Duration = Duration::from_millis(200);

#[derive(clap::Args, Debug)]
pub(crate) struct Init {
    /// The configuration of the server that runs here
    #[arg(long, value_name = "F", env = CONFIG)]
    config: PathBuf,
    /// An operator's private key (PKCS#8 PEM, Ed25519); once for each operator. Made where there is
    /// no such file; `-` makes one that is printed with the answer, and written nowhere
    #[arg(
        long = "operator-key",
        env = "STRONGROOM_OPERATOR_KEY",
        hide_env_values = true,
        allow_hyphen_values = true,
        value_name = "FILE",
        required = true
    )]
    operator_keys: Vec<PathBuf>,
    /// How many operators have to sign for a new member
    #[arg(long, default_value_t = 1)]
    threshold: u16,
    /// `within` (the default): nobody can give himself a role that he lacks. `open`: admins and
    /// operators can
    #[arg(long, value_name = "within|open")]
    minting: Option<Minting>,
    /// Make a recovery kit as well, and write its shares into this directory
    #[arg(long, value_name = "DIR")]
    recovery_kit: Option<PathBuf>,
    /// Into how many shares the recovery kit is split
    #[arg(long, value_name = "N", default_value_t = 5, requires = "recovery_kit")]
    kit_shares: u8,
    /// How many of them bring it back
    #[arg(long, value_name = "M", default_value_t = 3, requires = "recovery_kit")]
    kit_threshold: u8,
    /// Print lines for a shell to source, in place of JSON
    #[arg(long)]
    shell: bool,
    /// On a cluster that founded itself: let the expected members in without a person again, those too
    /// whom a person removed
    #[arg(long)]
    renew_grant: bool,
    #[command(flatten)]
    sysexits: Sysexits,
}

/// What is printed.
#[derive(Serialize)]
struct Answer {
    #[serde(flatten)]
    founding: Founding,
    #[serde(skip_serializing_if = "Option::is_none")]
    operator_key: Option<String>,
}

pub(crate) async fn run(init: Init) -> ExitCode {
    let sysexits = init.sysexits;
    // Looked at first: a configuration that is refused is no trouble that passes.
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
            "there is no operator key {}, and none is made: this cluster has operators, and one of \
             their keys is needed",
            missing.display()
        ));
    }
    let (keys, printed) = init.keys()?;
    let founding = if founded_itself.is_some() {
        if init.minting.is_some() {
            say(format_args!(
                "--minting changes nothing: this cluster founded itself with `minting` of [bootstrap]. \
                 `strongroom cluster settings` shows and changes it"
            ));
        }
        // A key that is only printed must be in somebody's hands before it is in force.
        if printed.is_none() {
            take_over(&admin, &keys, &init).await?;
        }
        if init.renew_grant {
            say(format_args!("the expected members are let in without a person again"));
            return Ok(());
        }
        let Claimed::Founding(founding) = admin.claim(&Claim::FirstToken).await? else {
            return Err("the server answered something else".into());
        };
        founding
    } else {
        let founding = membership::initialise(&admin, &keys, init.threshold, init.minting).await?;
        say(format_args!("the cluster {} stands, on one node", founding.cluster_id));
        founding
    };
    say(format_args!("its bootstrap token has every role: make others, then revoke it"));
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
            format!("the operator key that was printed is not in force, run this again: {why}")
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
        say(format_args!("made the recovery kit {}: give each share to another person", made.id));
        made.files.iter().for_each(|file| say(format_args!("  {}", file.display())));
    }
    Ok(())
}

impl Init {
    fn check(&self) -> Result<(), String> {
        let Self { operator_keys, threshold, kit_shares, kit_threshold, .. } = self;
        if !(1..=*kit_shares).contains(kit_threshold) {
            return Err(format!(
                "--kit-threshold {kit_threshold} does not fit {kit_shares} shares"
            ));
        }
        if !(1..=operator_keys.len()).contains(&usize::from(*threshold)) {
            let keys = operator_keys.len();
            return Err(format!("--threshold {threshold} does not fit {keys} operator keys"));
        }
        Ok(())
    }

    /// The operators' keys, and the text of the one that is to be printed.
    fn keys(&self) -> Result<(Vec<OperatorKey>, Option<Zeroizing<String>>), String> {
        let mut printed = None;
        let mut keys = Vec::new();
        for path in &self.operator_keys {
            if path.as_os_str() == "-" {
                let key = OperatorKey::generate().map_err(|error| error.to_string())?;
                if printed.replace(key.to_pem()).is_some() {
                    return Err("--operator-key - makes one key: name files for more".into());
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

/// Waits for a founding that is under way. `None` where that is left to a person.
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
            // The server may be starting beside this command.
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
                // The next command may go through a balancer to any member.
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
            return Err(format!("no cluster was founded in {FOUNDING:?}: {why}"));
        }
        if told.as_ref() != Some(&why) {
            say(format_args!("waiting: {why}"));
            told = Some(why);
        }
        tokio::time::sleep(POLL).await;
    }
}

/// Puts the operators in the place of the key that was made on the spot.
async fn take_over(admin: &AdminClient, keys: &[OperatorKey], init: &Init) -> Result<(), String> {
    let operators: Vec<String> = keys.iter().map(|key| STANDARD.encode(key.public().0)).collect();
    let (threshold, renew_grant) = (init.threshold, init.renew_grant);
    let prepare = Claim::Prepare { operators, threshold, renew_grant };
    let give_up = Instant::now() + TAKEOVER;
    // While members come, what was to be signed a moment ago is not enough any more.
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
        return Err("the server answered something else".into());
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
            "the operators are those whose keys you gave; the key made on the spot is worthless"
        ));
    }
    Ok(())
}

/// For a shell to source. The command line takes PEM in the place of a path in these variables.
fn lines(answer: &Answer) -> Zeroizing<String> {
    // None of these has a quote in it.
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
