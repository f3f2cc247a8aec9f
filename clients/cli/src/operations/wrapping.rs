//! The `wrap` and `unwrap` commands, which encrypt key material under a cluster key in standard
//! formats.

use std::path::PathBuf;

use clap::{Args, ValueHint};
use wire::{Algorithm, KeyFormat, Scheme};

use crate::choice::one_of;
use crate::display::binary::{OutputOptions, with_key_version};
use crate::display::output::{facts, warn_if_compromised};
use crate::display::target::STDIO_PATH;
use crate::input::user_file::{self, InputEncoding, InputMaterial};
use crate::{CliError, GlobalOptions};

#[derive(Args, Debug)]
pub struct Wrap {
    /// The name of the wrapping key, which may be an imported RSA public key
    #[arg(long, short)]
    key: String,
    /// A file with the key material: its bytes, or PKCS#8 in PEM; `-` for stdin
    #[arg(default_value = STDIO_PATH, value_hint = ValueHint::FilePath)]
    input: PathBuf,
    #[command(flatten)]
    written: InputEncoding,
    /// Wrap this cluster key instead of a file; this counts as an export
    #[arg(long, value_name = "KEY", conflicts_with_all = ["input", "hex", "base64"])]
    export: Option<String>,
    /// The form of the material; default: pkcs8 for PEM and for an exported private key, else raw
    #[arg(long, value_parser = one_of!(KeyFormat))]
    form: Option<KeyFormat>,
    /// The wrapping scheme; the default depends on the wrapping key
    #[arg(long, value_parser = one_of!(Scheme, wraps))]
    scheme: Option<Scheme>,
    /// Make a `.byok` file for Azure Key Vault, in which the wrapping key has this identifier
    #[arg(long, value_name = "URL", conflicts_with = "scheme")]
    azure_kid: Option<String>,
    #[command(flatten)]
    out: OutputOptions,
}

#[derive(Args, Debug)]
pub struct Unwrap {
    /// The name of the wrapping key
    #[arg(long, short)]
    key: String,
    /// A file with the wrapped key: its bytes, or base64; `-` for stdin
    #[arg(default_value = STDIO_PATH, value_hint = ValueHint::FilePath)]
    input: PathBuf,
    /// The wrapping scheme; default: inferred from the key and the input length
    #[arg(long, value_parser = one_of!(Scheme, wraps))]
    scheme: Option<Scheme>,
    /// Try only this version; default: every usable version, newest first
    #[arg(long, value_name = "NUMBER")]
    version: Option<u32>,
    /// Unwrap even if the key or the version is compromised
    #[arg(long)]
    accept_compromised: bool,
    #[command(flatten)]
    out: OutputOptions,
}

pub(crate) async fn wrap(wrap: Wrap, global: &GlobalOptions) -> Result<(), CliError> {
    let Wrap { key, input, written, export, form, scheme, azure_kid, out } = wrap;
    let mut body = wire::Wrap { key_material: None, key: export, format: form, scheme, azure_kid };
    if body.key.is_none() {
        let InputMaterial { bytes, format } = written.read(&input)?;
        (body.key_material, body.format) = (Some(bytes), form.or(format));
    }
    let client = global.client()?;
    let output = out.open_public()?;
    let created = client.wrap_key(&key, &body).await?;
    let fields =
        with_key_version([("wrapped", created.wrapped.to_string())], &created.key, created.version);
    output.deliver(global, &created.wrapped.0, &created, facts(fields))
}

pub(crate) async fn unwrap(unwrap: Unwrap, global: &GlobalOptions) -> Result<(), CliError> {
    let Unwrap { key, input, scheme, version, accept_compromised, out } = unwrap;
    let wrapped = user_file::bytes(&input, "wrapped")?;
    let body =
        wire::Unwrap { wrapped, scheme, version, accept_compromised, ..wire::Unwrap::default() };
    let client = global.client()?;
    let output = out.open_private()?;
    let opened = client.unwrap_key(&key, &body).await?.value;
    warn_if_compromised(opened.compromised, &opened.key);
    let rest = with_key_version([], &opened.key, opened.version);
    output.deliver_secret(global, ("key material", opened.key_material.as_ref()), &opened, rest)
}

fn wraps(scheme: Scheme) -> bool {
    Algorithm::ALL.iter().any(|algorithm| algorithm.wrapping_schemes().contains(&scheme))
}
