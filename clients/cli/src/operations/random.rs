//! `random`: random bytes from the leader.

use clap::Args;

use crate::display::output::{print, write};
use crate::{CliError, Format, GlobalOptions};

#[derive(Args, Debug)]
pub struct Random {
    /// The number of bytes, 1 to 65536
    #[arg(default_value_t = 32)]
    bytes: u32,
    /// Print hexadecimal instead of base64
    #[arg(long, conflicts_with = "raw")]
    hex: bool,
    /// Write the raw bytes
    #[arg(long)]
    raw: bool,
}

pub(crate) async fn run(random: Random, global: &GlobalOptions) -> Result<(), CliError> {
    let response = global.client()?.random(random.bytes).await?;
    if random.raw {
        return response.random.expose(write);
    }
    if random.hex && !matches!(global.format, Format::Json | Format::Yaml) {
        return print(&response.random.expose(|bytes| hex::encode(bytes)));
    }
    global.show(&response, |response| response.random.to_base64().to_string())
}
