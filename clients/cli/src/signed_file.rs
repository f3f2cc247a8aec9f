//! Files that operators pass around to sign without access to a cluster: the admission of nodes, a
//! recovery kit, the recovery of a key, and the list of tombstones.

use std::path::{Path, PathBuf};

use clap::{Args, ValueHint};
use crypto::sign::{GRANT, KIT, MEMBER, OperatorKey};
use crypto::signed::{SignedStatement, TOMBSTONES};
use trust::{GrantStatement, KitStatement, MemberStatement, Signature};

pub use crate::admin::grant::Grant;
use crate::display::output::{confirm, count, facts, notice, or_dash};
use crate::display::page::Page;
use crate::display::target;
use crate::key::recover;
use crate::{CliError, kit};

#[derive(Args, Debug)]
pub struct Sign {
    /// The file to sign; the signatures are added to it
    #[arg(value_hint = ValueHint::FilePath)]
    file: PathBuf,
    /// An operator's private key; repeat for each signer on this machine
    #[arg(
        long = "operator-key",
        env = "STRONGROOM_OPERATOR_KEY",
        hide_env_values = true,
        allow_hyphen_values = true,
        value_name = "FILE",
        value_hint = ValueHint::FilePath,
        required = true
    )]
    operator_keys: Vec<PathBuf>,
    /// Do not ask for confirmation
    #[arg(long, short)]
    yes: bool,
}

impl Sign {
    pub(crate) fn run(self) -> Result<(), CliError> {
        let keys = kit::operator_keys(&self.operator_keys)?;
        let mut signed = read(&self.file)?;
        let (description, question) = describe(&signed).ok_or_else(|| {
            CliError::in_file(
                &self.file,
                "it must come from `setup`, `recover`, `restore`, `key recover` or `backup tombstones`",
            )
        })?;
        notice(description);
        confirm(question, self.yes)?;
        sign(&mut signed, &keys, Some(&self.file))?;
        notice(format!(
            "{} has {}",
            self.file.display(),
            count(signed.signatures().len() as u64, "signature")
        ));
        Ok(())
    }
}

/// Signs a node's admission with `keys`. Returns those signatures and the ones in `file`, which is created or
/// updated.
pub fn sign_member(
    statement: &MemberStatement,
    keys: &[OperatorKey],
    file: Option<&Path>,
) -> Result<Vec<Signature>, CliError> {
    let mut signed = SignedStatement::new(MEMBER, statement.to_bytes());
    if let Some(file) = file.filter(|it| it.exists()) {
        let existing = read(file)?;
        if existing.unverified() != signed.unverified() {
            return Err(CliError::in_file(
                file,
                "it is for another node, HSM or backup: start with a new file",
            ));
        }
        signed = existing;
    }
    sign(&mut signed, keys, file)?;
    Ok(signed
        .signatures()
        .iter()
        .map(|(by, bytes)| Signature { by: by.0, bytes: bytes.clone() })
        .collect())
}

pub(crate) fn read(file: &Path) -> Result<SignedStatement, CliError> {
    let text = files::read_long_text(file).map_err(CliError::unreadable)?;
    SignedStatement::parse(text.trim()).map_err(|error| CliError::in_file(file, error))
}

pub(crate) fn sign(
    signed: &mut SignedStatement,
    keys: &[OperatorKey],
    file: Option<&Path>,
) -> Result<(), CliError> {
    for key in keys {
        signed.sign(key);
    }
    file.map_or(Ok(()), |file| target::replace(file, signed.to_text().as_bytes()))
}

/// Returns what the operator signs, and the question to ask. Other labels are never signed, because the label
/// decides what a signature authorizes.
fn describe(signed: &SignedStatement) -> Option<(Page, &'static str)> {
    match signed.unverified() {
        (MEMBER, bytes) => {
            let member: MemberStatement = trust::decode(bytes).ok()?;
            let description = facts([
                ("lineage", member.lineage.to_string()),
                ("node", format!("{} {:?}", member.node, member.name)),
                ("fingerprint", member.fingerprint()),
            ]);
            Some((
                description,
                "Your signature lets this node hold all keys. Did `recover` or `restore` print the same fingerprint?",
            ))
        }
        (GRANT, bytes) => {
            let grant: GrantStatement = trust::decode(bytes).ok()?;
            let names = grant.name.or(grant.name_pattern);
            let description = facts([
                ("lineage", grant.lineage.to_string()),
                ("join token", grant.token.to_string()),
                ("nodes", names.map_or_else(|| "any name".into(), |names| format!("{names:?}"))),
                ("role", grant.role.to_string()),
                ("uses", grant.uses.to_string()),
                ("expires", wire::Time(grant.expires_at.0).to_string()),
                ("fingerprint", hex::encode(grant.key)),
            ]);
            Some((
                description,
                "Your signature lets anyone with this join token add such a node. Did `setup admit` print the same fingerprint?",
            ))
        }
        (KIT, bytes) => {
            let kit: KitStatement = trust::decode(bytes).ok()?;
            let description = facts([
                ("lineage", kit.lineage.to_string()),
                ("recovery kit", format!("{} {:?}", kit.id, kit.name)),
                ("shares", format!("{} of {}", kit.threshold, kit.shares)),
                ("fingerprint", kit.fingerprint()),
            ]);
            Some((
                description,
                "Your signature lets the holders of these shares recover all keys. Did `setup finish` print the same fingerprint?",
            ))
        }
        (TOMBSTONES, bytes) => {
            let wire::TombstoneList { keys: list, access } = serde_json::from_slice(bytes).ok()?;
            let description = facts([
                ("lineage", list.lineage_id),
                ("cluster", list.cluster_id),
                ("complete up to index", list.index.to_string()),
                ("restricted keys and versions", list.tombstones.len().to_string()),
                ("revoked credentials up to", or_dash(access.map(|access| access.at))),
            ]);
            Some((description, "Does this list come from your cluster?"))
        }
        (_, bytes) => {
            let (statement, request) = recover::decode(signed)?;
            let description = facts([
                ("cluster", statement.cluster.to_string()),
                ("key", format!("{} {:?}", request.key, request.name)),
                ("versions", recover::list_versions(&request.versions)),
                ("expires", wire::Time(statement.expires_at.0).to_string()),
                ("fingerprint", recover::fingerprint(bytes)),
            ]);
            Some((
                description,
                "Your signature undoes the destruction of these versions. Did `key recover` print the same fingerprint?",
            ))
        }
    }
}
