//! Validation of DNS names and IP addresses for use in certificates.

use std::net::IpAddr;

/// The longest DNS name (RFC 1035).
pub const NAME_MAX: usize = 253;
/// The maximum number of names in the cluster-wide `certificate_names` setting.
pub const LISTED_MAX: usize = 64;

#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
#[error(
    "expected an IP address, or a DNS name of at most {NAME_MAX} letters, digits, `-`, `_` and `.`"
)]
pub struct NoHost;

/// Normalizes a DNS name or IP address. Wildcards are rejected, because no member should get a
/// certificate for arbitrary names.
pub fn canonical(text: &str) -> Result<String, NoHost> {
    if let Ok(address) = text.parse::<IpAddr>() {
        return Ok(address.to_string());
    }
    let of_dns = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '.' | '_');
    let is_name = (1..=NAME_MAX).contains(&text.len()) && text.chars().all(of_dns);
    if is_name { Ok(text.to_ascii_lowercase()) } else { Err(NoHost) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_has_one_spelling() {
        assert_eq!(canonical("KMS.Example").as_deref(), Ok("kms.example"));
        assert_eq!(canonical("2001:DB8:0::1").as_deref(), Ok("2001:db8::1"));
        for bad in ["", "a b", "*", "*.example", "kms:8443", &"a".repeat(254)] {
            assert_eq!(canonical(bad), Err(NoHost), "{bad}");
        }
    }
}
