//! Commands that admit new nodes: they create join tokens, and sign approvals with operator keys,
//! either for one waiting node or in advance.
//!
//! The data to sign is built or decoded locally. Only signatures leave this machine, never private
//! keys.

use std::io::IsTerminal;
use std::path::{Path, PathBuf};

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Args, ValueHint};
use client::Client;
use crypto::sign::{GRANT, OperatorKey};
use model_types::{Lineage, NodeLabel, TokenId};
use trust::{GrantStatement, MemberStatement};
use wire::{
    Approve as ApproveBody, Bytes64, CreateJoinToken, GrantJoins, Join, JoinTokenStatus,
    MemberRole, Span, Time,
};
use zeroize::Zeroizing;

use crate::admin::node::{NodeArgument, NodeDirectory};
use crate::consent::ReasonOption;
use crate::display::output::{confirm_by, facts, notice, or_dash, rows};
use crate::display::page::{Page, Table};
use crate::kit::{self, operator_keys, signatures};
use crate::{CliError, display::printable, display::target};

#[derive(Args, Debug)]
pub struct JoinToken {
    /// Allow only the node with this name to join; default: any name
    #[arg(long)]
    name: Option<String>,
    /// Allow only nodes whose name matches this pattern, where `*` matches any characters
    #[arg(long, value_name = "PATTERN", conflicts_with = "name")]
    name_pattern: Option<String>,
    /// Allow only nodes in this zone to join; default: any zone
    #[arg(long)]
    zone: Option<String>,
    /// The role of nodes that join with the token; default: voter. `learner` is the same as `standby`
    #[arg(long, value_parser = role_parser())]
    role: Option<MemberRole>,
    /// How many nodes may join with the token; default: 1
    #[arg(long, value_name = "NUMBER")]
    uses: Option<u32>,
    /// The token expires after this time
    #[arg(long, value_name = "DURATION", default_value = "1h")]
    pub(super) ttl: Span,
    /// Admit nodes without an approval: anyone who has the token can join
    #[arg(long, requires = "operator_keys")]
    auto_approve: bool,
    /// With `--auto-approve`: an operator's private key; repeat for each signer
    #[arg(
        long = "operator-key",
        env = "STRONGROOM_OPERATOR_KEY",
        hide_env_values = true,
        allow_hyphen_values = true,
        value_name = "FILE",
        value_hint = ValueHint::FilePath
    )]
    operator_keys: Vec<PathBuf>,
    #[command(flatten)]
    reason: ReasonOption,
}

#[derive(Args, Debug)]
pub struct Approve {
    /// The name of the node, or the id of its join request; default: the only waiting node
    join: Option<String>,
    /// An operator's private key (Ed25519, PKCS#8 PEM); repeat for each signer on this machine
    #[arg(
        long = "operator-key",
        env = "STRONGROOM_OPERATOR_KEY",
        hide_env_values = true,
        allow_hyphen_values = true,
        value_name = "FILE",
        value_hint = ValueHint::FilePath,
        required_unless_present = "signatures"
    )]
    operator_keys: Vec<PathBuf>,
    /// A signature file that another operator wrote with `cluster approve --out`; repeatable
    #[arg(long = "signature", value_name = "FILE", value_hint = ValueHint::FilePath)]
    signatures: Vec<PathBuf>,
    /// Write your signature to this file instead of submitting it; another operator then submits it
    /// with `--signature`
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    out: Option<PathBuf>,
    /// The fingerprint that the joining node printed; nothing is signed if it differs
    #[arg(long)]
    fingerprint: Option<String>,
    /// Do not ask for confirmation
    #[arg(long, short)]
    yes: bool,
    #[command(flatten)]
    reason: ReasonOption,
}

fn role_parser() -> impl TypedValueParser<Value = MemberRole> {
    PossibleValuesParser::new(["voter", "standby", "arbiter", "learner"])
        .try_map(|word| if word == "standby" { Ok(MemberRole::Learner) } else { word.parse() })
}

/// The API calls a standby `learner`.
fn role_name(role: &wire::Word<MemberRole>) -> String {
    if *role == MemberRole::Learner { "standby".to_owned() } else { role.to_string() }
}

impl JoinToken {
    pub(crate) async fn run(self, client: &Client) -> Result<wire::JoinToken, CliError> {
        let signers = self.auto_approve.then(|| operator_keys(&self.operator_keys)).transpose()?;
        let mut created = client.create_join_token(&self.body()).await?;
        if let Some(signers) = signers {
            let key = self.grant(client, &created, &signers).await.inspect_err(|_| {
                notice(format!("nodes that join with the token {} need an approval", created.id));
            })?;
            created.token = format!("{}.{}", created.token, key.as_str());
        }
        Ok(created)
    }

