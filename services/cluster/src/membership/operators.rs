//! Rotation of the operator keys.
//!
//! An operator builds and signs the change on their own machine, from data that this service
//! returns. The leader and then every node verify the signatures before trusting the new keys.

use std::collections::BTreeMap;
use std::sync::Arc;

use crypto::sign::OPERATORS;
use model::{NameOperators, RotateOperators, view};
use model_types::Name;
use pipeline::{
    ChangeCluster, ChangeResponse, Error, OperatorConsent, ReadCluster, ReadResponse,
    RequestContext,
};
use serde::{Deserialize, Serialize};
use trust::{Operators, OperatorsLink, OperatorsStatement, SafeguardOverride, SettingsStatement};

use crate::handles::Handles;
use crate::membership::roster::Roster;
use crate::membership::signature_error::signature_error;

/// Shows and replaces the cluster's operator keys.
#[derive(Clone, Debug)]
pub struct OperatorRotation {
    handles: Handles,
    roster: Arc<Roster>,
}

/// The current operator keys, and the member admissions and recovery kits that depend on operator
/// signatures.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct OperatorsView {
    pub lineage: model_types::Lineage,
    /// The number of times that the operator keys have been rotated.
    pub number: u32,
    pub operators: Operators,
    /// The operator-signed admission of each member. When the operator keys are replaced, the new
    /// operators must approve these and the recovery kits in `kits` again, or they become invalid.
    pub members: Vec<Vec<u8>>,
    pub kits: Vec<Vec<u8>>,
    /// The operators' names, by their public key in hexadecimal.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub names: BTreeMap<String, String>,
}

impl OperatorRotation {
    pub(crate) fn new(handles: Handles, roster: Arc<Roster>) -> Self {
        Self { handles, roster }
    }

    /// Returns the current operator keys, and the member admissions and recovery kits that new
    /// operators must approve again when the keys are replaced.
    pub async fn show(
        &self,
        context: &mut RequestContext,
    ) -> Result<ReadResponse<OperatorsView>, Error> {
        self.handles
            .requests
            .read::<ReadCluster, _>(context, |view| {
                let cluster = view::cluster(view)?.ok_or(Error::NotLeader { leader: None })?;
                let members = view::present_members(view)?.into_iter();
                let links = view::operators_links(view)?.len();
                let names = view::operator_names(view)?
                    .into_iter()
                    .filter(|(key, _)| cluster.operators.keys.contains(key));
                Ok(OperatorsView {
                    names: names.map(|(key, name)| (hex::encode(key), name.to_string())).collect(),
                    lineage: cluster.lineage,
                    number: u32::try_from(links).unwrap_or(u32::MAX),
                    operators: cluster.operators,
                    members: members.map(|member| member.statement).collect(),
                    kits: view::kits(view)?.into_iter().map(|kit| kit.statement).collect(),
                })
            })
            .await
    }

    /// Replaces the operator keys. `signatures` is the concatenation of 64-byte signatures from
    /// enough current operators and from every new one.
    pub async fn rotate(
        &self,
        context: &mut RequestContext,
        statement: Vec<u8>,
        signatures: &[u8],
    ) -> Result<ChangeResponse<()>, Error> {
        let permit = self.handles.requests.authorize::<ChangeCluster>(context).await?;
        let decoded: OperatorsStatement = trust::decode(&statement)
            .map_err(|error| Error::Invalid(format!("the statement: {error}").into()))?;
        let signatures =
            trust::identify_signers(&signers(&decoded), OPERATORS, &statement, signatures);
        let link = OperatorsLink { statement, signatures };
        let pinned = self.roster.pinned();
        let verified = trust::verify_link(pinned.lineage, pinned.number, &pinned.operators, &link);
        if let Err(refused) = verified {
            tracing::warn!(%refused, "rejected an operator change that lacks valid signatures");
            if refused == trust::StatementError::BrokenChain {
                return Err(Error::WrongState(refused.to_string().into()));
            }
            if refused != trust::StatementError::MissingNewOperator {
                return Err(signature_error(&refused));
            }
            // Every new operator must sign, to prove possession of their key.
            let new = &decoded.after.keys;
            let signed = |key: &&[u8; 32]| link.signatures.iter().any(|it| it.by == **key);
            return Err(Error::TooFewSigners {
                expected: u16::try_from(new.len()).unwrap_or(u16::MAX),
                found: new.iter().filter(signed).count(),
            });
        }
        context.progress.signers = trust::signer_keys(&link.signatures);
        self.handles.requests.commit(context, permit, RotateOperators { link }).await
    }

    /// Gives operators the names that enough of them have signed.
    pub async fn name(
        &self,
        context: &mut RequestContext,
        consent: &OperatorConsent,
    ) -> Result<ChangeResponse<()>, Error> {
        let (permit, ReadResponse { value: (cluster, now), .. }) = self
            .handles
            .requests
            .decide::<ChangeCluster, _>(context, |view| {
                Ok((view::cluster(view)?.ok_or(Error::NotLeader { leader: None })?.id, view.now()))
            })
            .await?;
        let signed =
            trust::decode::<SettingsStatement>(&consent.statement).map_or_default(|it| it.allows);
        let [SafeguardOverride::OperatorNames(names)] = &signed[..] else {
            return Err(Error::invalid_field(
                "statement",
                "`statement` must be an encoded list of operator names",
            ));
        };
        context.progress.signers =
            OperatorConsent::check(Some(consent), &signed, &self.roster.pinned(), cluster, now)?;
        let names = names
            .iter()
            .map(|(key, name)| Name::new(name.as_str()).map(|name| (*key, name)))
            .collect::<Result<_, _>>();
        let names = names.map_err(|reason| {
            Error::invalid_field("statement", format!("an operator's name {reason}"))
        })?;
        self.handles.requests.commit(context, permit, NameOperators { names }).await
    }
}

/// Returns the keys that may sign an operator change: those of the old and the new operators.
fn signers(decoded: &OperatorsStatement) -> Vec<[u8; 32]> {
    let mut keys: Vec<[u8; 32]> = [&decoded.before.keys[..], &decoded.after.keys[..]].concat();
    keys.sort_unstable();
    keys.dedup();
    keys.truncate(2 * Operators::MAX);
    keys
}
