//! The `[console]` section.

use std::net::SocketAddr;

use super::reader::{ConfigReader, Section};
use super::values::{InvalidValue, address};

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ConsoleConfig {
    pub(crate) is_enabled: bool,
    /// A loopback address on which the console is also served without TLS.
    pub(crate) plain_listen: Option<SocketAddr>,
}

pub(super) fn read<'a>(reader: &mut ConfigReader<'a>, root: &mut Section<'a>) -> ConsoleConfig {
    let mut section = reader.section(root, "console", false);
    let is_enabled = !section.has("enabled") || reader.flag(&mut section, "enabled");
    let plain_listen = reader.optional(&mut section, "plain_listen", loopback_address);
    reader.finish(section);
    ConsoleConfig { is_enabled, plain_listen: plain_listen.filter(|_| is_enabled) }
}

fn loopback_address(text: &str) -> Result<SocketAddr, InvalidValue> {
    Some(address(text)?)
        .filter(|it| it.ip().is_loopback())
        .ok_or_else(|| "must be a loopback address, because it has no TLS".into())
}
