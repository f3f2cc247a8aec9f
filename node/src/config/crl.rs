//! The `[crl]` section: where verifiers fetch the revocation lists of CAs.

use std::net::SocketAddr;

use axum::http::Uri;

use super::reader::{ConfigReader, Section};
use super::values::{InvalidValue, address};

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct CrlConfig {
    /// The address on which the lists are also served without TLS.
    pub(crate) listen: Option<SocketAddr>,
    url: Option<String>,
}

impl CrlConfig {
    /// The start of the URL that new certificates contain. `api` is the API's advertised address.
    pub(crate) fn base_url(&self, api: &str) -> String {
        let host = api.rsplit_once(':').map_or(api, |(host, _)| host);
        match (&self.url, self.listen) {
            (Some(url), _) => url.clone(),
            (None, Some(listen)) => format!("http://{host}:{}", listen.port()),
            (None, None) => format!("https://{api}"),
        }
    }
}

pub(super) fn read<'a>(reader: &mut ConfigReader<'a>, root: &mut Section<'a>) -> CrlConfig {
    let mut section = reader.section(root, "crl", false);
    let listen = reader.optional(&mut section, "listen", address);
    let url = reader.optional(&mut section, "url", base_url);
    reader.finish(section);
    CrlConfig { listen, url }
}

fn base_url(text: &str) -> Result<String, InvalidValue> {
    let is_valid = text.parse::<Uri>().is_ok_and(|url| {
        matches!(url.scheme_str(), Some("http" | "https"))
            && !text.contains(['?', '#', '@'])
            && text.is_ascii()
    });
    if is_valid {
        Ok(text.trim_end_matches('/').to_owned())
    } else {
        Err("must be a URL such as http://crl.example.com, without a query".into())
    }
}
