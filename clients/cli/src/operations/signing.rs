//! `sign`, `verify`, `mac`, `verify-mac` and `hash`, for files and pipes of any size, in constant
//! memory.
//!
//! A message that is too large for one request is hashed locally. Its signature is still that of
//! the whole message, but its MAC is computed over a prefix and the SHA-256 digest.

use std::path::{Path, PathBuf};

use clap::{Args, ValueHint};
use client::Client;
use serde::Serialize;
use wire::{
    Algorithm, Bytes64, Encoding, HashAlgorithm, HashRequest, MakeMac, PLAINTEXT_MAX, Scheme,
    Verified, Word,
};

use crate::choice::one_of;
use crate::display::binary::{OutputOptions, with_key_version};
use crate::display::output::{facts, notice, or_dash, warn_if_compromised};
use crate::display::target::STDIO_PATH;
use crate::input::message::{Message, MessageInput};
use crate::{CliError, GlobalOptions, input::user_file};

/// The maximum length of a base64 signature. An `ml-dsa-87` signature has 6,172 characters.
const SIGNATURE_TEXT_MAX: usize = 8 << 10;
/// Precedes the digest of a large message in the input of its MAC.
const MAC_DIGEST_PREFIX: &[u8] = b"strongroom/mac-of-sha-256/1";
const PREFIXED_DIGEST: &str = "prefixed-sha-256";

#[derive(Args, Debug)]
pub struct Sign {
    #[command(flatten)]
    signed: SignatureOptions,
    /// The version that signs; default: the primary one
    #[arg(long, value_name = "NUMBER")]
    version: Option<u32>,
    #[command(flatten)]
    out: OutputOptions,
}

#[derive(Args, Debug)]
pub struct Verify {
    #[command(flatten)]
    signed: SignatureOptions,
    /// The signature, as `sign` printed it
    #[arg(
        long,
        value_name = "TEXT",
        allow_hyphen_values = true,
        required_unless_present = "signature_file"
    )]
    signature: Option<String>,
    /// A file with the signature: its bytes, or as `sign` printed it
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, conflicts_with = "signature")]
    signature_file: Option<PathBuf>,
    #[command(flatten)]
    tried: VersionOptions,
}

/// Options shared by `sign` and `verify`.
#[derive(Args, Debug)]
struct SignatureOptions {
    /// The name of the key
    #[arg(long, short)]
    key: String,
    /// The signature scheme; the default depends on the algorithm. ed25519 and ml-dsa accept at
    /// most 64 KiB
    #[arg(long, value_parser = one_of!(Scheme, signs))]
    scheme: Option<Scheme>,
    /// The signature encoding; default: der for ECDSA, else raw
    #[arg(long, value_parser = one_of!(Encoding))]
    encoding: Option<Encoding>,
    /// The context of the signature, for ml-dsa and ed25519ph, or the one that a derived key requires
    #[arg(long, value_name = "TEXT")]
    context: Option<String>,
    /// The length of an RSA-PSS salt: hash, a number of bytes, or auto, which signs with the longest
    /// and verifies any
    #[arg(long, value_name = "LENGTH", default_value_t)]
    salt_length: wire::SaltLength,
    #[command(flatten)]
    input: MessageInput,
}

/// Options that select which key versions to verify with.
#[derive(Args, Debug)]
struct VersionOptions {
    /// Try only this version; default: every usable version, newest first
    #[arg(long, value_name = "NUMBER")]
    version: Option<u32>,
    /// Verify even if the key or the version is compromised
    #[arg(long)]
    accept_compromised: bool,
}

#[derive(Args, Debug)]
pub struct Mac {
    /// The name of the key
    #[arg(long, short)]
    key: String,
    /// The key version; default: the primary version
    #[arg(long, value_name = "NUMBER")]
    version: Option<u32>,
    #[command(flatten)]
    input: MessageInput,
    #[command(flatten)]
    out: OutputOptions,
}