    fn body(&self) -> CreateJoinToken {
        CreateJoinToken {
            name: self.name.clone(),
            name_pattern: self.name_pattern.clone(),
            zone: self.zone.clone(),
            role: self.role,
            uses: self.uses,
            ttl: self.ttl,
            auto_approve: None,
        }
    }

    /// Uploads a grant: an operator-signed approval, given in advance, for the nodes that use this
    /// join token. Returns a private key generated for the grant, which a joining node needs in
    /// order to use it. The cluster never sees that key.
    async fn grant(
        &self,
        client: &Client,
        created: &wire::JoinToken,
        operators: &[OperatorKey],
    ) -> Result<Zeroizing<String>, CliError> {
        let malformed = || CliError::local("the server's join token is malformed");
        let parts: Vec<&str> = created.token.split('.').collect();
        let [_, id, _, lineage, _] = parts.as_slice() else { return Err(malformed()) };
        let token = TokenId::parse(id).ok_or_else(malformed)?;
        let lineage = Lineage::parse(lineage).ok_or_else(malformed)?;
        let mut seed = Zeroizing::new([0; 32]);
        crypto::random(seed.as_mut()).map_err(CliError::local)?;
        let statement = GrantStatement {
            lineage,
            token,
            key: OperatorKey::from_seed(&seed).public().0,
            name: self.name.clone(),
            name_pattern: self.name_pattern.clone(),
            zone: self.zone.clone(),
            role: self.role.unwrap_or(MemberRole::Voter),
            uses: self.uses.unwrap_or(1),
            expires_at: model_types::Time(Time::now().0.saturating_add(self.ttl.as_millis())),
        }
        .to_bytes();
        let signatures = signatures(operators, GRANT, &statement);
        let body = GrantJoins { statement: Bytes64(statement), signatures: Bytes64(signatures) };
        self.reason.add_to(client).grant_joins(&created.id, &body).await?;
        Ok(Zeroizing::new(hex::encode(seed.as_slice())))
    }
}

pub(crate) fn tokens_table(tokens: &[JoinTokenStatus]) -> Table {
    let table = rows(
        ["ID", "FOR", "ZONE", "ROLE", "USES LEFT", "EXPIRES", "ADMITS"],
        tokens.iter().map(|token| {
            [
                token.id.clone(),
                or_dash(token.name.clone().or_else(|| token.name_pattern.clone())),
                or_dash(token.zone.clone()),
                role_name(&token.role),
                token.uses_left.to_string(),
                token.expires_at.to_string(),
                if token.auto_approve { "by itself" } else { "with operators" }.to_owned(),
            ]
        }),
    );
    table.droppable(["ROLE", "ZONE"])
}

impl Approve {
    pub(crate) async fn run(self, client: &Client) -> Result<(), CliError> {
        let keys = operator_keys(&self.operator_keys)?;
        let joins = client.joins().await?;
        let join = select_join(&joins, self.join.as_deref())?;
        let statement: MemberStatement =
            trust::decode(&join.statement.0).map_err(CliError::local)?;
        let fingerprint = statement.fingerprint();
        if fingerprint != join.fingerprint || statement.name != join.name {
            return Err(CliError::local(format_args!(
                "the server shows node {:?} with fingerprint {}, but the statement to be signed is for \
                 {:?} with {fingerprint}: do not trust that server",
                join.name, join.fingerprint, statement.name,
            )));
        }
        if statement.is_arbiter() != (join.role == MemberRole::Arbiter) {
            return Err(CliError::local(format_args!(
                "the server shows the role {}, which does not fit the statement to be signed: do not trust that server",
                join.role
            )));
        }
        let names = NodeDirectory::for_nodes(client, join.proved_to.as_slice()).await;
        let mut fields = vec![
            ("join", join.id.clone()),
            ("node", NodeLabel::named(statement.node.0, &statement.name).to_string()),
            ("zone", or_dash(join.zone.as_deref().map(printable::line))),
            ("role", role_name(&join.role)),
            ("lineage", statement.lineage.to_string()),
            ("requested", join.requested_at.to_string()),
            (
                "replaces",
                or_dash(replaced(join).map(|node| format!("{node}, which is then removed"))),
            ),
            ("HSM verified by", or_dash(join.proved_to.map(|node| names.label(node)))),
        ];
        // When prompting, show the fingerprint last and on its own, so that text supplied by the
        // node cannot imitate it.
        let will_prompt = self.fingerprint.is_none() && !self.yes && std::io::stdin().is_terminal();
        if !will_prompt {
            fields.push(("fingerprint", fingerprint.clone()));
        }
        notice(facts(fields));
        match self.fingerprint.as_deref().map(str::trim) {
            Some(expected) if expected == fingerprint => {}
            Some(expected) => {
                return Err(CliError::local(format_args!(
                    "expected fingerprint {expected}, got {fingerprint}: nothing is signed"
                )));
            }
            None if self.yes => {}
            None => confirm_fingerprint(&fingerprint)?,
        }
        let mut signatures = signatures(&keys, statement.signature_domain(), &join.statement.0);
        for file in &self.signatures {
            signatures.extend(read_signature(file)?);
        }
        if let Some(out) = &self.out {
            target::replace(out, hex::encode(signatures).as_bytes())?;
            notice(format!("signed for {}, which is not approved yet", join.name));
            return Ok(());
        }
        let statement = join.statement.clone();
        let signature = Bytes64(signatures);
        self.reason.add_to(client).approve(&join.id, &ApproveBody { statement, signature }).await?;
        notice(format!("approved {}", join.name));
        Ok(())
    }
}

