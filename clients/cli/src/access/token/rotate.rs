//! The `token rotate` command.
//!
//! The command creates the replacement, writes its secret, and only then revokes the old token. An
//! interrupted run can therefore leave both valid. The cluster marks them as one series, and the next
//! run revokes all earlier tokens of that series.

use std::collections::BTreeSet;
use std::io::Write as _;
use std::path::{Path, PathBuf};

use clap::{Args, ValueHint};
use client::Client;
use model_types::{Namespace, Right};
use serde::Serialize;
use wire::{AccessItem, Code, CreateToken, CreatedToken, Permissions, Token};
use zeroize::Zeroizing;

use super::risks::roles;
use super::selector::{TokenSelector, with_namespace_tip};
use crate::display::lifetime::Lifetime;
use crate::display::output::{count, facts, list, notice};
use crate::display::target::{OutputTarget, STDIO_PATH};
use crate::{CliError, GlobalOptions};

const UNFINISHED: &str = "the rotation is not finished, and the old token may still be valid: \
    repeat this command";

#[derive(Args, Debug)]
pub struct Rotate {
    #[command(flatten)]
    which: TokenSelector,
    /// Write the new token to this file instead of printing it. An existing file must contain the old
    /// token
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    out: Option<PathBuf>,
}

#[derive(Serialize)]
struct Rotated<'a> {
    id: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    token: Option<&'a str>,
    replaces: &'a str,
    named_by: &'a BTreeSet<String>,
}

impl Rotate {
    pub(super) async fn run(self, client: &Client, global: &GlobalOptions) -> Result<(), CliError> {
        let tokens = client.all_tokens().await?;
        let id = self.which.id(&without_repetitions(&tokens), client, global)?;
        let Some(old) = tokens.iter().find(|token| token.id == id) else {
            let missing = wire::Problem::new(Code::NotFound).detail("no such token");
            return Err(with_namespace_tip(missing.into(), &id, client).await);
        };
        let caller = client.permissions(None).await?;
        let is_own = |token: &Token| caller.depends_on.contains(&format!("token:{}", token.id));
        let mut series: Vec<_> =
            tokens.iter().filter(|token| original_id(token) == original_id(old)).collect();
        // Revoke the caller's own token last, because they can do nothing afterwards. Revoke the selected
        // token after the remaining ones, because a repeated command must still find it.
        series.sort_by_key(|token| (is_own(token), token.id == id));
        let (named_by, created_count) = find_remains(client, &series).await?;
        let file = self.out.as_deref().map(|path| open(path, &series)).transpose()?;

        let created = create_replacement(client, old).await?;
        let holder = client.without_token().with_token(&created.token)?;
        let permissions = if series.iter().any(|token| is_own(token)) {
            Some(holder.permissions(None).await)
        } else {
            None
        };
        if let Some(Ok(permissions)) = &permissions
            && [Right::CreateToken, Right::PutPolicy]
                .into_iter()
                .any(|right| has_right(&caller, right) && !has_right(permissions, right))
        {
            holder.revoke_token(&created.id).await?;
            return Err(CliError::Rejected(format!(
                "the token was not rotated, because its replacement could not manage tokens or policies. Give \
                 it a role instead of naming its id in: {}",
                list(&named_by)
            )));
        }
        let finish = async {
            let token = file.is_none().then_some(created.token.as_str());
            let rotated = Rotated { id: &created.id, token, replaces: &id, named_by: &named_by };
            if let Some(file) = file {
                write_line(file, &created.token)?;
            }
            print(&rotated, global)?;
            notice(format!("the new token {}", Lifetime::of(old.ttl)));
            report(&named_by, created_count);
            permissions.transpose()?;
            for token in &series {
                match client.revoke_token(&token.id).await {
                    // A first attempt whose response was lost may have revoked the caller.
                    Err(error) if error.code() == Some(Code::Unauthenticated) && is_own(token) => {}
                    Err(error) if error.code() == Some(Code::NotFound) => {}
                    result => result?,
                }
                notice(format!("revoked {}", token.id));
            }
            Ok::<_, CliError>(())
        };
        finish.await.inspect_err(|_| notice(format!("warning: {UNFINISHED}")))
    }
}

fn original_id(token: &Token) -> &str {
    token.original_id.as_ref().unwrap_or(&token.id)
}

/// Leaves out the copies that interrupted runs have created, so that a name selects one token.
fn without_repetitions(tokens: &[Token]) -> Vec<Token> {
    let mut by_age: Vec<_> = tokens.iter().collect();
    by_age.sort_by_key(|token| token.created_at);
    let mut seen = BTreeSet::new();
    by_age.retain(|&token| {
        let bindings = token.bindings.iter().map(|bound| format!("{}@{}", bound.role, bound.scope));
        seen.insert((original_id(token), bindings.collect::<BTreeSet<_>>()))
    });
    by_age.into_iter().cloned().collect()
}

