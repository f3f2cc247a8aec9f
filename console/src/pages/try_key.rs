//! A form that encrypts, decrypts or signs a text with a key.

use maud::{Markup, html};
use model_types::Right;
use serde_json::json;
use wire::{Bytes64, Ciphertext, Code, Key, KeyState, Plaintext, Purpose, Signature};

use super::key::api_url;
use crate::api::{Result, problem};
use crate::components::{csrf_field, hidden};
use crate::context::{Context, Output};
use crate::layout::{Page, error_notice};
use crate::url::Url;

/// The operations that the key supports and the user may perform, with their labels.
pub(super) fn operations(context: &Context, key: &Key) -> Vec<(Right, &'static str)> {
    let has_purpose = |purpose| key.purpose == purpose || key.purpose == Purpose::SignAndEncrypt;
    let is_enabled = key.state == KeyState::Enabled;
    let can_decrypt =
        is_enabled || matches!(key.state, KeyState::Suspended | KeyState::Deactivated);
    let all = [
        (Right::Encrypt, "Encrypt", is_enabled && has_purpose(Purpose::EncryptDecrypt)),
        (Right::Decrypt, "Decrypt", can_decrypt && has_purpose(Purpose::EncryptDecrypt)),
        (Right::Sign, "Sign", is_enabled && has_purpose(Purpose::SignVerify)),
    ];
    all.into_iter()
        .filter(|operation| operation.2 && context.may_on_key(operation.0))
        .map(|operation| (operation.0, operation.1))
        .collect()
}

pub(crate) async fn show(context: &Context) -> Result<Output> {
    let key: Key = context.api.get(api_url(context)).await?;
    let page = Url::key_page(context.parameter("namespace"), &key.name);
    let operations = operations(context, &key);
    let result = if context.request.is_post { Some(perform(context).await) } else { None };
    let error = result.as_ref().and_then(|result| result.as_ref().err());
    let content = html! {
        p.breadcrumb { a href="/ui/keys" { "Keys" } " / " a href=(page) { (key.name) } }
        h1 { "Try " (key.name) }
        @if operations.is_empty() {
            p.card.empty { "You cannot encrypt, decrypt or sign with this key in its current state." }
        } @else {
            form.card.stacked method="post" action=(page.clone().join("try")) {
                p.muted { "These are real operations, and the audit log records them." }
                (csrf_field(context))
                // Browsers drop the first line break of a text area.
                label {
                    "Text" @if operations.iter().any(|operation| operation.0 == Right::Decrypt) { ", or a ciphertext in base64" }
                    textarea name="text" rows="4" autofocus { "\n" (context.request.raw("text")) }
                }
                @if operations.iter().any(|operation| operation.0 != Right::Sign) {
                    label {
                        "Associated data (optional; decrypting needs the same)"
                        input name="aad" value=(context.request.raw("aad"));
                    }
                }
                @if key.derivation.is_some() {
                    label { "Context" input name="context" required value=(context.request.raw("context")); }
                }
                .actions { @for (right, label) in &operations { button name="operation" value=(right) { (label) } } }
            }
        }
        @if let Some(error) = error { (error_notice(error)) }
        @if let Some(Ok(result)) = &result { section.card { (result) } }
    };
    Ok(Page::new(format!("Try {}", key.name), content)
        .with_status_of(error.map(AsRef::as_ref))
        .into())
}

async fn perform(context: &Context) -> Result<Markup> {
    let base64 = |text: &str| Bytes64(text.as_bytes().to_vec());
    // Browsers send every line break as CRLF.
    let text = context.request.raw("text").replace("\r\n", "\n");
    let aad = context.request.raw("aad");
    let key_context = context.request.raw("context");
    let url = api_url(context).join(context.parameter("operation"));
    match context.parameter("operation") {
        "encrypt" => {
            let Ciphertext { ciphertext, version, .. } = context
                .api
                .post(url, json!({"plaintext": base64(&text), "aad": base64(aad), "context": base64(key_context)}))
                .await?;
            Ok(html! {
                (result("Ciphertext", version, &ciphertext.to_string()))
                @if context.may_on_key(Right::Decrypt) {
                    form method="post" {
                        (csrf_field(context)) (hidden("text", &ciphertext.to_string())) (hidden("aad", aad)) (hidden("context", key_context))
                        button name="operation" value="decrypt" { "Decrypt it again" }
                    }
                }
            })
        }
        "decrypt" => {
            let ciphertext =
                Bytes64::parse_ciphertext(&text.split_whitespace().collect::<String>());
            let ciphertext = ciphertext.map_err(|_| {
                problem(
                    Code::InvalidArgument,
                    "To decrypt, the text must be a ciphertext in base64.",
                )
            })?;
            let Plaintext { plaintext, version, .. } = context
                .api
                .post(url, json!({"ciphertext": ciphertext, "aad": base64(aad), "context": base64(key_context)}))
                .await?;
            Ok(plaintext.expose(|bytes| match str::from_utf8(bytes) {
                Ok(text) => result("Plaintext", version, text),
                Err(_) => result("Plaintext in base64", version, &plaintext.to_base64()),
            }))
        }
        "sign" => {
            let Signature { signature, version, scheme, .. } = context
                .api
                .post(url, json!({"message": base64(&text), "context": base64(key_context)}))
                .await?;
            Ok(result(&format!("Signature ({scheme})"), version, &signature))
        }
        _ => Err(problem(Code::Malformed, "The form names an unknown operation.")),
    }
}

fn result(title: &str, version: u32, text: &str) -> Markup {
    html! { h2 { (title) ", version " (version) } pre #result { "\n" (text) } }
}
