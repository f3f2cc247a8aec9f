//! Commands that perform cryptographic operations.

pub(crate) mod agreement;
pub(crate) mod ciphertext;
mod ciphertext_list;
mod decrypt_input;
pub(crate) mod file;
pub(crate) mod jwt;
pub(crate) mod random;
pub(crate) mod raw;
pub(crate) mod reencrypt_files;
pub(crate) mod signing;
pub(crate) mod wrapping;

use clap::Subcommand;

use crate::{CliError, GlobalOptions};

#[derive(Debug, Subcommand)]
pub enum OperationCommand {
    #[command(flatten)]
    File(FileCommand),
    /// Re-encrypt ciphertexts or files under a key's primary version, or under another key
    ///
    /// Requires the policy actions `reencrypt_from` on the old key and `reencrypt_to` on the new
    /// one, or `decrypt` and `encrypt` if files get a new data key. Rewriting files also requires
    /// `show_key`, or `list_keys` without `--key`.
    Reencrypt(reencrypt_files::Reencrypt),
    /// Generate a data key, and encrypt it under a key
    DataKey(ciphertext::DataKey),
    /// Generate a key pair, and encrypt its private key under a key
    DataKeyPair(agreement::DataKeyPair),
    /// Sign a file or a pipe
    ///
    /// Requires the policy action `sign`. An input over 64 KiB also requires `show_key`, unless you
    /// pass `--scheme`.
    Sign(signing::Sign),
    /// Verify a signature; exits with 2 if it is not valid
    ///
    /// Requires the policy action `verify`. An input over 64 KiB also requires `show_key`, unless you
    /// pass `--scheme`.
    Verify(signing::Verify),
    /// Create JSON Web Tokens
    #[command(subcommand)]
    Jwt(jwt::Command),
    /// Compute the MAC of a file or a pipe
    Mac(signing::Mac),
    /// Verify a MAC; exits with 2 if it is not valid
    VerifyMac(signing::VerifyMac),
    /// Compute the digest of a file or a pipe
    Hash(signing::Hash),
    /// Compute a shared secret with another party's public key
    Agree(agreement::Agree),
    /// Generate a shared secret and its KEM ciphertext
    Encapsulate(agreement::Encapsulate),
    /// Recover a shared secret from its KEM ciphertext
    Decapsulate(agreement::Decapsulate),
    /// Derive a key from a key and a context
    Derive(agreement::Derive),
    /// Encrypt with a raw AES key, in a block cipher mode of your choice
    RawEncrypt(raw::Encrypt),
    /// Decrypt with a raw AES key
    RawDecrypt(raw::Decrypt),
    /// Wrap key material, or a key of the cluster, under a key
    Wrap(wrapping::Wrap),
    /// Unwrap key material
    Unwrap(wrapping::Unwrap),
    /// Print random bytes
    Random(random::Random),
}

#[derive(Debug, Subcommand)]
pub enum FileCommand {
    /// Encrypt a file or a pipe of any size
    ///
    /// Requires the policy action `make_data_key`, not `encrypt`.
    Encrypt(file::Encrypt),
    /// Decrypt a file that `encrypt` wrote, an envelope, or a ciphertext from the API
    ///
    /// Requires the policy action `decrypt`.
    Decrypt(file::Decrypt),
}

impl OperationCommand {
    pub(crate) async fn run(self, global: &GlobalOptions) -> Result<(), CliError> {
        match self {
            Self::File(FileCommand::Encrypt(encrypt)) => file::encrypt(encrypt, global).await,
            Self::File(FileCommand::Decrypt(decrypt)) => file::decrypt(decrypt, global).await,
            Self::Reencrypt(reencrypt) => ciphertext::reencrypt(reencrypt, global).await,
            Self::DataKey(data_key) => ciphertext::data_key(data_key, global).await,
            Self::DataKeyPair(pair) => agreement::data_key_pair(pair, global).await,
            Self::Sign(sign) => signing::sign(sign, global).await,
            Self::Verify(verify) => signing::verify(verify, global).await,
            Self::Jwt(command) => command.run(global).await,
            Self::Mac(mac) => signing::mac(mac, global).await,
            Self::VerifyMac(verify) => signing::verify_mac(verify, global).await,
            Self::Hash(hash) => signing::hash(hash, global).await,
            Self::Agree(agree) => agreement::agree(agree, global).await,
            Self::Encapsulate(new) => agreement::encapsulate(new, global).await,
            Self::Decapsulate(old) => agreement::decapsulate(old, global).await,
            Self::Derive(derive) => agreement::derive(derive, global).await,
            Self::RawEncrypt(encrypt) => encrypt.run(global).await,
            Self::RawDecrypt(decrypt) => decrypt.run(global).await,
            Self::Wrap(wrap) => wrapping::wrap(wrap, global).await,
            Self::Unwrap(unwrap) => wrapping::unwrap(unwrap, global).await,
            Self::Random(random) => random::run(random, global).await,
        }
    }
}
