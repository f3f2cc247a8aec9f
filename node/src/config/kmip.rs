//! The `[kmip]` section, which turns on the KMIP listener.

use std::net::SocketAddr;

use super::proxies::{self, ProxyConfig};
use super::reader::{ConfigReader, Section};
use super::values::{address, host_and_port};

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct KmipConfig {
    pub(crate) listen: SocketAddr,
    /// The host at which KMIP clients reach this node, if it is given.
    pub(super) advertised_host: Option<String>,
    pub(crate) proxies: ProxyConfig,
}

pub(super) fn read<'a>(
    reader: &mut ConfigReader<'a>,
    root: &mut Section<'a>,
) -> Option<KmipConfig> {
    let mut section = reader.section(root, "kmip", true);
    let listen = reader.required(&mut section, "listen", address);
    let advertise = reader.optional(&mut section, "advertise", host_and_port);
    let proxies = proxies::read(reader, &mut section);
    reader.finish(section);
    let host = |address: String| {
        model_types::host::canonical(address.rsplit_once(':')?.0.trim_matches(['[', ']'])).ok()
    };
    Some(KmipConfig { listen: listen?, advertised_host: advertise.and_then(host), proxies })
}
