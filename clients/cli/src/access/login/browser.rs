//! The OAuth authorization code flow with PKCE and a loopback redirect (RFC 8252).

use std::net::Ipv4Addr;
use std::process::{Command, Stdio};
use std::time::Duration;

use client::Web;
use tokio::net::TcpListener;

use super::callback;
use super::pkce::{challenge, random};
use super::provider::{OAuthError, OidcProvider};
use crate::display::output::notice;
use crate::{CliError, access::jwt};

const LOGIN_TIMEOUT: Duration = Duration::from_mins(5);

/// Runs the browser login and returns the ID token. `open_url` must direct the user to the given URL.
pub(super) async fn id_token(
    provider: &OidcProvider,
    port: u16,
    open_url: impl FnOnce(&str),
) -> Result<String, CliError> {
    let endpoint = provider.endpoints.authorization.as_deref().ok_or_else(|| {
        CliError::local("the identity provider does not support browser login: try --device")
    })?;
    let separator = if Web::check(endpoint)?.query().is_some() { '&' } else { '?' };
    let bind_error =
        |error| CliError::local(format_args!("cannot listen on 127.0.0.1:{port}: {error}"));
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await.map_err(bind_error)?;
    let redirect_uri =
        format!("http://{}{}", listener.local_addr().map_err(bind_error)?, callback::PATH);
    let verifier = random()?;
    let state = random()?;
    let nonce = random()?;
    let query = Web::form(&[
        ("response_type", "code"),
        ("client_id", &provider.client_id),
        ("redirect_uri", &redirect_uri),
        ("scope", &provider.scope),
        ("state", &state),
        ("nonce", &nonce),
        ("code_challenge", &challenge(&verifier)),
        ("code_challenge_method", "S256"),
    ]);
    open_url(&format!("{endpoint}{separator}{query}"));

    let timeout_error = |_| CliError::local("the browser login was not completed within 5 minutes");
    let response = tokio::time::timeout(LOGIN_TIMEOUT, callback::wait(listener, &state)).await;
    let mut response = response.map_err(timeout_error)??;
    // Prevent mix-up attacks (RFC 9207): never redeem a code that another provider issued.
    if response.get("iss").is_some_and(|issuer| *issuer != provider.endpoints.issuer) {
        return Err(CliError::local("the browser came back from another identity provider"));
    }
    if let Some(error) = response.remove("error") {
        return Err(
            OAuthError { error, error_description: response.remove("error_description") }.into()
        );
    }
    let code = response
        .get("code")
        .ok_or_else(|| CliError::local("the browser's redirect contains no authorization code"))?;
    let grant = [
        ("grant_type", "authorization_code"),
        ("code", code),
        ("redirect_uri", &redirect_uri),
        ("code_verifier", &verifier),
    ];
    let token = provider.redeem(&grant).await??;
    if jwt::claims(&token).is_none_or(|claims| claims.get("nonce") != Some(&nonce.into())) {
        return Err(CliError::local(
            "the ID token does not belong to this login: it has another nonce",
        ));
    }
    Ok(token)
}

/// Prints the URL, and opens it if a browser can be found.
pub(super) fn open_browser(url: &str) {
    notice(format!("Log in with a browser on this machine, or use --device:\n\n  {url}"));
    let is_set = |name| std::env::var_os(name).is_some_and(|value| !value.is_empty());
    let browsers = match std::env::var("BROWSER") {
        Ok(browsers) => browsers,
        // Use `xdg-open` only if there is a graphical display. Otherwise it starts a text-mode
        // browser that takes over the terminal.
        Err(_) if is_set("DISPLAY") || is_set("WAYLAND_DISPLAY") => "xdg-open".to_owned(),
        Err(_) => return,
    };
    for args in commands(&browsers, url) {
        let mut command = Command::new(&args[0]);
        command.args(&args[1..]).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        // Do not wait for the browser, which may outlive this process.
        if command.env_remove("STRONGROOM_TOKEN").spawn().is_ok() {
            return;
        }
    }
}

/// Parses `BROWSER`, a colon-separated list of commands in which `%s` is replaced by the URL. No
/// shell is involved.
fn commands(browsers: &str, url: &str) -> Vec<Vec<String>> {
    let command = |browser: &str| {
        let args = browser.split_whitespace().map(|word| word.replace("%s", url));
        args.chain((!browser.contains("%s")).then(|| url.to_owned())).collect()
    };
    browsers.split(':').filter(|browser| !browser.trim().is_empty()).map(command).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_url_is_one_argument_of_each_browser() {
        let parsed = commands("firefox -P work::open --url=%s", "https://id/?a=b&c");
        assert_eq!(parsed[0], ["firefox", "-P", "work", "https://id/?a=b&c"]);
        assert_eq!(parsed[1..], [["open", "--url=https://id/?a=b&c"]]);
        assert_eq!(commands(" ", "https://id"), Vec::<Vec<String>>::new());
    }
}