#[derive(Args, Debug)]
pub struct VerifyMac {
    /// The name of the key
    #[arg(long, short)]
    key: String,
    /// The MAC, as `mac` printed it
    #[arg(long, value_name = "BASE64", value_parser = Bytes64::parse, required_unless_present = "mac_file")]
    mac: Option<Bytes64>,
    /// A file with the MAC: its bytes, or as `mac` printed it
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, conflicts_with = "mac")]
    mac_file: Option<PathBuf>,
    /// Verify a MAC that Strongroom 0.5 or earlier made; for a file over 64 KiB, it covers the bare
    /// SHA-256 digest
    #[arg(long)]
    bare_digest: bool,
    #[command(flatten)]
    input: MessageInput,
    #[command(flatten)]
    tried: VersionOptions,
}

#[derive(Args, Debug)]
pub struct Hash {
    /// The hash function
    #[arg(long, default_value = "sha-256", value_parser = one_of!(HashAlgorithm))]
    algorithm: HashAlgorithm,
    #[command(flatten)]
    input: MessageInput,
}

/// An API response with the extra field `of`, which states whether a MAC was computed over the
/// `message` itself or over a digest.
#[derive(Serialize)]
struct WithMacInput<'a, T> {
    #[serde(flatten)]
    answer: &'a T,
    #[serde(skip_serializing_if = "Option::is_none")]
    of: Option<&'static str>,
}

pub(crate) async fn sign(sign: Sign, global: &GlobalOptions) -> Result<(), CliError> {
    let Sign { signed: options, version, out } = sign;
    let client = global.client()?;
    let output = out.open_public()?;
    let item = wire::Sign { version, ..options.item(&client).await? };
    let response = client.sign(&options.key, &item).await?;
    let bytes = if options.encoding == Some(Encoding::Jws) {
        response.signature.clone().into_bytes()
    } else {
        Bytes64::parse(&response.signature).map_err(CliError::local)?.0
    };
    let fields =
        [("signature", response.signature.clone()), ("scheme", response.scheme.to_string())];
    let fields = fields
        .into_iter()
        .chain(response.public_key.as_ref().map(|it| ("public key", it.to_string())))
        .collect::<Vec<_>>();
    output.deliver(
        global,
        &bytes,
        &response,
        facts(with_key_version(fields, &response.key, response.version)),
    )
}

pub(crate) async fn verify(verify: Verify, global: &GlobalOptions) -> Result<(), CliError> {
    let Verify { signed: options, signature, signature_file, tried: versions } = verify;
    let signature = match second_input(&options.input, signature_file.as_deref())? {
        Some(file) if options.encoding == Some(Encoding::Jws) => {
            user_file::text_value(file, "signature")?
        }
        Some(file) => user_file::bytes(file, "signature")?.to_string(),
        None => signature.unwrap_or_default(),
    };
    if signature.len() > SIGNATURE_TEXT_MAX {
        let reason = format_args!(
            "no signature has more than {} KiB: is it the message?",
            SIGNATURE_TEXT_MAX / 4 * 3 / 1024
        );
        return Err(CliError::local(reason));
    }
    let client = global.client()?;
    let wire::Sign { message, digest, scheme, encoding, context, salt_length, .. } =
        options.item(&client).await?;
    let VersionOptions { version, accept_compromised } = versions;
    let item = wire::Verify {
        message,
        digest,
        signature,
        scheme,
        encoding,
        context,
        version,
        accept_compromised,
        salt_length,
    };
    report_verification(global, "signature", &client.verify(&options.key, &item).await?, None)
}

