//! The `explain` and `who-can` commands, which show why an action is permitted and who may perform
//! it.

use std::net::IpAddr;

use clap::Args;
use wire::{
    Algorithm, AuthMethod, CallContext, Explanation, Export, NewKeyContext, Permitted,
    PermittedSubject, Purpose, Reason, Time, TokenRole,
};

use crate::choice::one_of;
use crate::display::output::{facts, list, notice, or_dash, rows};
use crate::display::page::Page;
use crate::{CliError, GlobalOptions, access::policy, input::values};

#[derive(Args, Debug)]
pub struct Explain {
    /// The caller to evaluate, such as `user:ISSUER/SUBJECT`; default: you
    #[arg(long)]
    principal: Option<String>,
    /// A group of the principal, as `group:ISSUER/NAME`; repeatable; default: the groups that the
    /// cluster last saw in the principal's credentials
    #[arg(long = "group", value_name = "GROUP")]
    groups: Vec<String>,
    /// Exit with 2 if the call is denied
    #[arg(long)]
    check: bool,
    #[command(flatten)]
    call: CallOptions,
}

#[derive(Args, Debug)]
pub struct WhoCan {
    /// For each permitted group, also list the principals seen as its members in the last 90 days
    #[arg(long)]
    seen: bool,
    /// List who could at any time since this date, RFC 3339 time or duration before now
    #[arg(long, value_name = "TIME", value_parser = values::period_start, requires = "key", conflicts_with_all = ["seen", "ContextOptions"])]
    from: Option<Time>,
    /// The end of that period; a date includes the whole day (UTC); default: now
    #[arg(long, value_name = "TIME", value_parser = values::period_end, requires = "key", conflicts_with_all = ["seen", "ContextOptions"])]
    to: Option<Time>,
    #[command(flatten)]
    call: CallOptions,
}

#[derive(Args, Debug)]
struct CallOptions {
    /// The action, such as `decrypt`; `who-can` also takes groups such as `any_decrypt`, and
    /// comma-separated lists; `policy schema` lists them all
    action: String,
    /// The name or id of the key, for an action on a key
    #[arg(long, short)]
    key: Option<String>,
    #[command(flatten)]
    context: ContextOptions,
}

#[derive(Args, Debug)]
#[command(next_help_heading = "Context of the call")]
struct ContextOptions {
    /// How the caller authenticates
    #[arg(long, value_parser = one_of!(AuthMethod))]
    method: Option<AuthMethod>,
    /// Whether the caller used multi-factor authentication
    #[arg(long, value_name = "BOOL")]
    mfa: Option<bool>,
    /// The address of the caller
    #[arg(long, value_name = "IP")]
    source: Option<IpAddr>,
    /// Whether the caller's address was reported by a trusted proxy
    #[arg(long, value_name = "BOOL")]
    forwarded: Option<bool>,
    /// The time of the call (RFC 3339), or a duration from now; default: now
    #[arg(long, value_name = "TIME", value_parser = values::ahead)]
    now: Option<Time>,
    /// The additional authenticated data
    #[arg(long, value_name = "TEXT")]
    aad: Option<String>,
    /// The version of the key
    #[arg(long, value_name = "NUMBER")]
    version: Option<u32>,
    /// Whether the simulated call asks for its response to be encrypted to a recipient's public key
    #[arg(long, value_name = "BOOL")]
    sealed: Option<bool>,
    /// If the simulated call creates a key: its name
    #[arg(long, value_name = "NAME")]
    new_key: Option<String>,
    /// A label of that key; repeat it for each
    #[arg(long = "label", value_name = "NAME=VALUE", value_parser = values::label, requires = "new_key")]
    labels: Vec<(String, String)>,
    /// If the simulated call creates a key: its algorithm
    #[arg(long)]
    algorithm: Option<Algorithm>,
    /// If the simulated call creates a key: its purpose
    #[arg(long)]
    purpose: Option<Purpose>,
    /// If the simulated call creates a key: how it may be exported
    #[arg(long)]
    export: Option<Export>,
    /// If the simulated call grants roles: those roles, comma-separated
    #[arg(long = "role", value_name = "ROLE", value_delimiter = ',')]
    roles: Vec<TokenRole>,
}

