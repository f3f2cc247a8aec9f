//! Verifies operator signatures for changes that are too sensitive for a token alone.

use std::collections::BTreeSet;

use model_types::{ClusterId, Time};
use serde::{Deserialize, Serialize};
use trust::signature::SETTINGS;
use trust::{SafeguardOverride, SettingsStatement, TrustRoot, identify_signers};

use crate::Error;

/// An encoded [`SettingsStatement`] and the operators' signatures over it, 64 bytes each,
/// concatenated.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
pub struct OperatorConsent {
    pub statement: Vec<u8>,
    pub signatures: Vec<u8>,
}

impl OperatorConsent {
    /// Checks that enough operators signed an unexpired approval, for this cluster, of exactly the
    /// security-weakening changes in `overrides`. No approval is needed if `overrides` is empty.
    /// Returns the keys of the operators who signed.
    pub fn check(
        consent: Option<&Self>,
        overrides: &[SafeguardOverride],
        trust_root: &TrustRoot,
        cluster: ClusterId,
        now: Time,
    ) -> Result<BTreeSet<[u8; 32]>, Error> {
        let settings = "cluster settings";
        let (prefix, command) = match overrides.first() {
            None => return Ok(BTreeSet::new()),
            Some(SafeguardOverride::AuditRetention(_)) => {
                ("a shorter `audit.retention` needs", settings)
            }
            Some(SafeguardOverride::Prune { .. }) => {
                ("pruning audit leaves younger than 90 days needs", "audit prune")
            }
            Some(SafeguardOverride::Minting(_)) => ("changing `minting` needs", settings),
            Some(SafeguardOverride::RecoverAccess { .. }) => {
                ("recovering access needs", "recover-access")
            }
            Some(SafeguardOverride::Administrator { .. }) => {
                ("a new administrator needs", "recover-access --administrator NAME")
            }
            Some(SafeguardOverride::OperatorNames(_)) => {
                ("naming operators needs", "cluster operators name")
            }
            Some(SafeguardOverride::LinkAgain { .. }) => {
                ("linking a private key again needs", "key link --public-key-hash HASH")
            }
            Some(SafeguardOverride::RecoverKey(_)) => ("recovering a key needs", "key recover"),
            Some(_) => ("`min_destruction_after` below 24h and `development` need", settings),
        };
        let signature_error = |reason: &str| {
            let threshold = trust_root.operators.threshold;
            Error::NeedsSignatures(format!(
                "{prefix} the signatures of {threshold} of the operators: {reason}"
            ))
        };
        let unsigned =
            || signature_error(&format!("sign with `strongroom {command} --operator-key FILE`"));
        let Self { statement, signatures } = consent.ok_or_else(unsigned)?;
        let signatures =
            identify_signers(&trust_root.operators.keys, SETTINGS, statement, signatures);
        let signed = trust_root
            .verify_settings(statement, &signatures)
            .map_err(|reason| signature_error(&reason.to_string()))?;
        if signed.cluster != cluster || signed.allows != overrides {
            return Err(signature_error(
                "the statement is about another change or another cluster",
            ));
        }
        if !(now..=now.plus(SettingsStatement::VALIDITY_MAX)).contains(&signed.expires_at) {
            return Err(signature_error("the statement must expire within the next 24 hours"));
        }
        Ok(trust::signer_keys(&signatures))
    }
}
