//! The `agree`, `encapsulate`, `decapsulate`, `derive` and `data-key-pair` commands, which use a
//! key to produce a secret for the caller.

use std::path::PathBuf;

use clap::{Args, ValueHint};
use wire::{Algorithm, DataKeyPairRequest, SharedSecret};

use crate::choice::one_of;
use crate::display::binary::{BinaryOutput, OutputOptions, with_key_version};
use crate::display::output::{facts, notice, warn_if_compromised};
use crate::display::target::STDIO_PATH;
use crate::{CliError, GlobalOptions, input::user_file};

/// Options that select a key version and the destination of the resulting secret.
#[derive(Args, Debug)]
struct SecretOptions {
    /// The name of the key
    #[arg(long, short)]
    key: String,
    /// The key version: its number, or `primary`; required once the key has had several
    #[arg(long, value_parser = wire::parse_version)]
    version: Option<u32>,
    #[command(flatten)]
    out: OutputOptions,
}

#[derive(Args, Debug)]
pub struct Agree {
    #[command(flatten)]
    maker: SecretOptions,
    /// A file with the public key of the other party: PEM, DER, raw or base64; `-` for stdin
    #[arg(default_value = STDIO_PATH, value_hint = ValueHint::FilePath)]
    public_key: PathBuf,
}

#[derive(Args, Debug)]
pub struct Encapsulate {
    /// The name of the key
    #[arg(long, short)]
    key: String,
}

#[derive(Args, Debug)]
pub struct Decapsulate {
    #[command(flatten)]
    maker: SecretOptions,
    /// A file with the ciphertext: its bytes, or base64; `-` for stdin
    #[arg(default_value = STDIO_PATH, value_hint = ValueHint::FilePath)]
    ciphertext: PathBuf,
    /// Proceed even if the key or the version is compromised
    #[arg(long)]
    accept_compromised: bool,
}

#[derive(Args, Debug)]
pub struct Derive {
    #[command(flatten)]
    maker: SecretOptions,
    /// The purpose of the derived key; the same version and context always produce the same key
    #[arg(long, value_name = "TEXT")]
    context: String,
    /// The length of the derived key: a multiple of 8
    #[arg(long, default_value_t = 256)]
    bits: u32,
}

#[derive(Args, Debug)]
pub struct DataKeyPair {
    /// The name of the key to encrypt the private key under
    #[arg(long, short)]
    key: String,
    /// The algorithm of the pair
    #[arg(long, value_parser = one_of!(Algorithm, Algorithm::has_public_key))]
    algorithm: Algorithm,
    /// Additional authenticated data; decrypting the private key needs the same text
    #[arg(long, default_value = "")]
    aad: String,
    /// Print the private key only in its encrypted form
    #[arg(long)]
    wrapped_only: bool,
}

pub(crate) async fn agree(agree: Agree, global: &GlobalOptions) -> Result<(), CliError> {
    let Agree { maker: SecretOptions { key, version, out }, public_key } = agree;
    let public_key = user_file::public_key(&public_key)?.to_string();
    let client = global.client()?;
    let output = out.open_private()?;
    let response =
        client.agree(&key, &wire::Agree { public_key, version, recipient: None }).await?;
    deliver(output, global, &response.value)
}

pub(crate) async fn encapsulate(
    options: Encapsulate,
    global: &GlobalOptions,
) -> Result<(), CliError> {
    let response =
        global.client()?.encapsulate(&options.key, &wire::Encapsulate::default()).await?;
    global.show(&response.value, |response| {
        let secret =
            response.shared_secret.iter().map(|it| ("shared secret", it.to_base64().to_string()));
        let ciphertext = response.ciphertext.iter().map(|it| ("ciphertext", it.to_string()));
        facts(with_key_version(
            secret.chain(ciphertext).collect::<Vec<_>>(),
            &response.key,
            response.version,
        ))
    })
}

pub(crate) async fn decapsulate(
    options: Decapsulate,
    global: &GlobalOptions,
) -> Result<(), CliError> {
    let Decapsulate { maker: SecretOptions { key, version, out }, ciphertext, accept_compromised } =
        options;
    let ciphertext = user_file::bytes(&ciphertext, "ciphertext")?;
    let client = global.client()?;
    let output = out.open_private()?;
    let body = wire::Decapsulate { ciphertext, version, recipient: None, accept_compromised };
    deliver(output, global, &client.decapsulate(&key, &body).await?.value)
}

pub(crate) async fn derive(derive: Derive, global: &GlobalOptions) -> Result<(), CliError> {
    let Derive { maker: SecretOptions { key, version, out }, context, bits } = derive;
    let client = global.client()?;
    let output = out.open_private()?;
    let body =
        wire::Derive { context: context.into_bytes().into(), bits, version, recipient: None };
    let response = client.derive(&key, &body).await?.value;
    report_version(&output, response.version);
    let rest = with_key_version([], &response.key, response.version);
    output.deliver_secret(global, ("derived key", response.derived.as_ref()), &response, rest)
}

pub(crate) async fn data_key_pair(
    pair: DataKeyPair,
    global: &GlobalOptions,
) -> Result<(), CliError> {
    let DataKeyPair { key, algorithm, aad, wrapped_only } = pair;
    let body = DataKeyPairRequest {
        algorithm,
        aad: aad.into_bytes().into(),
        wrapped_only,
        recipient: None,
    };
    let response = global.client()?.data_key_pair(&key, &body).await?;
    global.show(&response.value, |response| {
        let mut fields = vec![("public key", response.public_key.to_string())];
        fields.extend(
            response.private_key.iter().map(|it| ("private key", it.to_base64().to_string())),
        );
        fields.push(("wrapped private key", response.wrapped_private_key.to_string()));
        facts(with_key_version(fields, &response.key, response.version))
    })
}

fn deliver(
    output: BinaryOutput,
    global: &GlobalOptions,
    response: &SharedSecret,
) -> Result<(), CliError> {
    warn_if_compromised(response.compromised, &response.key);
    report_version(&output, response.version);
    let rest = with_key_version([], &response.key, response.version);
    output.deliver_secret(
        global,
        ("shared secret", response.shared_secret.as_ref()),
        response,
        rest,
    )
}

/// With `--out`, nothing else shows the version.
fn report_version(output: &BinaryOutput, version: u32) {
    if output.is_raw() {
        notice(format!("to get the same secret again, you need --version {version}"));
    }
}