impl ContextOptions {
    fn into_context(self) -> Option<CallContext> {
        let labels = self.labels.iter().map(|(name, value)| format!("{name}={value}")).collect();
        let context = CallContext {
            method: self.method,
            mfa: self.mfa,
            source: self.source.map(|address| address.to_string()),
            now: self.now,
            forwarded: self.forwarded,
            aad: self.aad,
            version: self.version,
            sealed: self.sealed,
            algorithm: self.algorithm,
            purpose: self.purpose,
            export: self.export,
            roles: (!self.roles.is_empty()).then_some(self.roles),
            key: self.new_key.map(|name| NewKeyContext { name, labels }),
        };
        (context != CallContext::default()).then_some(context)
    }
}

impl Explain {
    pub(crate) async fn run(self, global: &GlobalOptions) -> Result<(), CliError> {
        let Self { principal, groups, check, call: CallOptions { action, key, context } } = self;
        let groups = (!groups.is_empty()).then_some(groups);
        let body =
            wire::Explain { principal, groups, action, key, context: context.into_context() };
        let explained = global.client()?.explain(&body).await?;
        global.show(&explained, explanation)?;
        print_action_note(&body.action);
        if check && explained.decision != "allow" {
            return Err(CliError::Rejected("the call is denied".to_owned()));
        }
        Ok(())
    }
}

impl WhoCan {
    pub(crate) async fn run(self, global: &GlobalOptions) -> Result<(), CliError> {
        let Self { seen, from, to, call: CallOptions { action, key, context } } = self;
        if from.or(to).is_some() {
            let question = wire::WhoCould { action, key: key.unwrap_or_default(), from, to };
            let answer = global.client()?.who_could(&question).await?;
            global.show(&answer, |answer| periods(&question, answer))?;
            for warning in &answer.warnings {
                notice(format!("warning: {warning}"));
            }
            print_action_note(&question.action);
            return Ok(());
        }
        let body = wire::WhoCan { action, key, context: context.into_context(), seen };
        let permitted = global.client()?.who_can(&body).await?;
        global.show_with_names(&global.client()?, &permitted, subjects).await?;
        print_action_note(&body.action);
        if permitted.is_cut {
            notice(format!(
                "warning: the list is truncated to {} entries",
                permitted.subjects.len()
            ));
        }
        Ok(())
    }
}

/// Prints a note if checking `action` alone would mislead the user. For example, the command
/// `strongroom encrypt` needs permission for the action `make_data_key`, not `encrypt`.
fn print_action_note(action: &str) {
    match action {
        "encrypt" => notice(
            "`encrypt` is the API action. The command `strongroom encrypt` needs \
             `make_data_key`: check that action too",
        ),
        "reencrypt" => notice(
            "this result is for `reencrypt_from`. A call also needs `reencrypt_to` on the new \
             key: check that action too",
        ),
        _ => {}
    }
}

fn explanation(explained: &Explanation) -> Page {
    let Explanation { decision, by, missing_context, note, .. } = explained;
    let missing = (!missing_context.is_empty()).then(|| ("may depend on", list(missing_context)));
    let fields = [("decision", decision.clone())].into_iter().chain(missing);
    let row = |it: &Reason| {
        let effect = if it.erred { format!("{} (erred)", it.effect) } else { it.effect.clone() };
        [
            it.id.clone(),
            effect,
            it.scope.clone(),
            or_dash(it.role.as_ref()),
            or_dash(it.source.as_ref()),
        ]
    };
    let empty_message = if note.is_some() || decision == "allow" {
        ""
    } else {
        "no role, policy or grant permits it"
    };
    let page = facts(fields.chain(note.clone().map(|note| ("note", note)))).and(
        rows(["BY", "EFFECT", "SCOPE", "ROLE", "SOURCE"], by.iter().map(row))
            .when_empty(empty_message),
    );
    by.iter().fold(page, |page, it| page.and(quoted(&it.id, &it.scope, it.text.as_deref())))
}

