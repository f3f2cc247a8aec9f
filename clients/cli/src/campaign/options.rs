//! The options of `reencrypt`.

use std::path::PathBuf;

use clap::{Args, ValueHint};

use super::pointer::Pointer;

#[derive(Args, Debug)]
pub struct Reencrypt {
    /// The name of the key that the ciphertexts are under; for files that are rewritten, default: every key
    #[arg(long, short, required_unless_present = "paths")]
    pub(crate) key: Option<String>,
    /// The key to encrypt under; default: the same key, with its primary version
    #[arg(long, value_name = "KEY")]
    pub(crate) to_key: Option<String>,
    /// The additional authenticated data of the ciphertexts
    #[arg(long, default_value = "")]
    pub(crate) aad: String,
    /// The additional authenticated data from now on; default: the same
    #[arg(long, value_name = "AAD")]
    pub(crate) to_aad: Option<String>,
    /// Rewrite files of JSON lines, which have a ciphertext at this place, such as `/card/number`; repeat it
    /// for each
    #[arg(long = "pointer", value_name = "POINTER", requires = "paths")]
    pub(crate) pointers: Vec<Pointer>,
    /// The place in each line that has its additional authenticated data: a text or a number
    #[arg(long, value_name = "POINTER", requires = "pointers", conflicts_with = "aad")]
    pub(crate) aad_pointer: Option<Pointer>,
    /// Rewrite nothing, and report what is under old versions
    #[arg(long, requires = "paths")]
    pub(crate) dry_run: bool,
    /// Give encrypted files a new data key, and not only a new header
    #[arg(long, requires = "paths")]
    pub(crate) new_data_key: bool,
    /// Go on even if the old key or version is compromised; encrypted files get a new data key
    #[arg(long)]
    pub(crate) accept_compromised: bool,
    /// Encrypted files, files of JSON lines, and directories with them: they are rewritten. Or one file with
    /// ciphertexts of the API in base64, one a line: the new ones are printed. Default: such lines from stdin
    #[arg(value_name = "PATH", value_hint = ValueHint::AnyPath)]
    pub(crate) paths: Vec<PathBuf>,
}

impl Reencrypt {
    pub(super) fn makes_data_keys(&self) -> bool {
        self.new_data_key || self.accept_compromised
    }
}
