//! The part of a tombstone list that keeps revoked access from returning with a backup.
//!
//! Revoking a credential deletes it, often together with others. Keeping a record of each would
//! make the state grow forever. The list therefore has a fingerprint of every credential and role
//! binding that still exists, and those of an older backup count as revoked if they are missing. The
//! same holds for the rules that give access, such as policies and certificate profiles.

use std::collections::BTreeSet;

use model_types::{Time, TokenId};
use sha2::{Digest, Sha256};
use trust::encode;

use super::restrictions::ListedRestrictions;
use super::revoked_machines::MachineRestrictions;
use super::rule_fingerprints::{self, RULE_TABLES};
use super::state::{Account, Binding, ClientCertificate, DeniedCredential, Token};
use crate::machine::records::parse;
use crate::machine::{Principal, Record, Records, StateReadError, tables};
use crate::view;

/// The tables that the list covers, apart from those of rules.
const TABLES: [u8; 12] = [
    tables::REVOKED_MACHINE,
    tables::KEY_NAME,
    tables::TOKEN,
    tables::ACCOUNT,
    tables::BINDING,
    tables::ISSUER,
    tables::SECRET,
    tables::DENIED_CREDENTIAL,
    tables::CLIENT_CERTIFICATE,
    tables::KEY_GRANT,
    tables::REVOCATION,
    tables::PUBLIC_KEY_HASH,
];

/// The revocations of access that a cluster had made at one time.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct AccessTombstones {
    /// The cluster's replicated time when it made the list.
    pub at: Time,
    /// The fingerprints of the credentials and role bindings that were not revoked.
    pub valid: BTreeSet<[u8; 12]>,
    /// Principals, each with the time before which its credentials are revoked.
    pub revoked_principals: Vec<(Principal, Time)>,
    /// The digests of JWTs and certificates, each with the time until which it is denied.
    pub denied_credentials: Vec<([u8; 32], Time)>,
    /// The revoked certificates of CAs.
    pub revoked_certificates: Vec<crate::Revocation>,
    /// The fingerprints of the rules that were in force. Releases before 0.5 do not list them.
    pub rules: Option<BTreeSet<String>>,
    /// The private keys that may be linked only with the operators' consent.
    pub public_key_hashes: Vec<[u8; 32]>,
    /// Releases before 0.6 do not list them.
    pub restrictions: Option<ListedRestrictions>,
}

/// Examines up to `limit` records whose storage keys follow `after`. Also returns the value of
/// `after` for the next page, if there is one.
pub fn access_tombstones(
    records: &dyn Records,
    after: Option<&[u8]>,
    limit: usize,
) -> Result<(AccessTombstones, Option<Vec<u8>>), StateReadError> {
    let first_table = after.and_then(<[u8]>::first).copied().unwrap_or_default();
    let mut page = Vec::new();
    for table in TABLES.into_iter().chain(RULE_TABLES).collect::<BTreeSet<_>>() {
        if table >= first_table && page.len() < limit {
            let after = after.filter(|_| table == first_table);
            page.extend(records.scan(&[table], after, limit - page.len())?);
        }
    }
    let rules = Some(BTreeSet::new());
    let mut list =
        AccessTombstones { at: view::now(records)?, rules, ..AccessTombstones::default() };
    let mut restrictions = ListedRestrictions::default();
    if after.is_none() {
        restrictions.revoked_bootstrap_keys.extend(view::revoked_bootstrap_keys(records)?);
    }
    for record in &page {
        match record.0[0] {
            tables::KEY_NAME | tables::POLICY => restrictions.add(records, record)?,
            tables::MACHINE | tables::REVOKED_MACHINE => {
                restrictions.machines.extend(MachineRestrictions::of_record(records, record)?);
            }
            _ => {}
        }
        list.add(records, record)?;
    }
    list.restrictions = Some(restrictions);
    let is_full = page.len() == limit;
    Ok((list, page.pop().filter(|_| is_full).map(|(key, _)| key)))
}

impl AccessTombstones {
    fn add(&mut self, records: &dyn Records, record: &Record) -> Result<(), StateReadError> {
        let (key, value) = record;
        let malformed = || tables::malformed(key);
        match key[0] {
            tables::KEY_NAME | tables::REVOKED_MACHINE => {}
            tables::ACCOUNT => {
                let Account { not_before, .. } = parse(key, value)?;
                if not_before > Time(0) {
                    let principal = account_principal(&key[1..]).ok_or_else(malformed)?;
                    self.revoked_principals.push((principal, not_before));
                }
            }
            tables::DENIED_CREDENTIAL => {
                let DeniedCredential { until, .. } = parse(key, value)?;
                let digest = key[1..].try_into().map_err(|_| malformed())?;
                self.denied_credentials.push((digest, until));
            }
            table if RULE_TABLES.contains(&table) => {
                self.rules.get_or_insert_default().extend(rule_fingerprints::of_record(record)?);
            }
            tables::PUBLIC_KEY_HASH => {
                self.public_key_hashes.push(key[1..].try_into().map_err(|_| malformed())?);
            }
            tables::REVOCATION => self.revoked_certificates.push(parse(key, value)?),
            tables::TOKEN if !survives_restore(records, &parse(key, value)?, self.at)? => {}
            _ => drop(self.valid.insert(fingerprint(records, record)?)),
        }
        Ok(())
    }
}

/// Whether a restore at the time `now` can keep a token. It keeps no sessions or emergency tokens,
/// and replaces the bootstrap token.
pub(super) fn survives_restore(
    records: &dyn Records,
    token: &Token,
    now: Time,
) -> Result<bool, StateReadError> {
    let details = view::token_details(records, token.id)?.unwrap_or_default();
    let is_expired = token.expires_at.is_some_and(|end| end <= now);
    Ok(details.session.is_none() && !details.is_recovery && !is_expired && !token.is_bootstrap())
}

/// Hashes the parts of a credential or role binding that decide who gets access through it.
/// Operators keep signed lists of these fingerprints, so the inputs must never change.
pub(super) fn fingerprint(
    records: &dyn Records,
    (key, value): &Record,
) -> Result<[u8; 12], StateReadError> {
    let content = match key[0] {
        tables::BINDING => {
            let Binding { holder, role, scope, .. } = parse(key, value)?;
            super::record_keys::binding_of(&holder, &scope, role)
        }
        // A renewal that keeps the key pair changes only the id.
        tables::CLIENT_CERTIFICATE => {
            let ClientCertificate { namespace, principal, .. } = parse(key, value)?;
            encode(&(key, namespace, principal))
        }
        // A change of the configuration, such as the removal of a root, can be a revocation.
        tables::ISSUER => {
            let mut body = view::issuer_body(records, &parse(key, value)?)?;
            if body.config.fetching().is_some() {
                body.keys.clear();
            }
            encode(&(key, body))
        }
        // The storage key contains the name of the grant's key, which can change.
        tables::KEY_GRANT => parse::<super::Grant>(key, value)?.id.0.to_vec(),
        _ => key.clone(),
    };
    let digest = Sha256::new_with_prefix([key[0]]).chain_update(content).finalize();
    Ok(*digest.first_chunk().expect("a hash has 32 bytes"))
}

/// Reverses [`super::record_keys::account`].
pub(super) fn account_principal(suffix: &[u8]) -> Option<Principal> {
    match suffix {
        [0, id @ ..] => Some(Principal::Token(TokenId(id.try_into().ok()?))),
        text => Principal::parse(str::from_utf8(text).ok()?),
    }
}
