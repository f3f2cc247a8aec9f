//! Parses version 2 of the PROXY protocol (section 2.2 of HAProxy's `proxy-protocol.txt`), with
//! which a TCP load balancer reports the client's address before the TLS handshake.
//!
//! Extensions, including the checksum, are skipped. The text format of version 1 is not supported.

use std::io;
use std::net::IpAddr;

use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;

const SIGNATURE: &[u8; 12] = b"\r\n\r\n\0\r\nQUIT\n";
const HEAD_BYTES: usize = 16;
/// The maximum size of the addresses and extensions in a PROXY header. Real headers are smaller,
/// because proxies fit them in one TCP segment.
const BLOCK_BYTES_MAX: usize = 4_096;

/// The version and command byte: version 2 with the LOCAL or the PROXY command.
const LOCAL: u8 = 0x20;
const PROXY: u8 = 0x21;

/// Where a connection originates, according to its PROXY header.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum ProxyOrigin {
    /// The TCP peer itself opened the connection, for example for a health check.
    Peer,
    /// The proxy relays a client, which may have no IP address.
    Relayed(Option<IpAddr>),
}

#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
enum ProxyHeaderError {
    #[error("the PROXY header does not begin with the signature of version 2")]
    Signature,
    #[error("the PROXY header has the unknown version and command {0:#04x}")]
    Command(u8),
    #[error("the PROXY header has the unknown family and protocol {0:#04x}")]
    Family(u8),
    #[error("the PROXY header declares {0} bytes, but must have at most {BLOCK_BYTES_MAX}")]
    Long(usize),
    #[error("the PROXY header has {0} bytes, too few for its addresses")]
    Short(usize),
}

impl From<ProxyHeaderError> for io::Error {
    fn from(error: ProxyHeaderError) -> Self {
        Self::new(io::ErrorKind::InvalidData, error)
    }
}

/// Consumes the PROXY header from the stream, and nothing after it. The header is optional, because
/// load balancer health checks send none. The caller must apply a timeout.
pub(super) async fn read(stream: &mut TcpStream) -> io::Result<ProxyOrigin> {
    let mut first = [0];
    if stream.peek(&mut first).await? == 0 || first[0] != SIGNATURE[0] {
        return Ok(ProxyOrigin::Peer);
    }
    let mut head = [0; HEAD_BYTES];
    stream.read_exact(&mut head).await?;
    let head = Head::parse(&head)?;
    let mut block = vec![0; head.block_bytes];
    stream.read_exact(&mut block).await?;
    Ok(head.origin(&block)?)
}

#[derive(Clone, Copy, Debug)]
struct Head {
    is_local: bool,
    /// The address family in the high four bits, and the transport protocol in the low four.
    family: u8,
    block_bytes: usize,
}

impl Head {
    fn parse(bytes: &[u8; HEAD_BYTES]) -> Result<Self, ProxyHeaderError> {
        let [signature @ .., command, family, high, low] = *bytes;
        let block_bytes = usize::from(u16::from_be_bytes([high, low]));
        if signature != *SIGNATURE {
            Err(ProxyHeaderError::Signature)
        } else if command != LOCAL && command != PROXY {
            Err(ProxyHeaderError::Command(command))
        } else if block_bytes > BLOCK_BYTES_MAX {
            Err(ProxyHeaderError::Long(block_bytes))
        } else {
            Ok(Self { is_local: command == LOCAL, family, block_bytes })
        }
    }

