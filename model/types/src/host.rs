//! Validation of DNS names and IP addresses for use in certificates.

use std::net::IpAddr;

/// The longest DNS name (RFC 1035).
pub const NAME_MAX: usize = 253;
/// The maximum number of names in the cluster-wide `certificate_names` setting.
pub const CERTIFICATE_NAMES_MAX: usize = 64;

/// The string is neither an IP address nor a valid DNS name.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
#[error(
    "expected an IP address, or a DNS name of at most {NAME_MAX} letters, digits, `-`, `_` and `.`"
)]
pub struct InvalidHost;

/// Normalizes a DNS name or IP address. Wildcards are rejected, because no member should get a
/// certificate for arbitrary names.
pub fn canonical(text: &str) -> Result<String, InvalidHost> {
    if let Ok(address) = text.parse::<IpAddr>() {
        return Ok(address.to_string());
    }
    let is_dns_char = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '.' | '_');
    let is_name = (1..=NAME_MAX).contains(&text.len()) && text.chars().all(is_dns_char);
    if is_name { Ok(text.to_ascii_lowercase()) } else { Err(InvalidHost) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_are_normalized() {
        assert_eq!(canonical("KMS.Example").as_deref(), Ok("kms.example"));
        assert_eq!(canonical("2001:DB8:0::1").as_deref(), Ok("2001:db8::1"));
        for bad in ["", "a b", "*", "*.example", "kms:8443", &"a".repeat(254)] {
            assert_eq!(canonical(bad), Err(InvalidHost), "{bad}");
        }
    }
}
