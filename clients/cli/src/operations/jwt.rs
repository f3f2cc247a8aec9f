//! The `jwt` commands, which sign and verify JSON Web Tokens.

mod keys;
mod sign;
mod verify;

use clap::Subcommand;

use crate::{CliError, GlobalOptions};

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Sign claims and print the token, using the `kid` and `alg` published in the JWKS
    ///
    /// Requires the policy action `sign`.
    Sign(sign::Sign),
    /// Check a token's signature, lifetime, issuer and audience, and print its claims
    ///
    /// Requires the policy actions `show_public_key` and `verify`. Exits with 2 if the token is not valid.
    Verify(verify::Verify),
    /// Choose the keys whose tokens verifiers accept through OpenID discovery
    #[command(subcommand)]
    OpenidKey(keys::Command),
}

impl Command {
    pub(crate) async fn run(self, global: &GlobalOptions) -> Result<(), CliError> {
        match self {
            Self::Sign(sign) => sign.run(global).await,
            Self::Verify(verify) => verify.run(global).await,
            Self::OpenidKey(command) => command.run(global).await,
        }
    }
}

/// Decodes the header or the claims of a token.
fn decode_part(part: &str) -> Option<serde_json::Map<String, serde_json::Value>> {
    use base64::Engine;
    serde_json::from_slice(&base64::engine::general_purpose::URL_SAFE_NO_PAD.decode(part).ok()?)
        .ok()
}
