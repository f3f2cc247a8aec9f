//! The changes that the key page offers, and the dialogs that confirm them.

use axum::http::Method;
use maud::{Markup, html};
use model_types::Right;
use serde_json::json;
use wire::{Code, Key, KeyState, Problem};

use super::key::{api_url, page_url};
use crate::api::{Result, problem};
use crate::components::{Dialog, hidden, time};
use crate::context::{Context, Output, redirect};
use crate::form::{self, Form, invalid, reason_field};

struct KeyAction {
    /// The last segment of the API route.
    route: &'static str,
    right: Right,
    label: &'static str,
    effect: &'static str,
    done: &'static str,
    states: &'static [KeyState],
    /// Whether the user must type the key's name.
    is_destructive: bool,
}

const ACTIONS: [KeyAction; 6] = {
    use KeyState::{
        Compromised, Deactivated, DestructionScheduled, Disabled, Enabled, PendingImport,
        PreActive, Suspended,
    };
    [
        KeyAction {
            route: "rotate",
            right: Right::RotateKey,
            label: "Rotate",
            effect: "A new version encrypts and signs from now on. Older versions still decrypt and verify.",
            done: "The key was rotated.",
            states: &[Enabled],
            is_destructive: false,
        },
        KeyAction {
            route: "enable",
            right: Right::EnableKey,
            label: "Enable",
            effect: "Everyone who is allowed to use the key can use it again.",
            done: "The key was enabled.",
            states: &[Disabled, Suspended],
            is_destructive: false,
        },
        KeyAction {
            route: "disable",
            right: Right::DisableKey,
            label: "Disable",
            effect: "Every operation with this key fails at once, on all nodes. You can enable it again.",
            done: "The key was disabled.",
            states: &[Enabled, PreActive, Suspended, Deactivated, Compromised],
            is_destructive: false,
        },
        KeyAction {
            route: "cancel-destruction",
            right: Right::CancelKeyDestruction,
            label: "Cancel destruction",
            effect: "The key is kept. It stays disabled until you enable it.",
            done: "The destruction was canceled.",
            states: &[DestructionScheduled],
            is_destructive: false,
        },
        KeyAction {
            route: "compromise",
            right: Right::CompromiseKey,
            label: "Mark compromised",
            effect: "The key never encrypts or signs again, and decrypts only for callers who accept the risk. This cannot be undone.",
            done: "The compromise was recorded.",
            states: &[Enabled, Disabled, PreActive, Suspended, Deactivated],
            is_destructive: true,
        },
        KeyAction {
            route: "schedule-destruction",
            right: Right::ScheduleKeyDestruction,
            label: "Schedule destruction",
            effect: "The key stops working now. After the waiting period it is destroyed, and its data can never be decrypted again.",
            done: "The destruction was scheduled.",
            states: &[
                Enabled,
                Disabled,
                PendingImport,
                PreActive,
                Suspended,
                Deactivated,
                Compromised,
            ],
            is_destructive: true,
        },
    ]
};

/// The buttons for the actions that the user may take in the key's state.
pub(super) fn buttons(context: &Context, key: &Key) -> Markup {
    let applies = |action: &&KeyAction| {
        context.may_on_key(action.right)
            && action.states.contains(&key.state)
            && !(action.right == Right::ScheduleKeyDestruction && key.deletion_protection)
            && !(action.right == Right::RotateKey && key.link.is_some())
            && !(action.right == Right::CompromiseKey && key.compromised.is_some())
    };
    html! { @for action in ACTIONS.iter().filter(applies) { (dialog(context, key, action)) } }
}

fn fields(context: &Context, key: &Key, action: &KeyAction) -> Markup {
    html! {
        (hidden("action", action.route))
        @if action.right == Right::ScheduleKeyDestruction && key.link.is_some() {
            p { "The key stops working now. After the waiting period it is unlinked. Its private key stays in the signing token." }
        } @else {
            p { (action.effect) }
        }
        @if let Some(at) = key.usage.last_used_at.filter(|_| action.is_destructive || action.right == Right::DisableKey) {
            p { "It was last used " (time(context, at)) "." }
        }
        @if action.right == Right::CompromiseKey {
            label { "Reason" input name="reason" value=(context.submitted_or("reason", "")) required; }
            @if context.may_on_key(Right::CompromiseVersion) {
                label {
                    "Only this version (leave it empty for the whole key)"
                    input type="number" name="version" value=(context.submitted_or("version", "")) min="1" max=(key.latest_version);
                }
            }
        }
        @if action.right == Right::ScheduleKeyDestruction {
            label {
                "Waiting period (leave it empty for the cluster's default, normally 30 days)"
                input name="after" value=(context.submitted_or("after", ""));
            }
        }
        // Revocations never wait for approval.
        @if !action.right.revokes() { (reason_field(context)) }
        @if action.is_destructive {
            // A period is the only character of a key's name that is special in a pattern.
            label {
                "Type the key's name to confirm"
                input name="confirm" required autocomplete="off" title=(key.name)
                    pattern=(key.name.replace('.', "\\."));
            }
        }
    }
}

fn dialog(context: &Context, key: &Key, action: &KeyAction) -> Markup {
    Dialog {
        id: action.route,
        button: action.label,
        question: &format!("{}: {}", action.label, key.name),
        action: &page_url(context),
        is_dangerous: action.is_destructive,
    }
    .render(context, &fields(context, key, action))
}

fn selected(context: &Context) -> Result<&'static KeyAction> {
    let action = ACTIONS.iter().find(|action| action.route == context.parameter("action"));
    action.ok_or_else(|| problem(Code::Malformed, "The form names an unknown action."))
}

/// Shows the fields of a dialog again, on a page of their own, after its action has failed.
pub(crate) async fn form(context: &Context, error: Option<&Problem>) -> Result<Output> {
    let action = selected(context)?;
    let key: Key = context.api.get(api_url(context)).await?;
    let title = format!("{}: {}", action.label, key.name);
    Form { title: &title, button: action.label, back: page_url(context), error }
        .render(context, &fields(context, &key, action))
}

pub(crate) async fn submit(context: &Context) -> Result<Output> {
    let action = selected(context)?;
    let name = context.parameter("key_name");
    if action.is_destructive && context.parameter("confirm") != name {
        return Err(invalid(format!(
            "Nothing was changed. To confirm, you must type the key's name: {name}"
        )));
    }
    let body = if action.right == Right::CompromiseKey {
        Some(json!({"reason": context.parameter("reason")}))
    } else if action.right == Right::ScheduleKeyDestruction {
        let after = form::duration(context, "after", "waiting period")?;
        Some(after.map_or_else(|| json!({}), |after| json!({"after": after})))
    } else {
        None
    };
    let url = match context.parameter("version") {
        "" => api_url(context),
        version => api_url(context).join("versions").join(version),
    };
    form::submit(context, Method::POST, url.join(action.route), body).await?;
    Ok(redirect(&page_url(context).query("done", action.route)))
}

/// Confirms the action that redirected to the key page.
pub(super) fn confirmation(context: &Context) -> Markup {
    let texts = ACTIONS
        .iter()
        .map(|action| (action.route, action.done))
        .chain([("create", "The key was created."), ("edit", "The changes were saved.")]);
    html! {
        @for (_, text) in texts.filter(|entry| entry.0 == context.parameter("done")) {
            p.notice.good role="status" { (text) }
        }
    }
}