/// Returns what names the tokens, and the number of credentials that they created and that outlive
/// them. This must precede the revocation, which deletes grants.
async fn find_remains(
    client: &Client,
    series: &[&Token],
) -> Result<(BTreeSet<String>, usize), CliError> {
    let principals: Vec<_> = series.iter().map(|token| format!("token:{}", token.id)).collect();
    let outlives = |item: &AccessItem| {
        item.is_created_credential()
            && !item.ends_with.iter().chain([&item.id]).any(|id| principals.contains(id))
    };
    let mut named_by = BTreeSet::new();
    let mut created = BTreeSet::new();
    for principal in &principals {
        let remaining = client.remaining_access(principal).await?;
        named_by.extend(remaining.named_by);
        created.extend(remaining.items.into_iter().filter(outlives).map(|item| item.id));
    }
    Ok((named_by, created.len()))
}

/// Opens the file for the secret. It may replace only a token that is about to be revoked.
fn open(path: &Path, series: &[&Token]) -> Result<OutputTarget, CliError> {
    let has_old_token = path.is_file()
        && files::read_text(path).is_ok_and(|text| {
            let id = files::word(&text)
                .ok()
                .and_then(|word| word.strip_prefix("sr.")?.split('.').next());
            series.iter().any(|token| id == Some(&token.id))
        });
    if has_old_token {
        OutputTarget::replace_keeping_access(path)
    } else {
        OutputTarget::create(path, 0o600)
    }
}

async fn create_replacement(client: &Client, old: &Token) -> Result<CreatedToken, CliError> {
    let request = CreateToken {
        name: old.name.clone(),
        ttl: old.ttl,
        roles: roles(old).iter().filter_map(|role| role.to_string().parse().ok()).collect(),
        source: old.source.clone(),
        parent: None,
        renewable: old.renewable,
        replaces: Some(old.id.clone()),
    };
    // A request without a namespace can be authorized at the cluster, even if `default` is frozen.
    let namespace = old.namespace.as_deref().unwrap_or(Namespace::DEFAULT);
    let is_of_cluster = namespace == Namespace::DEFAULT
        && old.bindings.iter().any(|bound| bound.scope == "cluster");
    let client =
        if is_of_cluster { client.without_namespace() } else { client.in_namespace(namespace) };
    client.create_token(&request).await.map_err(|error| {
        if !error.is_definite() || error.code() == Some(Code::AlreadyDone) {
            notice(format!("warning: {UNFINISHED}"));
        }
        error.into()
    })
}

fn has_right(permissions: &Permissions, right: Right) -> bool {
    let mut actions = permissions.cluster.iter().chain(&permissions.namespace);
    actions.any(|action| action == right.as_str())
}

/// Unlike other output, this fails if stdout is a closed pipe, because the secret would be lost.
fn print(rotated: &Rotated<'_>, global: &GlobalOptions) -> Result<(), CliError> {
    let secret = rotated.token.map(|token| ("token", token.to_owned()));
    let fields = [("id", rotated.id.to_owned())].into_iter().chain(secret);
    let text = Zeroizing::new(global.render(rotated, Box::new(|| facts(fields)))?);
    write_line(OutputTarget::create(Path::new(STDIO_PATH), 0o600)?, text.trim_end())
}

fn write_line(mut target: OutputTarget, text: &str) -> Result<(), CliError> {
    writeln!(target, "{text}").and_then(|()| target.finish()).map_err(CliError::local)
}

fn report(named_by: &BTreeSet<String>, created_count: usize) {
    if !named_by.is_empty() {
        notice("warning: these name the old token's id, and do not apply to the new token:");
        for reference in named_by {
            notice(format!("  {reference}"));
        }
    }
    if created_count > 0 {
        let created = count(created_count as u64, "credential");
        notice(format!("warning: the old token created {created} that can still be used"));
    }
}

#[test]
fn a_name_selects_the_oldest_of_equal_tokens_in_a_series() {
    let token = |id: &str, original: Option<&str>, roles: &[wire::TokenRole], at| Token {
        original_id: original.map(Into::into),
        created_at: wire::Time(at),
        ..super::risks::token(id, "ci", roles, None)
    };
    let tokens = [
        token("copy", Some("first"), &[], 2),
        token("first", None, &[], 1),
        token("changed", Some("first"), &[wire::TokenRole::User], 3),
        token("unrelated", None, &[], 4),
    ];
    let ids: Vec<_> = without_repetitions(&tokens).into_iter().map(|token| token.id).collect();
    assert_eq!(ids, ["first", "changed", "unrelated"]);
}