    fn origin(self, block: &[u8]) -> Result<ProxyOrigin, ProxyHeaderError> {
        if self.is_local {
            return Ok(ProxyOrigin::Peer);
        }
        // The PROXY header's address block holds the source address, the destination address and
        // both ports, in that order.
        let source = match (self.family >> 4, self.family & 0x0f) {
            (1, 1) => {
                block.get(..12).and_then(<[u8]>::first_chunk::<4>).map(|it| IpAddr::from(*it))
            }
            (2, 1) => {
                block.get(..36).and_then(<[u8]>::first_chunk::<16>).map(|it| IpAddr::from(*it))
            }
            // The client did not reach the proxy over TCP, so report its address as unknown.
            // Falling back to the proxy's own address could wrongly satisfy IP-based access rules.
            (0..=3, 0..=2) => return Ok(ProxyOrigin::Relayed(None)),
            _ => return Err(ProxyHeaderError::Family(self.family)),
        };
        let source = source.ok_or(ProxyHeaderError::Short(block.len()))?;
        Ok(ProxyOrigin::Relayed(Some(source.to_canonical())))
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv6Addr;

    use super::*;
    use crate::tests::rng::SeededRng;

    fn parsed(command: u8, family: u8, block: &[u8]) -> Result<ProxyOrigin, ProxyHeaderError> {
        let length = u16::try_from(block.len()).unwrap().to_be_bytes();
        let head = [&SIGNATURE[..], &[command, family], &length].concat();
        let head = Head::parse(&head.try_into().unwrap())?;
        assert_eq!(head.block_bytes, block.len());
        head.origin(block)
    }

    #[test]
    fn parses_headers_according_to_the_specification() {
        let relayed = |text: &str| ProxyOrigin::Relayed(Some(text.parse().unwrap()));
        let v4 = vec![192, 0, 2, 1, 10, 0, 0, 1, 0xc3, 0x50, 0x20, 0xfb];
        let v6 = |text: &str| [&text.parse::<Ipv6Addr>().unwrap().octets()[..], &[7; 20]].concat();
        let padded = |bytes: usize| [v4.clone(), vec![0; bytes - v4.len()]].concat();
        for (command, family, block, expected) in [
            (PROXY, 0x11, v4.clone(), Ok(relayed("192.0.2.1"))),
            (PROXY, 0x11, padded(BLOCK_BYTES_MAX), Ok(relayed("192.0.2.1"))),
            (PROXY, 0x11, padded(BLOCK_BYTES_MAX + 1), Err(ProxyHeaderError::Long(4_097))),
            (PROXY, 0x11, v4[..11].to_vec(), Err(ProxyHeaderError::Short(11))),
            (PROXY, 0x21, v6("2001:db8::1"), Ok(relayed("2001:db8::1"))),
            (PROXY, 0x21, v6("::ffff:192.0.2.1"), Ok(relayed("192.0.2.1"))),
            (PROXY, 0x21, padded(35), Err(ProxyHeaderError::Short(35))),
            (PROXY, 0x00, vec![], Ok(ProxyOrigin::Relayed(None))),
            (PROXY, 0x12, v4.clone(), Ok(ProxyOrigin::Relayed(None))),
            (PROXY, 0x31, vec![0; 216], Ok(ProxyOrigin::Relayed(None))),
            (PROXY, 0x41, v4.clone(), Err(ProxyHeaderError::Family(0x41))),
            (PROXY, 0x13, v4.clone(), Err(ProxyHeaderError::Family(0x13))),
            (LOCAL, 0x00, vec![], Ok(ProxyOrigin::Peer)),
            (LOCAL, 0x11, v4.clone(), Ok(ProxyOrigin::Peer)),
            (LOCAL, 0xff, vec![], Ok(ProxyOrigin::Peer)),
            (0x22, 0x11, v4.clone(), Err(ProxyHeaderError::Command(0x22))),
            (0x11, 0x11, v4.clone(), Err(ProxyHeaderError::Command(0x11))),
        ] {
            assert_eq!(parsed(command, family, &block), expected, "{command:#x} {family:#x}");
        }
        assert_eq!(
            Head::parse(b"\r\n\r\n\0\r\nQUIZ\n\x21\x11\0\0").err(),
            Some(ProxyHeaderError::Signature)
        );
    }

    #[test]
    fn only_a_complete_tcp_header_yields_an_address() {
        let mut reported = 0;
        for seed in 0..5_000 {
            let mut random = SeededRng(seed);
            let [any_command, any_family] = random.bytes();
            let command = [LOCAL, PROXY, PROXY, any_command][random.below(4)];
            let family = [0x11, 0x21, any_family][random.below(3)];
            let bytes: [u8; 64] = random.bytes();
            let block = &bytes[..random.below(65)];
            let expected = match (command, family, block.len()) {
                (PROXY, 0x11, 12..) => Some(&bytes[..4]),
                (PROXY, 0x21, 36..) => Some(&bytes[..16]),
                _ => None,
            };
            let actual = match parsed(command, family, block) {
                Ok(ProxyOrigin::Relayed(Some(IpAddr::V4(source)))) => {
                    Some(source.octets().to_vec())
                }
                Ok(ProxyOrigin::Relayed(Some(IpAddr::V6(source)))) => {
                    Some(source.octets().to_vec())
                }
                Ok(ProxyOrigin::Relayed(None) | ProxyOrigin::Peer) | Err(_) => None,
            };
            assert_eq!(actual.as_deref(), expected, "seed {seed}");
            reported += usize::from(actual.is_some());
        }
        assert!(reported > 500, "only {reported} headers had an address");
    }
}
