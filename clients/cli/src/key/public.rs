//! The `key public-key` command.

use clap::{Args, ValueEnum};
use client::Client;

use crate::{CliError, GlobalOptions};

#[derive(Args, Debug)]
pub struct PublicKey {
    /// The name of the key
    name: String,
    /// The key version; default: the primary version
    #[arg(long, value_name = "NUMBER")]
    version: Option<u32>,
    /// The encoding of the public key; `raw` is printed in base64, and `-o json` includes every
    /// encoding
    #[arg(long, value_enum, default_value = "pem")]
    form: Form,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Form {
    Pem,
    Raw,
    Jwk,
}

impl PublicKey {
    pub(super) async fn run(self, client: &Client, global: &GlobalOptions) -> Result<(), CliError> {
        global.show(&client.public_key(&self.name, self.version).await?, |key| match self.form {
            Form::Pem => key.pem.clone(),
            Form::Raw => key.raw.to_string(),
            Form::Jwk => serde_json::json!(key.jwk).to_string(),
        })
    }
}
