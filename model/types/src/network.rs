//! IP networks in CIDR notation.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// An IP network such as `10.0.0.0/8`. An address without a prefix length matches only itself.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Network {
    address: IpAddr,
    prefix: u8,
}

/// The string is neither an IP address nor a network in CIDR notation.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
#[error(
    "must be an IP address, or a network such as 10.0.0.0/8, with IPv4 addresses as four numbers without \
     leading zeros or `::ffff:`"
)]
pub struct NetworkError;

impl Network {
    /// Parses a network as release 0.5 stored it: unlike `from_str`, this keeps the host bits of
    /// `10.1.2.3/8`.
    pub fn parse_with_host_bits(text: &str) -> Result<Self, NetworkError> {
        let text = text.trim();
        let (address, prefix) = text.split_once('/').map_or((text, None), |(a, p)| (a, Some(p)));
        let address: IpAddr = address.parse().map_err(|_| NetworkError)?;
        let address_bits = if address.is_ipv4() { 32 } else { 128 };
        let is_digits = |text: &&str| text.bytes().all(|byte| byte.is_ascii_digit());
        let prefix =
            prefix.map_or(Some(address_bits), |it| Some(it).filter(is_digits)?.parse().ok());
        // Reject IPv4-mapped networks. They would never match, because `contains` converts such
        // addresses to IPv4.
        let prefix = prefix.filter(|it| *it <= address_bits && address == address.to_canonical());
        Ok(Self { address, prefix: prefix.ok_or(NetworkError)? })
    }

    /// Whether every address of `other` is in this network.
    pub fn includes(self, other: Self) -> bool {
        self.prefix <= other.prefix && self.contains(other.address)
    }

    /// The network's first address followed by its mask, as in a certificate's name constraints.
    pub fn address_and_mask(self) -> Vec<u8> {
        let length = if self.address.is_ipv4() { 4 } else { 16 };
        let mask = u128::MAX.checked_shl(128 - u32::from(self.prefix)).unwrap_or(0);
        let first = bits(self.address) & mask;
        [&first.to_be_bytes()[..length], &mask.to_be_bytes()[..length]].concat()
    }

    /// Whether the network contains `address`. An IPv4-mapped IPv6 address is treated as IPv4.
    pub fn contains(self, address: IpAddr) -> bool {
        let own = self.address;
        let other = address.to_canonical();
        let common_prefix = (bits(own) ^ bits(other)).leading_zeros();
        own.is_ipv4() == other.is_ipv4() && common_prefix >= u32::from(self.prefix)
    }
}

/// Returns the address as a left-aligned 128-bit integer.
fn bits(address: IpAddr) -> u128 {
    match address {
        IpAddr::V4(address) => u128::from(address.to_bits()) << 96,
        IpAddr::V6(address) => address.to_bits(),
    }
}

impl FromStr for Network {
    type Err = NetworkError;

    fn from_str(text: &str) -> Result<Self, NetworkError> {
        let Self { address, prefix } = Self::parse_with_host_bits(text)?;
        // `ip address` prints `10.1.2.3/8`, which must equal `10.0.0.0/8`.
        let address = match address {
            IpAddr::V4(address) => {
                let mask = u32::MAX.unbounded_shl(32 - u32::from(prefix));
                IpAddr::V4(address & Ipv4Addr::from_bits(mask))
            }
            IpAddr::V6(address) => {
                let mask = u128::MAX.unbounded_shl(128 - u32::from(prefix));
                IpAddr::V6(address & Ipv6Addr::from_bits(mask))
            }
        };
        Ok(Self { address, prefix })
    }
}

impl fmt::Display for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.address, self.prefix)
    }
}

#[cfg(test)]
mod tests {
    use super::Network;

    #[test]
    fn a_network_contains_the_addresses_with_its_prefix() {
        for (network, address, contains) in [
            ("10.0.0.0/8", "10.255.0.1", true),
            ("10.0.0.0/8", "11.0.0.1", false),
            ("10.0.0.0/8", "::ffff:10.0.0.1", true),
            ("10.1.2.3", "10.1.2.3", true),
            ("10.1.2.3", "10.1.2.2", false),
            ("0.0.0.0/0", "192.0.2.1", true),
            ("0.0.0.0/0", "2001:db8::1", false),
            ("2001:db8::/32", "2001:db8:1::1", true),
            ("2001:db8::/33", "2001:db8:8000::1", false),
        ] {
            let actual = network.parse::<Network>().unwrap().contains(address.parse().unwrap());
            assert_eq!(actual, contains, "{network} and {address}");
        }
    }

    #[test]
    fn spellings_of_one_network_are_equal() {
        for (text, canonical) in [
            ("10.1.2.3/8", "10.0.0.0/8"),
            (" 10.1.2.3\r", "10.1.2.3/32"),
            ("10.1.2.3/0", "0.0.0.0/0"),
            ("2001:0DB8:0:1::1/32", "2001:db8::/32"),
        ] {
            assert_eq!(text.parse::<Network>().unwrap().to_string(), canonical);
        }
    }

    #[test]
    fn invalid_networks_are_rejected() {
        for text in ["", "10.0.0.0/33", "10.0.0.0/", "10.0.0.0/+8", "host", "::ffff:10.0.0.0/104"] {
            assert!(text.parse::<Network>().is_err(), "{text}");
        }
    }
}
