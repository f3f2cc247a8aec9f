//! Converts between the ids and the names of tokens, machines and client certificates.
//!
//! A removed credential is found in the access history, which keeps its record until the audit log
//! is pruned past the removal.

use std::collections::{BTreeMap, BTreeSet};

use model_types::Namespace;
use serde::de::DeserializeOwned;

use super::record_keys as at;
use super::state::{ClientCertificate, Machine, Token, TokenDetails};
use crate::history::{last_value, past_values};
use crate::machine::records::{parse, read};
use crate::machine::{Principal, Records, StateReadError, tables};

const PAGE_SIZE: usize = 1_000;
/// The console shortens ids to this many digits.
const SHORT_ID_DIGITS: usize = 8;

/// A current or removed token, machine or client certificate.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct NamedCredential {
    pub name: String,
    pub namespace: Namespace,
    /// The token or machine itself, or the principal that a certificate acts as.
    pub principal: Principal,
    pub is_removed: bool,
    pub is_session: bool,
    /// Whether the credential is managed by the cluster's administrators instead of a namespace's.
    pub is_of_cluster: bool,
}

/// Credentials by `token:<id>`, `machine:<id>` or `certificate:<id>`.
pub type NamedCredentials = BTreeMap<String, NamedCredential>;

/// Returns the name of a current or removed token or machine. This checks no permission.
pub fn principal_name(
    records: &dyn Records,
    principal: &Principal,
) -> Result<Option<String>, StateReadError> {
    Ok(named_principal(records, principal)?.map(|credential| credential.name))
}

/// Looks up a current or removed token or machine. Other principals have no separate name.
pub fn named_principal(
    records: &dyn Records,
    principal: &Principal,
) -> Result<Option<NamedCredential>, StateReadError> {
    match principal {
        Principal::Token(id) => {
            let Some((token, is_removed)) = latest::<Token>(records, &at::token(*id))? else {
                return Ok(None);
            };
            let details = match latest::<TokenDetails>(records, &at::token_details(*id))? {
                Some((details, _)) => details,
                // Before format 4, tokens have no details, and `default` is the only namespace.
                None if super::view::access(records)?.is_none() => TokenDetails::default(),
                None => return Ok(None),
            };
            Ok(Some(NamedCredential {
                name: token.name,
                namespace: details.namespace,
                principal: principal.clone(),
                is_removed,
                is_session: details.session.is_some(),
                is_of_cluster: details.is_of_cluster,
            }))
        }
        Principal::Machine(id) => {
            let found = latest::<Machine>(records, &at::machine(*id))?;
            Ok(found.map(|(machine, is_removed)| NamedCredential {
                name: machine.name.to_string(),
                namespace: machine.namespace,
                principal: principal.clone(),
                is_removed,
                is_session: false,
                is_of_cluster: false,
            }))
        }
        Principal::User(..)
        | Principal::Service(..)
        | Principal::Cluster
        | Principal::Unrecognized(_) => Ok(None),
    }
}

/// Finds the current and removed credentials that match one of `terms`, except login sessions. A
/// term is `NAME`, `KIND:NAME` or `KIND:ID`, and the id may be shortened.
pub fn search_credentials(
    records: &dyn Records,
    terms: &BTreeSet<&str>,
) -> Result<NamedCredentials, StateReadError> {
    let mut found = NamedCredentials::new();
    scan(records, tables::CLIENT_CERTIFICATE, &mut |certificate, is_removed| {
        let ClientCertificate { id, name, namespace, principal, .. } = certificate;
        let id = format!("certificate:{id}");
        if matches(terms, &id, &name) {
            found.entry(id).or_insert(NamedCredential {
                name,
                namespace,
                principal,
                is_removed,
                is_session: false,
                is_of_cluster: false,
            });
        }
    })?;
    if terms.iter().all(|term| term.starts_with("certificate:")) {
        return Ok(found);
    }
    let mut principals = BTreeSet::new();
    let mut consider = |principal: Principal, name: &str| {
        if matches(terms, &principal.to_string(), name) {
            principals.insert(principal);
        }
    };
    scan(records, tables::TOKEN, &mut |token: Token, _| {
        consider(Principal::Token(token.id), &token.name);
    })?;
    scan(records, tables::MACHINE, &mut |machine: Machine, _| {
        consider(Principal::Machine(machine.id), &machine.name);
    })?;
    for principal in principals {
        let credential = named_principal(records, &principal)?.filter(|named| !named.is_session);
        found.extend(credential.map(|credential| (principal.to_string(), credential)));
    }
    Ok(found)
}

fn matches(terms: &BTreeSet<&str>, id: &str, name: &str) -> bool {
    let (kind, _) = id.split_once(':').unwrap_or_default();
    terms.contains(name)
        || terms.contains(format!("{kind}:{name}").as_str())
        || (kind.len() + 1 + SHORT_ID_DIGITS..=id.len()).any(|end| terms.contains(&id[..end]))
}

/// Returns a record's newest value, and whether the record was removed.
fn latest<T: DeserializeOwned>(
    records: &dyn Records,
    key: &[u8],
) -> Result<Option<(T, bool)>, StateReadError> {
    match read(records, key)? {
        Some(value) => Ok(Some((value, false))),
        None => Ok(last_value(records, key)?.map(|value| (value, true))),
    }
}

/// Visits a table's current values with `false`, and then its previous values with `true`.
fn scan<T: DeserializeOwned>(
    records: &dyn Records,
    table: u8,
    visit: &mut dyn FnMut(T, bool),
) -> Result<(), StateReadError> {
    let mut page = records.scan(&[table], None, PAGE_SIZE)?;
    while let Some((last, _)) = page.last() {
        for (key, bytes) in &page {
            visit(parse(key, bytes)?, false);
        }
        page = records.scan(&[table], Some(last), PAGE_SIZE)?;
    }
    let mut after: Option<Vec<u8>> = None;
    loop {
        let (values, next) = past_values(records, table, after.as_deref(), PAGE_SIZE)?;
        for value in values {
            visit(value, true);
        }
        if next.is_none() {
            return Ok(());
        }
        after = next;
    }
}

#[test]
fn a_term_is_a_whole_name_or_the_start_of_an_id() {
    let id = "token:0123456789abcdef0123456789abcdef";
    for term in ["ci:é", "token:ci:é", "token:01234567", "token:0123456789a", id] {
        assert!(matches(&[term].into(), id, "ci:é"), "{term}");
    }
    for term in ["", "ci", "CI:é", "machine:ci:é", "token:", "token:0123456", "machine:01234567"]
    {
        assert!(!matches(&[term].into(), id, "ci:é"), "{term}");
    }
}
