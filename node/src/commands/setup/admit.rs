//! `setup admit`: writes an approved join token into the folder of each host or release that must join.

use cli::{CliError, GlobalOptions};
use client::Client;
use crypto::sign::{GRANT, OperatorKey};
use model_types::host::{Address, canonical};
use model_types::{Lineage, TokenId};
use trust::GrantStatement;
use wire::{
    Bytes64, ClusterStatus, CreateJoinToken, GrantJoins, JoinTokenStatus, Patch, SettingsPatch,
    Span, Time,
};
use zeroize::Zeroizing;

use super::connection::{Connection, Credentials};
use super::description::{Description, Role};
use super::folder::{self, Folder, GeneratedFile, in_file};
use super::host_files::{CONFIG_FILE, JOIN_TOKEN_FILE};
use super::layout::{Layout, Platform, Target};
use super::release_files::{self, JOIN_SECRET_FILE, VALUES_FILE};
use super::signatures::{Request, Signers, missing_signatures};
use super::{Deployment, backup_keys};

/// Long enough to collect signatures, but anyone with the token can join until then.
const TOKEN_TTL: Span = Span::from_hours(8);
/// A token from an earlier run must leave this much time for the installation.
const TIME_LEFT_MIN: Span = Span(10 * 60 * 1000);

#[derive(clap::Args, Debug)]
pub(crate) struct Admit {
    #[command(flatten)]
    deployment: Deployment,
    /// The hosts or releases to admit, even if they replace members; default: those that were
    /// generated to join, and are not members yet
    #[arg(value_name = "NAME")]
    names: Vec<String>,
    #[command(flatten)]
    credentials: Credentials,
}

/// A join token with the private key of its grant, which the cluster never sees.
struct JoinSecret {
    text: Zeroizing<String>,
    token: TokenId,
    lineage: Lineage,
    grant_key: [u8; 32],
}

impl Admit {
    pub(super) async fn run(self, global: GlobalOptions) -> Result<(), CliError> {
        let folder = Folder::open(&self.deployment.out)?;
        self.credentials.save(&folder)?;
        let description = Description::read(&self.deployment.file)?;
        let layout = Layout::new(&description)?;
        let mut targets = layout.select(&self.names)?;
        let not_generated = |target: &Target<'_>| {
            let reason =
                format!("run `strongroom setup generate` with `--join {}` first", target.name);
            in_file(&folder.path(target.name), reason)
        };
        for target in &targets {
            if !has_section(target, &folder, "join")? {
                return Err(not_generated(target));
            }
        }
        let Connection { client, status, .. } = Connection::open(&layout, &folder, global).await?;
        for target in layout.targets.iter().filter(|_| self.names.is_empty()) {
            if is_member(target, &status) {
                continue;
            }
            if has_section(target, &folder, "join")? {
                targets.push(target);
            } else if !has_section(target, &folder, "bootstrap")? {
                return Err(not_generated(target));
            }
        }
        if targets.is_empty() {
            return cli::print(
                "No host or release needs a join token. To replace a member, name it.",
            );
        }
        backup_keys::check_members(&description, &layout, &folder, &status)?;
        let signers = Signers::load(&client, &folder, &self.deployment.operator_keys).await?;
        let mut is_complete = true;
        for target in targets {
            is_complete &= admit(&client, &signers, &folder, target).await?;
        }
        if is_complete { Ok(()) } else { Err(missing_signatures()) }
    }
}

pub(super) fn is_member(target: &Target<'_>, status: &ClusterStatus) -> bool {
    target.nodes.iter().all(|node| status.nodes.iter().any(|member| member.name == node.name))
}

/// Returns whether the target's files make it wait for a join token that `admit` has not written yet.
pub(super) fn lacks_join_token(target: &Target<'_>, folder: &Folder) -> Result<bool, CliError> {
    let has_token = [JOIN_TOKEN_FILE, JOIN_SECRET_FILE]
        .iter()
        .any(|name| folder.path(target.name).join(name).exists());
    Ok(!has_token && has_section(target, folder, "join")?)
}

/// Returns whether the target's generated configuration or values have this section.
fn has_section(target: &Target<'_>, folder: &Folder, section: &str) -> Result<bool, CliError> {
    let (name, heading) = match target.platform {
        Platform::Host(_) => (CONFIG_FILE, format!("[{section}]")),
        Platform::Release(_) => (VALUES_FILE, format!("  \"{section}\": {{")),
    };
    let file = folder.path(target.name).join(name);
    Ok(file.exists() && folder::read(&file)?.lines().any(|line| line == heading))
}

