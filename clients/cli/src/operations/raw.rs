//! The `raw-encrypt` and `raw-decrypt` commands, which use a raw AES key in a chosen cipher mode.

use std::path::PathBuf;

use clap::{Args, ValueHint};
use wire::{Bytes64, CipherMode, Padding, RawDecrypt, RawEncrypt};

use crate::choice::one_of;
use crate::display::binary::{OutputOptions, with_key_version};
use crate::display::output::{facts, notice, warn_if_compromised};
use crate::display::target::STDIO_PATH;
use crate::{CliError, GlobalOptions, input::user_file};

#[derive(Args, Debug)]
struct CipherOptions {
    /// The name of the raw AES key
    #[arg(long, short)]
    key: String,
    /// The block cipher mode; only gcm, kw and kwp detect a changed ciphertext
    #[arg(long, value_parser = one_of!(CipherMode))]
    mode: CipherMode,
    /// The padding for cbc and ecb; default: pkcs7
    #[arg(long, value_parser = one_of!(Padding))]
    padding: Option<Padding>,
    /// The initialization vector; random by default when encrypting
    #[arg(long, value_name = "BASE64", value_parser = Bytes64::parse)]
    iv: Option<Bytes64>,
    /// Additional authenticated data, for gcm
    #[arg(long)]
    aad: Option<String>,
    /// The file with the raw bytes to process, `-` for stdin
    #[arg(default_value = STDIO_PATH, value_hint = ValueHint::FilePath)]
    input: PathBuf,
    #[command(flatten)]
    out: OutputOptions,
}

#[derive(Args, Debug)]
pub struct Encrypt {
    #[command(flatten)]
    cipher: CipherOptions,
}

#[derive(Args, Debug)]
pub struct Decrypt {
    #[command(flatten)]
    cipher: CipherOptions,
    /// The key version that made the ciphertext: its number, or `primary`; cbc, ctr and ecb require
    /// it once the key has had several, and the other modes try each
    #[arg(long, value_parser = wire::parse_version)]
    version: Option<u32>,
    /// Decrypt even if the key is marked as compromised
    #[arg(long)]
    accept_compromised: bool,
}

impl Encrypt {
    pub(crate) async fn run(self, global: &GlobalOptions) -> Result<(), CliError> {
        let CipherOptions { key, mode, padding, iv, aad, input, out } = self.cipher;
        let client = global.client()?;
        let output = out.open_public()?;
        let plaintext = user_file::read(&input)?.to_vec().into();
        let aad = aad.map(|it| it.into_bytes().into());
        let is_iv_new = iv.is_none();
        let sealed = client
            .raw_encrypt(&key, &RawEncrypt { plaintext, mode, padding, iv, aad, version: None })
            .await?
            .value;
        if is_iv_new && !sealed.iv.is_empty() {
            notice(format!("to decrypt, you need --iv {} --version {}", sealed.iv, sealed.version));
        }
        let fields = [("ciphertext", sealed.ciphertext.to_string()), ("iv", sealed.iv.to_string())];
        output.deliver(
            global,
            &sealed.ciphertext.0,
            &sealed,
            facts(with_key_version(fields, &sealed.key, sealed.version)),
        )
    }
}

impl Decrypt {
    pub(crate) async fn run(self, global: &GlobalOptions) -> Result<(), CliError> {
        let Self {
            cipher: CipherOptions { key, mode, padding, iv, aad, input, out },
            version,
            accept_compromised,
        } = self;
        let client = global.client()?;
        let output = out.open_private()?;
        let ciphertext = user_file::read(&input)?.to_vec().into();
        let aad = aad.map(|it| it.into_bytes().into());
        let body = RawDecrypt { ciphertext, mode, padding, iv, aad, version, accept_compromised };
        let opened = client.raw_decrypt(&key, &body).await?.value;
        warn_if_compromised(opened.compromised, &opened.key);
        let rest = with_key_version([], &opened.key, opened.version);
        output.deliver_secret(global, ("plaintext", Some(&opened.plaintext)), &opened, rest)
    }
}
