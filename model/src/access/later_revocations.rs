//! Compares two states of one cluster, to list the revocations that a restore of the earlier one
//! would undo.

use std::collections::BTreeSet;
use std::fmt::Display;

use model_types::{Operation, State, Time};
use trust::{KitStatement, decode};

use super::rule_fingerprints::{self, RULE_TABLES};
use super::tombstones::{account_principal, fingerprint, survives_restore};
use super::{Account, Binding, ClientCertificate, Grant, Machine, MachineSecret, Token};
use crate::machine::records::parse;
use crate::machine::{Record, Records, StateReadError, tables};
use crate::succession::pages;
use crate::{
    AcmeBinding, Alias, CertificateProfile, Issuer, Key, KeyVersion, Kit, NamespaceRecord,
    Revocation, view,
};

/// The tables in which deleting or changing a record can be a revocation, apart from those of rules.
const GRANTING_TABLES: [u8; 6] = [
    tables::TOKEN,
    tables::SECRET,
    tables::CLIENT_CERTIFICATE,
    tables::KEY_GRANT,
    tables::ISSUER,
    tables::BINDING,
];
/// The tables in which a new record is a revocation.
const DENYING_TABLES: [u8; 3] = [tables::ACCOUNT, tables::DENIED_CREDENTIAL, tables::REVOCATION];

/// Something that the later state restricts, and the earlier one does not.
#[derive(Clone, Debug, Eq, Ord, PartialEq, PartialOrd, serde::Serialize)]
pub struct LaterRevocation {
    /// What was revoked, such as `key default/orders`.
    pub subject: String,
    /// What happened to it, such as `destroyed`.
    pub change: String,
}

/// Lists the keys and credentials that were revoked between two states, and the rules that changed.
/// The state machine cannot tell whether a changed rule allows more or less, so it lists them all.
pub fn later_revocations(
    earlier: &dyn Records,
    later: &dyn Records,
) -> Result<BTreeSet<LaterRevocation>, StateReadError> {
    let mut found = Comparison { earlier, later, now: view::now(later)?, list: BTreeSet::new() };
    visit_differing(earlier, later, &[tables::KEY], &mut |record, _| found.key(record))?;
    visit_differing(earlier, later, &[tables::VERSION], &mut |record, after| {
        found.version(record, after)
    })?;
    visit_differing(earlier, later, &[tables::ALIAS], &mut |record, after| {
        found.alias(record, after)
    })?;
    visit_differing(earlier, later, &GRANTING_TABLES, &mut |record, after| {
        found.credential(record, after)
    })?;
    visit_differing(later, earlier, &DENYING_TABLES, &mut |record, before| {
        found.denial(record, before)
    })?;
    visit_differing(earlier, later, &RULE_TABLES, &mut |record, after| found.rule(record, after))?;
    visit_differing(later, earlier, &RULE_TABLES, &mut |record, before| {
        if before.is_none() { found.added_rule(record) } else { Ok(()) }
    })?;
    Ok(found.list)
}

type Visitor<'a> = dyn FnMut(&Record, Option<Record>) -> Result<(), StateReadError> + 'a;

/// Visits each record of `state` that is different or missing in `other`.
fn visit_differing(
    state: &dyn Records,
    other: &dyn Records,
    tables: &[u8],
    visit: &mut Visitor<'_>,
) -> Result<(), StateReadError> {
    for page in tables.iter().flat_map(|table| pages(state, vec![*table])) {
        for record in page? {
            let value = other.get(&record.0)?;
            if value.as_ref() != Some(&record.1) {
                visit(&record, value.map(|value| (record.0.clone(), value)))?;
            }
        }
    }
    Ok(())
}

struct Comparison<'a> {
    earlier: &'a dyn Records,
    later: &'a dyn Records,
    /// The clock of the later state.
    now: Time,
    list: BTreeSet<LaterRevocation>,
}

