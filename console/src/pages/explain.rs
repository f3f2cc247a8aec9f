//! Explains why a request would be allowed or denied.

use maud::{Markup, html};
use model_types::Right;
use serde_json::json;
use wire::{Explanation, Reason};

use crate::api::Result;
use crate::components::{action_options, badge, input, select, verbatim, with_code};
use crate::context::{Context, Output, needs};
use crate::format::{permissions_in_words, sentence};
use crate::layout::{Page, error_notice};
use crate::table::{columns, table};
use crate::url::Url;

pub(crate) async fn show(context: &Context) -> Result<Output> {
    let namespaces = context.namespaces_with(Right::ListBindings);
    if namespaces.is_empty() {
        return Err(needs(Right::Explain));
    }
    let result = match context.optional("action") {
        Some(action) => {
            let body = json!({"principal": context.optional("principal"), "action": action, "key": context.optional("key")});
            Some(
                context
                    .api
                    .post::<Explanation>(Url::api(context.parameter("namespace"), "explain"), body)
                    .await,
            )
        }
        None => None,
    };
    let content = html! {
        p.breadcrumb { a href=(context.with_parameters(Url::new("/ui/access"), &["namespace"])) { "Access" } }
        h1 { "Explain a decision" }
        form.filters action="/ui/access/explain" {
            (select(context, "Namespace", "namespace", verbatim(namespaces)))
            label.long {
                "Principal (empty for you)"
                input name="principal" value=(context.parameter("principal"))
                    placeholder="token:<id> or user:<issuer>/<subject>";
            }
            (select(context, "Action", "action", action_options(Right::ALL.iter().map(|right| right.as_str()))))
            (input(context, "Key", "key", "name"))
            button.primary { "Explain" }
        }
        @match &result {
            None => p.card.empty { "Choose a request to see which roles and policies decide it. Nothing is executed." },
            Some(Ok(explanation)) => (decision(explanation)),
            Some(Err(error)) => (error_notice(error)),
        }
    };
    Ok(Page::new("Explain a decision", content).into())
}

fn decision(explanation: &Explanation) -> Markup {
    let columns = columns! { |rule: &Reason|
        "Effect" => { (rule.effect) @if rule.erred { " " span.badge.bad { "failed to evaluate" } } }
        "Rule" => { @if let Some(role) = &rule.role { "role " (role) } @else { "policy " (rule.id) } }
        "Scope" => { (rule.scope) }
        "Text" => { @if let Some(text) = &rule.text { pre { (text) } } }
    };
    let others = explanation.forbids.iter().filter(|forbid| !explanation.by.contains(forbid));
    html! {
        section.card {
            h2 { "Decision: " (badge(&explanation.decision)) }
            @if let Some(note) = &explanation.note { p { (with_code(&sentence(&permissions_in_words(note)))) } }
            (table("Rules that apply", &columns, explanation.by.iter().chain(others), "No role or policy permits this request."))
            @if !explanation.grants.is_empty() { p { "It would be granted by: " (explanation.grants.join(", ")) "." } }
            @if !explanation.missing_context.is_empty() {
                p { "A real request may be decided differently, depending on: " (explanation.missing_context.join(", ")) "." }
            }
        }
    }
}
