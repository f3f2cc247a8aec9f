//! The part of a sink's or witness's URL that may be shown.

const HIDDEN: &str = "/...";

/// Replaces a URL's path and query, which often contain a credential, with `/...`. A URL that has
/// neither is returned unchanged.
pub fn redact_url(url: &str) -> String {
    let Some((scheme, rest)) = url.split_once("://") else { return HIDDEN.to_owned() };
    let (authority, tail) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
    let host = authority.rsplit('@').next().unwrap_or_default();
    if host == authority && matches!(tail, "" | "/") {
        url.to_owned()
    } else {
        format!("{scheme}://{host}{HIDDEN}")
    }
}

/// Whether [`redact_url`] has removed a part of this URL.
pub fn is_redacted_url(url: &str) -> bool {
    url.ends_with(HIDDEN) && redact_url(url) == url
}

#[test]
fn only_the_scheme_and_the_host_are_shown() {
    for (url, shown) in [
        ("https://a:1", "https://a:1"),
        ("https://a/", "https://a/"),
        ("https://a/token", "https://a/..."),
        ("https://a?token", "https://a/..."),
        ("https://a/#token", "https://a/..."),
        ("https://user:token@a", "https://a/..."),
        ("https://a/... 00ff", "https://a/..."),
        ("a/token", "/..."),
    ] {
        assert_eq!(redact_url(url), shown);
        assert_eq!(is_redacted_url(shown), shown != url);
    }
}