impl Comparison<'_> {
    fn add(&mut self, subject: &str, change: &dyn Display) {
        self.list.insert(LaterRevocation { subject: subject.into(), change: change.to_string() });
    }

    fn key(&mut self, (record, value): &Record) -> Result<(), StateReadError> {
        let before: Key = parse(record, value)?;
        let Some(after) = self.later_key(before.id)? else { return Ok(()) };
        let subject = format!("key {}/{}", before.namespace, before.name);
        let old = &before.lifecycle;
        let new = &after.lifecycle;
        if is_restriction(before.state.kind(), after.state.kind()) {
            self.add(&subject, &after.state.kind());
        }
        let changes = [
            (new.phase.compromise().is_some() && old.phase != new.phase, "compromised"),
            (after.decrypt_from() > before.decrypt_from(), "decrypt_from raised"),
            (new.protect_from > old.protect_from, "protect_from raised"),
            (new.rules.is_policy_only && !old.rules.is_policy_only, "policy_only set"),
            (new.limits != old.limits, "limits changed"),
            (new.activate_at != old.activate_at, "activate_at changed"),
            (new.deactivate_at != old.deactivate_at, "deactivate_at changed"),
            (after.labels != before.labels, "labels changed"),
            (after.deletion_protection && !before.deletion_protection, "deletion_protection set"),
            (
                new.destruction_unused_for > old.destruction_unused_for,
                "destruction_unused_for raised",
            ),
            (new.retirement.after != old.retirement.after, "retire_after changed"),
        ];
        for (_, change) in changes.into_iter().filter(|(has_happened, _)| *has_happened) {
            self.add(&subject, &change);
        }
        Ok(())
    }

    fn version(&mut self, record: &Record, after: Option<Record>) -> Result<(), StateReadError> {
        let Some((name, value)) = after else { return Ok(()) };
        let before: KeyVersion = parse(&name, &record.1)?;
        let after: KeyVersion = parse(&name, &value)?;
        let is_compromised = after.phase.compromise().is_some() && before.phase != after.phase;
        let is_restricted =
            is_compromised || is_restriction(before.state.kind(), after.state.kind());
        // A disabled version keeps its state when its material is deleted.
        let is_deleted = before.wrapped.is_some()
            && after.wrapped.is_none()
            && after.state.destroyed_at().is_none();
        if (is_restricted || is_deleted)
            && let Some(key) = self.later_key(tables::parse_version_at(&name, 1)?.0)?
            && key.state.destroyed_at().is_none()
        {
            let subject = format!("key {}/{} version {}", key.namespace, key.name, after.version);
            if is_restricted {
                self.add(&subject, &after.state.kind());
            }
            if is_compromised {
                self.add(&subject, &State::Compromised);
            }
            if is_deleted {
                self.add(&subject, &"imported material deleted");
            }
        }
        Ok(())
    }

    /// An alias that returns to its old key makes applications protect new data with that key.
    fn alias(&mut self, record: &Record, after: Option<Record>) -> Result<(), StateReadError> {
        let before: Alias = parse(&record.0, &record.1)?;
        let change = match after.map(|(name, value)| parse::<Alias>(&name, &value)).transpose()? {
            Some(after) if after.key_id == before.key_id => return Ok(()),
            Some(after) => format!("moved to the key {}", after.key),
            None => "deleted".to_owned(),
        };
        if let Some(key) = view::key_by_id(self.earlier, before.key_id)? {
            let subject =
                format!("alias {} of the key {}/{}", before.name, key.namespace, key.name);
            self.add(&subject, &change);
        }
        Ok(())
    }

    /// Returns a key of the later state, unless it is one of the cluster's own.
    fn later_key(&self, id: model_types::KeyId) -> Result<Option<Key>, StateReadError> {
        let key = view::key_by_id(self.later, id)?;
        Ok(key.filter(|key| key.namespace != model_types::Namespace::system()))
    }

    fn credential(&mut self, record: &Record, after: Option<Record>) -> Result<(), StateReadError> {
        let (key, value) = record;
        let change = match after {
            None => "revoked",
            Some(after)
                if fingerprint(self.later, &after)? == fingerprint(self.earlier, record)? =>
            {
                return Ok(());
            }
            Some(_) => "changed",
        };
        let (subject, expires_at) = match key[0] {
            tables::TOKEN => {
                let token: Token = parse(key, value)?;
                if !survives_restore(self.earlier, &token, self.now)? {
                    return Ok(());
                }
                (format!("token {} ({})", token.name, token.id), None)
            }
            tables::SECRET => {
                let MachineSecret { id, machine, expires_at, .. } = parse(key, value)?;
                (format!("secret {id} of the machine {machine}"), Some(expires_at))
            }
            tables::CLIENT_CERTIFICATE => {
                let ClientCertificate { name, id, expires_at, .. } = parse(key, value)?;
                (format!("client certificate {name} ({id})"), expires_at)
            }
            tables::KEY_GRANT => {
                let Grant { id, namespace, key, expires_at, .. } = parse(key, value)?;
                (format!("grant {id} on the key {namespace}/{key}"), expires_at)
            }
            tables::ISSUER => (format!("issuer {}", parse::<Issuer>(key, value)?.name), None),
            _ => {
                let Binding { holder, role, scope, .. } = parse(key, value)?;
                (format!("binding of {holder} to the role {role} on {scope}"), None)
            }
        };
        if expires_at.is_none_or(|end| end > self.now) {
            self.add(&subject, &change);
        }
        Ok(())
    }

    fn denial(&mut self, record: &Record, before: Option<Record>) -> Result<(), StateReadError> {
        let (key, value) = record;
        let subject = match key[0] {
            tables::ACCOUNT => {
                let before = before.map(|(_, value)| parse::<Account>(key, &value)).transpose()?;
                let before = before.map_or(Time(0), |account| account.not_before);
                if parse::<Account>(key, value)?.not_before <= before {
                    return Ok(());
                }
                let principal = account_principal(&key[1..]);
                format!("principal {}", principal.ok_or_else(|| tables::malformed(key))?)
            }
            tables::REVOCATION => {
                format!("certificate {}", parse::<Revocation>(key, value)?.serial)
            }
            _ => format!("JWT or certificate with the digest {}", hex::encode(&key[1..])),
        };
        self.add(&subject, &"revoked");
        Ok(())
    }

    fn rule(&mut self, record: &Record, after: Option<Record>) -> Result<(), StateReadError> {
        let before = rule_fingerprints::of_record(record)?;
        let change = match after.map(|after| rule_fingerprints::of_record(&after)).transpose()? {
            Some(after) if before.iter().all(|rule| after.contains(rule)) => return Ok(()),
            _ if record.0[0] == tables::NAMESPACE => "frozen or deleted",
            Some(_) => "changed",
            None => "deleted",
        };
        self.add(&rule_subject(record)?, &change);
        Ok(())
    }

    fn added_rule(&mut self, record: &Record) -> Result<(), StateReadError> {
        let only_gives_access = [
            tables::KIT,
            tables::NAMESPACE,
            tables::MACHINE,
            tables::CERTIFICATE_PROFILE,
            tables::ACME_BINDING,
            tables::OPENID_KEY,
        ];
        if !only_gives_access.contains(&record.0[0]) {
            self.add(&rule_subject(record)?, &"added");
        }
        Ok(())
    }
}