pub(crate) async fn mac(mac: Mac, global: &GlobalOptions) -> Result<(), CliError> {
    let Mac { key, version, input, out } = mac;
    let client = global.client()?;
    let output = out.open_public()?;
    let (message, input_kind) = mac_input(input.read()?)?;
    if input_kind == PREFIXED_DIGEST {
        notice(format!(
            "the message is longer than {} KiB: the MAC is that of a prefix and its SHA-256, and not its \
             standard HMAC",
            PLAINTEXT_MAX >> 10
        ));
    }
    let response = client.mac(&key, &MakeMac { message, version }).await?;
    let fields = with_key_version(
        [("mac", response.mac.to_string()), ("of", input_kind.to_owned())],
        &response.key,
        response.version,
    );
    output.deliver(
        global,
        &response.mac.0,
        &WithMacInput { answer: &response, of: Some(input_kind) },
        facts(fields),
    )
}

pub(crate) async fn verify_mac(verify: VerifyMac, global: &GlobalOptions) -> Result<(), CliError> {
    let VerifyMac {
        key,
        mac,
        mac_file,
        bare_digest,
        input,
        tried: VersionOptions { version, accept_compromised },
    } = verify;
    let mac = match second_input(&input, mac_file.as_deref())? {
        Some(file) => user_file::bytes(file, "mac")?,
        None => mac.unwrap_or_default(),
    };
    let client = global.client()?;
    let (message, input_kind) =
        if bare_digest { bare_mac_input(input.read()?)? } else { mac_input(input.read()?)? };
    let item = wire::VerifyMac { message, mac, version, accept_compromised };
    let response = client.verify_mac(&key, &item).await?;
    match report_verification(global, "MAC", &response, Some(input_kind)) {
        Err(CliError::Rejected(reason)) if input_kind == PREFIXED_DIGEST => {
            Err(CliError::Rejected(format!(
                "{reason}\ntip: if Strongroom 0.5 or earlier made it, pass --bare-digest"
            )))
        }
        other => other,
    }
}

pub(crate) async fn hash(
    Hash { algorithm, input }: Hash,
    global: &GlobalOptions,
) -> Result<(), CliError> {
    let response = match input.read()? {
        Message::Whole(message) => {
            global.client()?.hash(&HashRequest { message, algorithm: Some(algorithm) }).await?
        }
        Message::Large(large) => wire::Digest { digest: large.digest(algorithm)? },
    };
    global.show(&response, |response| hex::encode(&response.digest))
}

impl SignatureOptions {
    async fn item(&self, client: &Client) -> Result<wire::Sign, CliError> {
        let item = wire::Sign {
            scheme: self.scheme,
            encoding: self.encoding,
            context: self.context.clone().unwrap_or_default().into_bytes().into(),
            salt_length: self.salt_length,
            ..wire::Sign::default()
        };
        let large = match self.input.read()? {
            Message::Whole(message) => return Ok(wire::Sign { message: Some(message), ..item }),
            Message::Large(large) => large,
        };
        let scheme = match self.scheme {
            Some(scheme) => scheme,
            None => default_scheme(&client.key(&self.key).await?, self.encoding)?,
        };
        let digest = large.digest(hash_of(scheme)?)?;
        Ok(wire::Sign { digest: Some(digest), scheme: Some(scheme), ..item })
    }
}

fn signs(scheme: Scheme) -> bool {
    Algorithm::ALL.iter().any(|algorithm| algorithm.signing_schemes().contains(&scheme))
}

fn default_scheme(key: &wire::Key, encoding: Option<Encoding>) -> Result<Scheme, CliError> {
    let wire::Key { name, algorithm, .. } = key;
    let label = key.labels.get(Scheme::JWT_LABEL).filter(|_| encoding == Some(Encoding::Jws));
    if let Some(scheme) = label.and_then(|name| Scheme::from_rsa_jws(name))
        && matches!(algorithm, Word::Known(known) if known.signing_schemes().contains(&scheme))
    {
        return Ok(scheme);
    }
    match algorithm {
        Word::Known(known) => known.signing_schemes().first().copied().ok_or_else(|| {
            CliError::Rejected(format!("{name} does not sign: its algorithm is {algorithm}"))
        }),
        Word::Unknown(_) => Err(CliError::local(format_args!(
            "this client does not know {algorithm}: specify --scheme"
        ))),
    }
}

