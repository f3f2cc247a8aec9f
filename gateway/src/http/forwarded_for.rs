//! Finds the client address in `X-Forwarded-For`, to which each proxy appends its peer's address.
//!
//! Only the entries of trusted proxies are reliable, so the list is read from the end. Everything
//! before the first untrusted address may be forged and is ignored.

use std::net::{IpAddr, Ipv6Addr, SocketAddr};

use axum::http::{HeaderMap, HeaderValue};

use crate::listener::{ClientInfo, ProxyTrust};

const FORWARDED_FOR: &str = "x-forwarded-for";

/// Returns the client of one request, which differs from the TLS peer behind a trusted proxy.
///
/// A proxy that writes headers has terminated its client's TLS. A certificate on the connection is
/// therefore the proxy's own, and must not authenticate the clients behind it.
pub(super) fn request_client(
    proxies: &ProxyTrust,
    peer: &ClientInfo,
    headers: &HeaderMap,
) -> ClientInfo {
    let is_trusted =
        !proxies.proxy_protocol && peer.source.is_some_and(|address| proxies.trusts(address));
    if !is_trusted || !headers.contains_key(FORWARDED_FOR) {
        return peer.clone();
    }
    let lines = headers.get_all(FORWARDED_FOR).into_iter().map(HeaderValue::as_bytes);
    ClientInfo::forwarded(client(lines, |hop| proxies.trusts(hop)))
}

/// Finds the client in the `X-Forwarded-For` list: the rightmost address that is not a trusted
/// proxy, or the leftmost if all are trusted. Returns `None` if the search meets an unparsable
/// entry, because anything further left may be forged.
fn client<'a>(
    lines: impl DoubleEndedIterator<Item = &'a [u8]>,
    is_trusted: impl Fn(IpAddr) -> bool,
) -> Option<IpAddr> {
    let mut client = None;
    for hop in lines.rev().flat_map(|line| line.rsplit(|byte| *byte == b',')) {
        if !is_trusted(*client.insert(address(hop)?)) {
            break;
        }
    }
    client
}

fn address(hop: &[u8]) -> Option<IpAddr> {
    let text = str::from_utf8(hop.trim_ascii()).ok()?;
    let with_port = || text.parse::<SocketAddr>().ok().map(|address| address.ip());
    let in_brackets = || text.strip_prefix('[')?.strip_suffix(']')?.parse::<Ipv6Addr>().ok();
    let address = text.parse::<IpAddr>().ok().or_else(with_port);
    address.or_else(|| in_brackets().map(IpAddr::V6)).map(|address| address.to_canonical())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::rng::SeededRng;

    #[test]
    fn the_header_is_trusted_only_from_an_http_proxy() {
        for (peer, proxy_protocol, reported, source, is_forwarded) in [
            ("10.0.0.1", false, Some("192.0.2.1"), Some("192.0.2.1"), true),
            ("10.0.0.1", false, Some("unknown"), None, true),
            ("10.0.0.1", false, None, Some("10.0.0.1"), false),
            ("10.0.0.1", true, Some("192.0.2.1"), Some("10.0.0.1"), false),
            ("11.0.0.1", false, Some("192.0.2.1"), Some("11.0.0.1"), false),
        ] {
            let proxies =
                ProxyTrust { trusted: vec!["10.0.0.0/8".parse().unwrap()], proxy_protocol };
            let connection = ClientInfo { source: peer.parse().ok(), ..ClientInfo::default() };
            let mut headers = HeaderMap::new();
            if let Some(reported) = reported {
                headers.insert(FORWARDED_FOR, HeaderValue::from_static(reported));
            }
            let actual = request_client(
                &proxies,
                &connection.with_certificates(&[vec![1].into()]),
                &headers,
            );
            let source: Option<IpAddr> = source.map(|it| it.parse().unwrap());
            assert_eq!(
                (actual.source, actual.is_forwarded),
                (source, is_forwarded),
                "{peer} {reported:?}"
            );
            assert_eq!(
                actual.certificates.is_empty(),
                is_forwarded,
                "a proxy's certificate must be dropped"
            );
        }
    }

    fn is_proxy(address: IpAddr) -> bool {
        matches!(address, IpAddr::V4(address) if address.octets()[0] == 10)
    }

    #[test]
    fn the_client_is_the_last_hop_that_is_not_trusted() {
        let table: &[(&[&str], Option<&str>)] = &[
            (&["192.0.2.1"], Some("192.0.2.1")),
            (&["192.0.2.9, 192.0.2.1"], Some("192.0.2.1")),
            (&["192.0.2.9,192.0.2.1 ,\t10.0.0.2"], Some("192.0.2.1")),
            (&["192.0.2.9", "192.0.2.1", "10.0.0.2, 10.0.0.3"], Some("192.0.2.1")),
            (&["10.0.0.3, 10.0.0.2"], Some("10.0.0.3")),
            (&["192.0.2.1:50000"], Some("192.0.2.1")),
            (&["2001:db8::1"], Some("2001:db8::1")),
            (&["[2001:db8::1]"], Some("2001:db8::1")),
            (&["[2001:db8::1]:443"], Some("2001:db8::1")),
            (&["::ffff:192.0.2.1, ::ffff:10.0.0.2"], Some("192.0.2.1")),
            (&["nonsense, 192.0.2.1"], Some("192.0.2.1")),
            (&["192.0.2.9, unknown"], None),
            (&["192.0.2.9, unknown, 10.0.0.2"], None),
            (&["192.0.2.9,"], None),
            (&["192.0.2.9", ""], None),
            (&["192.0.2.9 192.0.2.1"], None),
            (&["[192.0.2.1]"], None),
            (&["192.0.2.1:65536"], None),
            (&["192.0.2.010"], None),
        ];
        for (lines, expected) in table {
            let expected: Option<IpAddr> = expected.map(|it| it.parse().unwrap());
            assert_eq!(
                client(lines.iter().map(|it| it.as_bytes()), is_proxy),
                expected,
                "{lines:?}"
            );
        }
    }

    #[test]
    fn nothing_that_a_client_sends_changes_its_address() {
        let chunks: [&[u8]; 9] =
            [b",", b" ", b"10.0.0.7", b"192.0.2.9", b"[", b"]", b":", b"\"", b"\xff"];
        for seed in 0..2_000 {
            let mut random = SeededRng(seed);
            let own = IpAddr::from(random.bytes::<16>()).to_canonical();
            let count = random.below(12);
            let mut lines: Vec<Vec<u8>> = vec![
                (0..count).flat_map(|_| chunks[random.below(chunks.len())]).copied().collect(),
            ];
            let proxies = (0..random.below(4)).map(|last| format!("10.0.0.{last}"));
            let forms = [own.to_string(), SocketAddr::new(own, 443).to_string()];
            for hop in [forms[random.below(2)].clone()].into_iter().chain(proxies) {
                match lines.last_mut().filter(|_| random.below(2) == 0) {
                    Some(line) => line.extend(format!(", {hop}").bytes()),
                    None => lines.push(hop.into_bytes()),
                }
            }
            assert_eq!(client(lines.iter().map(Vec::as_slice), is_proxy), Some(own), "seed {seed}");
        }
    }
}
