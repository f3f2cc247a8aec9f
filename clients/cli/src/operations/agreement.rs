//! The `agree`, `encapsulate`, `decapsulate`, `derive` and `data-key-pair` commands, which use a
//! key to produce a secret for the caller.

use std::path::PathBuf;

use clap::{Args, ValueHint};
use wire::{Algorithm, DataKeyPairRequest, SharedSecret};

use crate::choice::one_of;
use crate::display::binary::{Delivery, Out, made_by};
use crate::display::output::{facts, warn_if_compromised};
use crate::display::target::STANDARD;
use crate::{Failure, Global, input::user_file};

/// Options that select a key version and the destination of the resulting secret.
#[derive(Args, Debug)]
struct Maker {
    /// The name of the key
    #[arg(long, short)]
    key: String,
    /// The version; default: the primary one
    #[arg(long, value_name = "NUMBER")]
    version: Option<u32>,
    #[command(flatten)]
    out: Out,
}

#[derive(Args, Debug)]
pub struct Agree {
    #[command(flatten)]
    maker: Maker,
    /// A file with the public key of the other party: PEM, DER, raw or base64; `-` for stdin
    #[arg(default_value = STANDARD, value_hint = ValueHint::FilePath)]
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
    maker: Maker,
    /// A file with the ciphertext: its bytes, or base64; `-` for stdin
    #[arg(default_value = STANDARD, value_hint = ValueHint::FilePath)]
    ciphertext: PathBuf,
    /// Proceed even if the key or the version is compromised
    #[arg(long)]
    accept_compromised: bool,
}

#[derive(Args, Debug)]
pub struct Derive {
    #[command(flatten)]
    maker: Maker,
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

pub(crate) async fn agree(agree: Agree, global: &Global) -> Result<(), Failure> {
    let Agree { maker: Maker { key, version, out }, public_key } = agree;
    let public_key = user_file::public_key(&public_key)?.to_string();
    let (client, delivery) = (global.client()?, out.for_the_owner()?);
    let made = client.agree(&key, &wire::Agree { public_key, version, recipient: None }).await?;
    deliver(delivery, global, &made.value)
}

pub(crate) async fn encapsulate(new: Encapsulate, global: &Global) -> Result<(), Failure> {
    let made = global.client()?.encapsulate(&new.key, &wire::Encapsulate::default()).await?;
    global.show(&made.value, |made| {
        let secret =
            made.shared_secret.iter().map(|it| ("shared secret", it.to_base64().to_string()));
        let ciphertext = made.ciphertext.iter().map(|it| ("ciphertext", it.to_string()));
        facts(made_by(secret.chain(ciphertext).collect::<Vec<_>>(), &made.key, made.version))
    })
}

pub(crate) async fn decapsulate(old: Decapsulate, global: &Global) -> Result<(), Failure> {
    let Decapsulate { maker: Maker { key, version, out }, ciphertext, accept_compromised } = old;
    let ciphertext = user_file::bytes(&ciphertext, "ciphertext")?;
    let (client, delivery) = (global.client()?, out.for_the_owner()?);
    let body = wire::Decapsulate { ciphertext, version, recipient: None, accept_compromised };
    deliver(delivery, global, &client.decapsulate(&key, &body).await?.value)
}

pub(crate) async fn derive(derive: Derive, global: &Global) -> Result<(), Failure> {
    let Derive { maker: Maker { key, version, out }, context, bits } = derive;
    let (client, delivery) = (global.client()?, out.for_the_owner()?);
    let body =
        wire::Derive { context: context.into_bytes().into(), bits, version, recipient: None };
    let made = client.derive(&key, &body).await?.value;
    let rest = made_by([], &made.key, made.version);
    delivery.deliver_secret(global, ("derived key", made.derived.as_ref()), &made, rest)
}

pub(crate) async fn data_key_pair(pair: DataKeyPair, global: &Global) -> Result<(), Failure> {
    let DataKeyPair { key, algorithm, aad, wrapped_only } = pair;
    let body = DataKeyPairRequest {
        algorithm,
        aad: aad.into_bytes().into(),
        wrapped_only,
        recipient: None,
    };
    let made = global.client()?.data_key_pair(&key, &body).await?;
    global.show(&made.value, |made| {
        let mut told = vec![("public key", made.public_key.to_string())];
        told.extend(made.private_key.iter().map(|it| ("private key", it.to_base64().to_string())));
        told.push(("wrapped private key", made.wrapped_private_key.to_string()));
        facts(made_by(told, &made.key, made.version))
    })
}

fn deliver(delivery: Delivery, global: &Global, made: &SharedSecret) -> Result<(), Failure> {
    warn_if_compromised(made.compromised, &made.key);
    let rest = made_by([], &made.key, made.version);
    delivery.deliver_secret(global, ("shared secret", made.shared_secret.as_ref()), made, rest)
}