/// Prompts the user to compare the fingerprint with the one that the joining node printed.
fn confirm_fingerprint(fingerprint: &str) -> Result<(), CliError> {
    let (first, _) = fingerprint.split_once('-').unwrap_or((fingerprint, ""));
    let question =
        format!("\n{fingerprint}\n\nIf the node shows the same fingerprint, type its first group");
    confirm_by(&question, first)
}

/// Reads a signature file written by `cluster approve --out`: 64 hex-encoded bytes per operator.
fn read_signature(file: &Path) -> Result<Vec<u8>, CliError> {
    let text = kit::read(file)?;
    hex::decode(text.trim()).map_err(|error| CliError::in_file(file, error))
}

fn select_join<'a>(joins: &'a [Join], requested: Option<&str>) -> Result<&'a Join, CliError> {
    let fits = |join: &&Join| {
        requested.is_none_or(|requested| {
            requested == join.id
                || requested == join.name
                || requested.parse() == Ok(NodeArgument::Name(join.name.clone()))
        })
    };
    let mut matching = joins.iter().filter(fits);
    match (matching.next(), matching.next()) {
        (Some(join), None) => Ok(join),
        (None, _) => Err(CliError::local(match requested {
            Some(requested) => format!("no node is waiting to join as {requested:?}"),
            None => "no node is waiting to join".to_owned(),
        })),
        (Some(_), Some(_)) => Err(CliError::local(format!(
            "several nodes are waiting to join: name one of them\n{}",
            Page::from(joins_table(joins))
        ))),
    }
}

/// A node can only replace the member that has its name.
fn replaced(join: &Join) -> Option<NodeLabel> {
    join.replaces.map(|id| NodeLabel::named(id, &join.name))
}

pub(crate) fn joins_table(joins: &[Join]) -> Table {
    let table = rows(
        ["ID", "NAME", "ZONE", "ROLE", "REPLACES", "REQUESTED", "FINGERPRINT"],
        joins.iter().map(|join| {
            [
                join.id.clone(),
                join.name.clone(),
                or_dash(join.zone.clone()),
                role_name(&join.role),
                or_dash(replaced(join)),
                join.requested_at.to_string(),
                join.fingerprint.clone(),
            ]
        }),
    );
    table.droppable(["REQUESTED", "REPLACES", "ROLE", "ZONE"])
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test]
    async fn operator_keys_are_read_only_with_auto_approve() {
        let limit = Duration::from_millis(50);
        let offline_client =
            Client::builder(["https://127.0.0.1:1"]).deadline(limit).build().unwrap();
        let token = |auto_approve| JoinToken {
            reason: ReasonOption { reason: None },
            name: None,
            name_pattern: None,
            zone: None,
            role: None,
            uses: None,
            ttl: Span::from_hours(1),
            auto_approve,
            operator_keys: vec!["/no/such/key".into()],
        };
        let failure = token(true).run(&offline_client).await.unwrap_err();
        assert!(matches!(failure, CliError::Local(_)), "{failure}");
        let failure = token(false).run(&offline_client).await.unwrap_err();
        assert!(matches!(failure, CliError::Client(_)), "{failure}");
    }
}
