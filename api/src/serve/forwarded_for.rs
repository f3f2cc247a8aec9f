//! `X-Forwarded-For`: each proxy appends the address from which it was called.
//!
//! Only what trusted proxies appended is true, so the list is read from its end. All before the first
//! address that is not trusted is that caller's own word, and is not looked at.

use std::net::{IpAddr, Ipv6Addr, SocketAddr};

/// The last hop that is not trusted, or the first where all are. `None` if a hop on the way there can not
/// be read: the one after it is a proxy, and the one before it may be forged.
pub(super) fn client<'a>(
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
    use super::super::seeded::Seeded;
    use super::*;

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
        let pieces: [&[u8]; 9] =
            [b",", b" ", b"10.0.0.7", b"192.0.2.9", b"[", b"]", b":", b"\"", b"\xff"];
        for seed in 0..2_000 {
            let mut random = Seeded(seed);
            let own = IpAddr::from(random.bytes::<16>()).to_canonical();
            let count = random.below(12);
            let mut lines: Vec<Vec<u8>> = vec![
                (0..count).flat_map(|_| pieces[random.below(pieces.len())]).copied().collect(),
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