/// Returns the hash function used to prehash a large message for `scheme`.
fn hash_of(scheme: Scheme) -> Result<HashAlgorithm, CliError> {
    scheme.digest().ok_or_else(|| {
        if !signs(scheme) {
            return CliError::local(format_args!("{scheme} is not a signature scheme"));
        }
        let tip = if scheme == Scheme::Ed25519 {
            "with `--scheme ed25519ph` the same key takes any size; `sign` and `verify` both need it"
        } else {
            "sign a small file that has its digest, such as the output of `sha512sum`"
        };
        CliError::local(format_args!(
            "{scheme} needs the whole message, and this one is longer than {} KiB\ntip: {tip}",
            PLAINTEXT_MAX >> 10
        ))
    })
}

/// Returns the bytes to compute the MAC over, and their name in the output.
///
/// No two files have the same input, because a small file that looks like a prefixed digest is
/// hashed too.
fn mac_input(message: Message) -> Result<(Bytes64, &'static str), CliError> {
    let digest = match message {
        Message::Whole(message) => match message.0.strip_prefix(MAC_DIGEST_PREFIX) {
            Some(rest) if rest.len() == 32 => crypto::sha256(&message.0).to_vec(),
            _ => return Ok((message, "message")),
        },
        Message::Large(large) => large.digest(HashAlgorithm::Sha256)?.0,
    };
    Ok(([MAC_DIGEST_PREFIX, &digest].concat().into(), PREFIXED_DIGEST))
}

/// Like [`mac_input`], for a MAC that release 0.5 or an earlier one made.
fn bare_mac_input(message: Message) -> Result<(Bytes64, &'static str), CliError> {
    match message {
        Message::Large(large) => {
            Ok((large.digest(HashAlgorithm::Sha256)?, HashAlgorithm::Sha256.as_str()))
        }
        Message::Whole(message) if message.0.len() == 32 => Err(CliError::local(
            "with --bare-digest, a file of 32 bytes could be the digest of the authenticated file",
        )),
        whole @ Message::Whole(_) => mac_input(whole),
    }
}

/// Returns the signature or MAC file, after checking that it and the message do not both come from
/// stdin.
fn second_input<'a>(
    input: &MessageInput,
    file: Option<&'a Path>,
) -> Result<Option<&'a Path>, CliError> {
    if input.is_stdin() && file.is_some_and(|file| file.as_os_str() == STDIO_PATH) {
        return Err(CliError::local(
            "only one input can come from stdin: name a file for the other",
        ));
    }
    Ok(file)
}

fn report_verification(
    global: &GlobalOptions,
    kind: &str,
    response: &Verified,
    input_kind: Option<&'static str>,
) -> Result<(), CliError> {
    global.show(&WithMacInput { answer: response, of: input_kind }, |_| {
        let fields = [
            ("valid", response.valid.to_string()),
            ("key", response.key.clone()),
            ("version", or_dash(response.version)),
        ];
        facts(fields.into_iter().chain(input_kind.map(|input_kind| ("of", input_kind.to_owned()))))
    })?;
    if !response.valid {
        return Err(CliError::Rejected(format!("the {kind} is not valid")));
    }
    warn_if_compromised(response.compromised, &response.key);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scheme_without_prehash_is_rejected_with_a_tip() {
        assert_eq!(hash_of(Scheme::EcdsaSha384).unwrap(), HashAlgorithm::Sha384);
        for (scheme, fields) in [
            (Scheme::Ed25519, "64 KiB\ntip: with `--scheme ed25519ph`"),
            (Scheme::MlDsa, "sha512sum"),
            (Scheme::AesKwp, "not a signature scheme"),
        ] {
            let error = hash_of(scheme).unwrap_err().to_string();
            assert!(error.contains(fields), "{error}");
        }
    }
}