/// Returns `false` if signatures are missing.
async fn admit(
    client: &Client,
    signers: &Signers,
    folder: &Folder,
    target: &Target<'_>,
) -> Result<bool, CliError> {
    let (secret, status) = join_token(client, folder, target).await?;
    if !status.auto_approve {
        let statement = GrantStatement {
            lineage: secret.lineage,
            token: secret.token,
            key: secret.grant_key,
            name: status.name,
            name_pattern: status.name_pattern,
            zone: status.zone,
            role: target.role.into(),
            uses: status.uses_left,
            expires_at: model_types::Time(status.expires_at.0),
        }
        .to_bytes();
        let file_name = &format!("admit-{}", target.name);
        let fingerprint = hex::encode(secret.grant_key);
        let request = Request { file_name, domain: GRANT, statement: &statement, fingerprint };
        let Some(signatures) = signers.sign(&request)? else { return Ok(false) };
        client
            .grant_joins(&status.id, &GrantJoins { statement: Bytes64(statement), signatures })
            .await?;
    }
    allow_certificate_names(client, target).await?;
    let file = match target.platform {
        Platform::Host(_) => GeneratedFile::new(JOIN_TOKEN_FILE, secret.text.as_str()),
        Platform::Release(release) => release_files::join_secret(release, &secret.text),
    };
    let path = folder.path(target.name).join(file.name);
    folder::replace(&path, &file.bytes)?;
    cli::print(&format!(
        "{}: install {} before {}",
        path.display(),
        target.name,
        status.expires_at
    ))?;
    Ok(true)
}

/// Returns the token from an earlier run if it is still usable, and otherwise creates one.
async fn join_token(
    client: &Client,
    folder: &Folder,
    target: &Target<'_>,
) -> Result<(JoinSecret, JoinTokenStatus), CliError> {
    let (name, name_pattern) = match target.platform {
        Platform::Host(_) => (Some(target.name.to_owned()), None),
        Platform::Release(_) => (None, Some(format!("{}-*", target.name))),
    };
    let uses = u32::try_from(target.nodes.len()).unwrap_or(u32::MAX);
    let role = target.role.into();
    let find = async |text: Zeroizing<String>| {
        let Some(secret) = JoinSecret::parse(text) else { return Ok(None) };
        let is_usable = |status: &JoinTokenStatus| {
            status.id == secret.token.to_string()
                && status.role == role
                && status.uses_left == uses
                && status.expires_at.0 > Time::now().0 + TIME_LEFT_MIN.as_millis()
        };
        let status = client.join_tokens().await?.into_iter().find(is_usable);
        Ok::<_, CliError>(status.map(|status| (secret, status)))
    };
    let file = folder.secret(&format!("join/{}", target.name));
    if file.exists()
        && let Some(found) = find(folder::read(&file)?).await?
    {
        return Ok(found);
    }
    let request = CreateJoinToken {
        name,
        name_pattern,
        zone: None,
        role: Some(role),
        uses: Some(uses),
        ttl: TOKEN_TTL,
        auto_approve: None,
    };
    let created = client.create_join_token(&request).await?;
    let mut seed = Zeroizing::new([0; 32]);
    crypto::random(seed.as_mut()).map_err(CliError::local)?;
    let text = Zeroizing::new(format!("{}.{}", created.token, hex::encode(seed.as_slice())));
    folder::replace(&file, text.as_bytes())?;
    find(text).await?.ok_or_else(|| CliError::local("the cluster does not list the new join token"))
}

/// Returns the names that the target requests in its certificates, besides its own name and address.
pub(super) fn certificate_names(target: &Target<'_>) -> Vec<String> {
    let mut wanted = target.settings.list("api.names");
    for key in ["aws.advertise", "kmip.advertise", "vault.advertise"] {
        let address =
            target.settings.text(key).and_then(|text| Address::parse_url(text, "https").ok());
        wanted.extend(address.map(|address| address.host));
    }
    if let Platform::Release(release) = target.platform
        && target.role != Role::Arbiter
    {
        wanted.extend(release_files::service_names(release, &target.settings));
    }
    wanted.iter().filter_map(|name| canonical(name).ok()).collect()
}

/// Lets the cluster's CA put the target's [`certificate_names`] in its certificates.
pub(super) async fn allow_certificate_names(
    client: &Client,
    target: &Target<'_>,
) -> Result<(), CliError> {
    let mut names = client.settings().await?.certificate_names;
    let allowed = names.len();
    for name in certificate_names(target) {
        if !names.contains(&name) {
            names.push(name);
        }
    }
    if names.len() > allowed {
        let patch =
            SettingsPatch { certificate_names: Patch::Set(names), ..SettingsPatch::default() };
        client.update_settings(&patch).await?;
    }
    Ok(())
}

impl JoinSecret {
    fn parse(text: Zeroizing<String>) -> Option<Self> {
        let parts: Vec<_> = text.trim().split('.').collect();
        let [_, token, _, lineage, _, seed_text] = parts.as_slice() else { return None };
        let mut seed = Zeroizing::new([0; 32]);
        hex::decode_to_slice(seed_text, seed.as_mut()).ok()?;
        let grant_key = OperatorKey::from_seed(&seed).public().0;
        Some(Self {
            token: TokenId::parse(token)?,
            lineage: Lineage::parse(lineage)?,
            grant_key,
            text,
        })
    }
}