fn is_restriction(before: State, after: State) -> bool {
    before != after && !after.allows(Operation::Protect)
}

fn rule_subject(record: &Record) -> Result<String, StateReadError> {
    let (key, value) = record;
    Ok(match key[0] {
        tables::KIT => {
            let statement = decode::<KitStatement>(&parse::<Kit>(key, value)?.statement);
            format!("recovery kit {}", statement.map_err(|_| tables::malformed(key))?.name)
        }
        tables::NAMESPACE => format!("namespace {}", parse::<NamespaceRecord>(key, value)?.name),
        tables::POLICY => {
            let (scope, id) = crate::policies::parse_policy_record(key)?;
            format!("policy {id} on {scope}")
        }
        tables::MACHINE => {
            let Machine { namespace, name, .. } = parse(key, value)?;
            format!("machine {namespace}/{name}")
        }
        tables::CERTIFICATE_PROFILE => {
            format!("certificate profile {}", parse::<CertificateProfile>(key, value)?.name)
        }
        tables::ACME_BINDING => {
            let AcmeBinding { namespace, ca, name, .. } = parse(key, value)?;
            format!("ACME binding {name} of the CA {namespace}/{ca}")
        }
        tables::OPENID_KEY => format!("OpenID key {}", parse::<crate::OpenidKey>(key, value)?.key),
        tables::BACKUP_BEFORE_USE => "setting backup_before_use".into(),
        tables::DESTRUCTION_AFTER => "setting destruction_after".into(),
        tables::ACCESS => "setting minting".into(),
        tables::DEVELOPMENT => "setting development".into(),
        tables::SETTINGS => "setting min_destruction_after or idempotency_window".into(),
        tables::AUDIT_SETTINGS => "settings of the audit log".into(),
        tables::KEY_SETTINGS => "settings for keys".into(),
        tables::PROTOCOL_SETTINGS => "settings for plaintext export and KMIP".into(),
        _ => {
            let rules = rule_fingerprints::of_record(record)?;
            rules.first().map_or("settings", |rule| rule_fingerprints::kind(rule)).replace('_', " ")
        }
    })
}
