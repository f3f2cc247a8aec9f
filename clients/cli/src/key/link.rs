//! The `key link` command, and the options that name a private key in a signing token.

use std::path::PathBuf;

use clap::{Args, ValueHint};
use client::Client;
use hex::FromHex;
use trust::SafeguardOverride;
use wire::{LinkConsent, LinkKey, LinkSource, LinkVersion};

use super::{create, show};
use crate::consent::{self, ReasonOption, SignerOptions};
use crate::input::values;
use crate::kit::operator_keys;
use crate::{CliError, GlobalOptions};

#[derive(Args, Debug)]
pub struct LinkOptions {
    /// The signing token that holds the private key, as the nodes' configuration names it
    #[arg(long, value_name = "NAME", requires = "token_object")]
    token: Option<String>,
    /// The label of the private key in the token
    #[arg(long, value_name = "LABEL", group = "token_object", requires = "token")]
    object: Option<String>,
    /// The `CKA_ID` of the private key in the token
    #[arg(long, value_name = "HEX", group = "token_object", requires = "token")]
    object_id: Option<String>,
    /// Fail unless the object's public key has this hash, as `key show` prints it
    #[arg(long, value_name = "HEX", requires = "token", value_parser = parse_hash)]
    public_key_hash: Option<[u8; 32]>,
    /// An operator's private key, to link a private key that the cluster has or once had; repeat
    /// for each signer on this machine. Also requires the policy actions `show_cluster` and
    /// `show_operators`
    // This has no environment variable, so that no operator consents without saying so.
    #[arg(
        long = "operator-key",
        allow_hyphen_values = true,
        value_name = "FILE",
        value_hint = ValueHint::FilePath,
        requires = "public_key_hash"
    )]
    operator_keys: Vec<PathBuf>,
    /// Collect signatures in this file, to pass between operators on different machines; valid for
    /// 23 hours
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, requires = "operator_keys")]
    change: Option<PathBuf>,
}

/// The `link` of a request, with the client that must send it.
pub(crate) struct SignedLink {
    pub(crate) source: LinkSource,
    pub(crate) client: Client,
    pub(crate) signers: SignerOptions,
}

impl LinkOptions {
    /// Builds the link for the key `key`, and adds the operators' signatures if there are any.
    /// Returns `None` without `--token`.
    pub(crate) async fn sign(
        self,
        client: &Client,
        global: &GlobalOptions,
        key: &str,
    ) -> Result<Option<SignedLink>, CliError> {
        let Some(token) = self.token else { return Ok(None) };
        let signers = SignerOptions {
            operator_keys: self.operator_keys,
            change: self.change,
            reason: ReasonOption { reason: global.reason.clone().filter(|text| !text.is_empty()) },
        };
        let mut source = LinkSource {
            token,
            object: self.object,
            object_id: self.object_id,
            public_key_hash: self.public_key_hash.map(hex::encode),
            consent: None,
        };
        if let Some(public_key_hash) = self.public_key_hash
            && !signers.operator_keys.is_empty()
        {
            let keys = operator_keys(&signers.operator_keys)?;
            let namespace = global.namespace_name().to_owned();
            let allows =
                vec![SafeguardOverride::LinkAgain { namespace, key: key.into(), public_key_hash }];
            let (statement, signatures) =
                consent::sign_overrides(client, allows, &keys, signers.change.as_deref()).await?;
            source.consent = Some(LinkConsent { statement, signatures });
        }
        Ok(Some(SignedLink { source, client: signers.add_reason_to(client)?, signers }))
    }
}

fn parse_hash(text: &str) -> Result<[u8; 32], &'static str> {
    <[u8; 32]>::from_hex(text).map_err(|_| "expected 64 hexadecimal digits")
}

#[derive(Args, Debug)]
#[command(mut_arg("token", |token| token.required(true)))]
pub struct Link {
    /// The name of the key
    name: String,
    #[command(flatten)]
    options: LinkOptions,
    /// Add a version to an existing linked key
    #[arg(long, conflicts_with_all = ["description", "labels", "deletion_protection"])]
    new_version: bool,
    /// Add and publish the version without using it yet; switch to it with `key primary`
    #[arg(long, requires = "new_version")]
    stage: bool,
    /// A free-text description of the key
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,
    /// A label of the key; repeat it for each
    #[arg(long = "label", value_name = "NAME=VALUE", value_parser = values::label)]
    labels: Vec<(String, String)>,
    /// Refuse to destroy the key until `key update` turns this off
    #[arg(long)]
    deletion_protection: bool,
}

impl Link {
    pub(super) async fn run(self, client: &Client, global: &GlobalOptions) -> Result<(), CliError> {
        let name = &self.name;
        let signed = self.options.sign(client, global, name).await?;
        let SignedLink { source: link, client, signers } = signed.expect("`--token` is required");
        let linked = if self.new_version {
            client.link_version(name, &LinkVersion { link, stage: self.stage }).await
        } else {
            let body = LinkKey {
                link,
                description: self.description,
                labels: (!self.labels.is_empty()).then(|| self.labels.into_iter().collect()),
                deletion_protection: self.deletion_protection.then_some(true),
                ..LinkKey::default()
            };
            client.link_key(name, &body).await
        };
        let key = match linked.inspect_err(|error| signers.advise(error)) {
            Ok(key) => key,
            Err(error) => return Err(create::with_release_tip(&client, name, error).await),
        };
        if self.stage {
            show::explain_staged(&key);
        }
        show::key(global, &key)
    }
}
