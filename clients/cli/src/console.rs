//! The `console` command, which prints a sign-in link.

use serde_json::json;

use crate::display::output::notice;
use crate::{CliError, GlobalOptions};

pub(crate) async fn print_link(global: &GlobalOptions) -> Result<(), CliError> {
    let client = global.client()?;
    let link = client.create_sign_in_link().await?;
    let code = link.code.ok_or_else(|| CliError::local("the response has no code"))?;
    // A development cluster also serves the console without a certificate warning.
    let base = std::env::var("STRONGROOM_CONSOLE_URL").unwrap_or_else(|_| {
        format!(
            "https://{}/ui/",
            client.addresses()[0].trim_start_matches("https://").trim_end_matches('/')
        )
    });
    let url = format!("{base}link?code={}", code.expose());
    notice("Open this link within five minutes. It works once, and signs the browser in as you.");
    global.show(&json!({"url": url, "expires_at": link.expires_at}), |_| url.clone())
}
