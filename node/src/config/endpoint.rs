//! The listen and advertised addresses in the `[api]` and `[peers]` sections.

use std::net::SocketAddr;

use super::reader::{ConfigReader, Section};
use super::values::{address, host_and_port};

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Endpoint {
    pub(crate) listen: SocketAddr,
    /// The `host:port` at which others reach this node.
    pub(crate) advertise: String,
}

pub(super) fn read<'a>(
    reader: &mut ConfigReader<'a>,
    mut section: Section<'a>,
) -> Option<Endpoint> {
    let listen = reader.required(&mut section, "listen", address);
    let advertise = reader.optional(&mut section, "advertise", host_and_port);
    let line = section.line();
    reader.finish(section);
    let listen = listen?;
    if advertise.is_none() && listen.ip().is_unspecified() {
        reader.add_error(line, "`advertise` is needed when `listen` is a wildcard address");
        return None;
    }
    Some(Endpoint { listen, advertise: advertise.unwrap_or_else(|| listen.to_string()) })
}