fn subjects(permitted: &Permitted) -> Page {
    let row = |it: &PermittedSubject| {
        [
            it.subject.clone(),
            it.via.clone(),
            it.by.clone(),
            it.scope.clone(),
            or_dash(it.role.as_ref()),
            it.conditional.to_string(),
        ]
    };
    let header = ["SUBJECT", "VIA", "BY", "SCOPE", "ROLE", "CONDITIONAL"];
    let table = if permitted.subjects.iter().all(|subject| subject.actions.is_empty()) {
        rows(header, permitted.subjects.iter().map(row))
    } else {
        let row = |subject: &PermittedSubject| {
            with_last::<_, 6, 7>(&row(subject), &list(&subject.actions))
        };
        rows(with_last::<_, 6, 7>(&header, &"ACTIONS"), permitted.subjects.iter().map(row))
    };
    let table = table.when_empty("nobody");
    let texts = permitted.subjects.iter().map(|it| quoted(&it.by, &it.scope, it.text.as_deref()));
    let texts: std::collections::BTreeSet<_> = texts.collect();
    texts.into_iter().fold(table.droppable(["BY"]).into(), Page::and_detail)
}

fn periods(question: &wire::WhoCould, answer: &wire::PastAccess) -> Page {
    let row = |period: &wire::AccessPeriod| {
        [
            period.name.as_ref().unwrap_or(&period.principal).clone(),
            period.from.to_string(),
            period.to.to_string(),
            format!("{}{}", period.through, if period.conditional { " (conditional)" } else { "" }),
            or_dash(period.given_by_name.as_ref().or(period.given_by.as_ref())),
            period.used_in_words().to_owned(),
            period.principal.clone(),
        ]
    };
    let header = ["NAME", "FROM", "TO", "THROUGH", "GIVEN BY", "USED", "PRINCIPAL"];
    let table = if answer.periods.iter().all(|period| period.actions.is_empty()) {
        rows(header, answer.periods.iter().map(row))
    } else {
        let row = |period: &wire::AccessPeriod| {
            with_last::<_, 7, 8>(&row(period), &list(&period.actions))
        };
        rows(with_last::<_, 7, 8>(&header, &"ACTIONS"), answer.periods.iter().map(row))
    };
    let table = table.when_empty("no access was found in this period");
    let bound =
        |time: Option<Time>, absent: &str| time.map_or(absent.to_owned(), |time| time.to_string());
    let period =
        format!("from {} until {}", bound(question.from, "the start"), bound(question.to, "now"));
    Page::from(table.droppable(["PRINCIPAL"])).and(facts([
        ("period", period),
        ("history complete from", answer.complete_from.to_string()),
    ]))
}

/// Appends a cell to a row.
fn with_last<T: Clone, const N: usize, const M: usize>(row: &[T; N], last: &T) -> [T; M] {
    std::array::from_fn(|column| row.get(column).unwrap_or(last).clone())
}

fn quoted(id: &str, scope: &str, text: Option<&str>) -> String {
    text.map_or_default(|text| format!("// {id} of {scope}\n{}", policy::for_display(text)))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::testing::parse_args;

    #[test]
    fn context_omits_unset_options() {
        assert_eq!(parse_args::<WhoCan>("decrypt --key a").call.context.into_context(), None);
        let context =
            parse_args::<WhoCan>("decrypt --mfa false --source ::1").call.context.into_context();
        assert_eq!(json!(context), json!({"mfa": false, "source": "::1"}));
    }
}
