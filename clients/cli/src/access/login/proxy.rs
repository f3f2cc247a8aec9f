//! Selects the proxy for requests to the identity provider, from `HTTPS_PROXY` and `NO_PROXY`.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use client::{Error, Proxy};
use http::uri::Authority;
use http::{HeaderValue, Uri};
use hyper_util::client::proxy::matcher::Matcher;
use percent_encoding::percent_decode_str;

pub(crate) fn from_environment(target: &Uri) -> Result<Option<Proxy>, Error> {
    select(target, |name| std::env::var(name).ok())
}

fn select(target: &Uri, variable: impl Fn(&str) -> Option<String>) -> Result<Option<Proxy>, Error> {
    // As in curl, the lower-case environment variable takes precedence over the upper-case one.
    let first =
        |names: [&str; 2]| names.into_iter().filter_map(&variable).find(|it| !it.trim().is_empty());
    let Some(url) = first(["https_proxy", "HTTPS_PROXY"]) else { return Ok(None) };
    let exceptions = first(["no_proxy", "NO_PROXY"]).unwrap_or_default();
    if is_exempt(target, &exceptions) {
        return Ok(None);
    }
    // The error omits the proxy URL, because it may contain a password.
    let expected = "HTTPS_PROXY must be http://[USER:PASSWORD@]HOST[:PORT], or the same with https";
    parse_proxy(url.trim()).map(Some).ok_or_else(|| Error::Local(expected.to_owned()))
}

fn parse_proxy(url: &str) -> Option<Proxy> {
    let (scheme, rest) = url.split_once("://").unwrap_or(("http", url));
    let (user, host) =
        rest.rsplit_once('@').map_or((None, rest), |(user, host)| (Some(user), host));
    let uri: Uri = format!("{scheme}://{host}").parse().ok()?;
    let has_valid_port = uri.port().is_some() || uri.authority()?.as_str() == uri.host()?;
    let authorization = user.and_then(|user| {
        let (name, password) = user.split_once(':').unwrap_or((user, ""));
        let pair: Vec<u8> = percent_decode_str(&format!("{name}:{password}")).collect();
        HeaderValue::try_from(format!("Basic {}", STANDARD.encode(pair))).ok()
    });
    let is_http = matches!(uri.scheme_str(), Some("http" | "https"));
    (is_http && has_valid_port).then(|| Proxy::new(uri, authorization))
}

fn is_exempt(target: &Uri, no_proxy: &str) -> bool {
    let port = target.port_u16().unwrap_or(443);
    let entries: Vec<_> =
        no_proxy.split([',', ' ']).map(|entry| for_matcher(entry, port)).collect();
    // The matcher only decides whether a proxy is used, so any address serves.
    Matcher::builder().all("proxy").no(entries.join(",")).build_lossy().intercept(target).is_none()
}

/// Rewrites the forms of a `NO_PROXY` entry that the matcher lacks: a port, brackets, `*.domain`,
/// and `*` for IP addresses. An entry with another port stays as it is, and matches nothing.
fn for_matcher(entry: &str, port: u16) -> String {
    if entry == "*" {
        return "*,0.0.0.0/0,::/0".to_owned();
    }
    let entry = entry.trim_start_matches("*.");
    let authority = entry.parse::<Authority>().ok();
    let authority =
        authority.filter(|authority| authority.port_u16().is_none_or(|own| own == port));
    authority.as_ref().map_or(entry, Authority::host).trim_matches(['[', ']']).to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn selected(host: &str, variables: &[(&str, &str)]) -> Result<Option<Proxy>, Error> {
        let variable =
            |name: &str| variables.iter().find(|it| it.0 == name).map(|it| it.1.to_owned());
        select(&format!("https://{host}").parse().unwrap(), variable)
    }

    #[test]
    fn no_proxy_matches_domains_ports_and_networks() {
        for (host, exceptions, is_direct) in [
            ("id.example", "", false),
            ("id.example", "*", true),
            ("id.example", "a, ID.example", true),
            ("id.example", ".example", true),
            ("id.example", "*.example:443", true),
            ("id.example", "d.example,id,.,,id.example:8443,10.0.0.0/8", false),
            ("10.1.2.3", "*", true),
            ("10.1.2.3", "a 10.0.0.0/8", true),
            ("10.1.2.3", "10.2.0.0/16", false),
            ("[::1]:9", "::1", true),
            ("[::1]:9", "[::1]:9", true),
        ] {
            let proxy = selected(host, &[("HTTPS_PROXY", "p:1"), ("no_proxy", exceptions)]);
            assert_eq!(proxy.unwrap().is_none(), is_direct, "{host} with {exceptions}");
        }
    }

    #[test]
    fn a_password_is_decoded_and_never_printed() {
        let variables =
            [("HTTPS_PROXY", "other"), ("https_proxy", "http://corp%5Cann:a+b@%3A@p:1/")];
        let basic = format!("Basic {}", STANDARD.encode("corp\\ann:a+b@:"));
        let proxy = selected("id.example", &variables).unwrap().unwrap();
        assert_eq!(proxy, Proxy::new(Uri::from_static("http://p:1"), basic.parse().ok()));
        assert!(!format!("{proxy:?}").contains("Basic"));
        for url in ["socks5://ann:s3cret@p", "http://ann:s3cret@", "ann:s3cret", "p:99999"] {
            let message = selected("id.example", &[("HTTPS_PROXY", url)]).unwrap_err().to_string();
            assert!(message.contains("must be") && !message.contains("s3cret"), "{message}");
        }
    }
}
