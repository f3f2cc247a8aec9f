//! Repeats a tombstone list's revocations of access during a restore.

use std::collections::BTreeSet;

use model_types::Minting;
use trust::{KitStatement, decode};

use super::restore::CREDENTIAL_TABLES;
use super::rule_fingerprints::{self, RULE_TABLES};
use super::tombstones::fingerprint;
use super::{AccessTombstones, Binding, Machine, RefuseCredential, RevokeMachine, RevokePrincipal};
use crate::machine::records::parse;
use crate::machine::{ApplyContext, ApplyError, Record, StateReadError, tables};
use crate::succession::SuccessionPoint;
use crate::{
    AcmeBinding, CertificateProfile, DeletePolicy, FreezeNamespace, Kit, NamespaceRecord,
    OpenidKey, Policy, RepeatedRevocation, SuccessionNote, view,
};

impl ApplyContext<'_> {
    /// Revokes the principals, JWTs and certificates that a tombstone list names. This only removes
    /// access, so it is safe even if the list is older than the backup.
    pub(crate) fn repeat_listed_revocations(
        &mut self,
        tombstones: &AccessTombstones,
    ) -> Result<(), ApplyError> {
        self.begin_access(Minting::Open)?;
        for (principal, not_before) in tombstones.revoked_principals.iter().cloned() {
            let not_before = Some(not_before);
            self.revoke_principal(&RevokePrincipal { principal, not_before, may_shorten: false })?;
        }
        for &(digest, until) in &tombstones.denied_credentials {
            self.deny_credential(&RefuseCredential { digest, until })?;
        }
        tombstones.revoked_certificates.iter().try_for_each(|revoked| self.add_revocation(*revoked))
    }

    /// Revokes the access that the list does not have. The list must be newer than the state. If an
    /// ancestor wrote it, the rules and bindings from after `succeeded` stay.
    pub(crate) fn revoke_unlisted(
        &mut self,
        tombstones: &AccessTombstones,
        succeeded: Option<SuccessionPoint>,
        parse_forbids: crate::ParseForbids,
    ) -> Result<Vec<SuccessionNote>, ApplyError> {
        let mut notes = Vec::new();
        self.visit(&CREDENTIAL_TABLES, &mut |context, record| {
            if tombstones.valid.contains(&fingerprint(&context.draft, record)?) {
                return Ok(());
            }
            context.delete(record)
        })?;
        match &tombstones.rules {
            Some(listed) => {
                notes.extend(self.revoke_unlisted_rules(listed, succeeded, parse_forbids)?);
            }
            None => notes.push(SuccessionNote::RulesNotCovered),
        }
        // Bindings come last, so that those of revoked tokens and machines need no notes.
        self.visit(&[tables::BINDING], &mut |context, record| {
            if tombstones.valid.contains(&fingerprint(&context.draft, record)?)
                || is_after(succeeded, record)?
            {
                return Ok(());
            }
            let binding: Binding = parse(&record.0, &record.1)?;
            let Binding { holder, role, scope, .. } = binding.clone();
            let revocation = RepeatedRevocation::Binding { holder, role, scope };
            notes.push(SuccessionNote::RevocationRepeated(revocation));
            context.unbind(&binding)
        })?;
        Ok(notes)
    }

    fn revoke_unlisted_rules(
        &mut self,
        listed: &BTreeSet<String>,
        succeeded: Option<SuccessionPoint>,
        parse_forbids: crate::ParseForbids,
    ) -> Result<Vec<SuccessionNote>, ApplyError> {
        let mut notes = Vec::new();
        let had_kit = !view::kits(&self.draft)?.is_empty();
        self.visit(&RULE_TABLES, &mut |context, record| {
            if !rule_fingerprints::of_record(record)?.iter().all(|rule| listed.contains(rule))
                && !is_after(succeeded, record)?
            {
                notes.extend(context.revoke_rule(record, listed, parse_forbids)?);
            }
            Ok(())
        })?;
        // Each policy of an AWS key policy has produced the same note.
        notes.dedup();
        if had_kit && view::kits(&self.draft)?.is_empty() {
            notes.push(SuccessionNote::NoKitLeft);
        }
        Ok(notes)
    }

    /// Names the kinds of rule in which the restored state still differs from a newer list.
    pub(crate) fn compare_rules(
        &mut self,
        listed: &BTreeSet<String>,
    ) -> Result<Option<SuccessionNote>, ApplyError> {
        let mut restored = BTreeSet::new();
        self.visit(&RULE_TABLES, &mut |_, record| {
            restored.extend(rule_fingerprints::of_record(record)?);
            Ok(())
        })?;
        let kinds = restored.symmetric_difference(listed).map(|rule| rule_fingerprints::kind(rule));
        let kinds: BTreeSet<_> = kinds.map(str::to_owned).collect();
        Ok((!kinds.is_empty()).then_some(SuccessionNote::RulesDiffer(kinds)))
    }

    /// Removes the access that a deleted or changed rule gives. Rules that restrict access stay.
    fn revoke_rule(
        &mut self,
        (key, value): &Record,
        listed: &BTreeSet<String>,
        parse_forbids: crate::ParseForbids,
    ) -> Result<Option<SuccessionNote>, ApplyError> {
        let revocation = match key[0] {
            tables::KIT => {
                let statement: KitStatement = decode(&parse::<Kit>(key, value)?.statement)
                    .map_err(|_| tables::malformed(key))?;
                self.drop_kit(statement.id)?;
                RepeatedRevocation::Kit { name: statement.name }
            }
            tables::NAMESPACE => {
                let NamespaceRecord { name, .. } = parse(key, value)?;
                let revocation = RepeatedRevocation::FrozenNamespace(name.clone());
                self.change_namespaces(
                    &FreezeNamespace { name, is_frozen: true, expected: None }.into(),
                )?;
                revocation
            }
            tables::POLICY => {
                let (scope, id) = crate::policies::parse_policy_record(key)?;
                let policy: Policy = parse(key, value)?;
                // An AWS key policy is enforced as a whole, and also denies what it does not allow.
                if self.is_from_document(&scope, &id)? {
                    return Ok(Some(SuccessionNote::KeyPolicyKept(scope)));
                }
                let forbids = parse_forbids(&policy.text);
                if !forbids.text.is_empty() {
                    let note = SuccessionNote::ForbidKept(format!("{id} on {scope}"));
                    if forbids.text != policy.text {
                        let put = forbids.into_change(scope, id, policy.description);
                        self.change_policies(&put.into())?;
                    }
                    return Ok(Some(note));
                }
                let revocation = RepeatedRevocation::Policy {
                    scope: scope.clone(),
                    id: id.clone(),
                    text: policy.text,
                };
                self.change_policies(&DeletePolicy { scope, id, expected: None }.into())?;
                revocation
            }
            tables::MACHINE => {
                let Machine { namespace, name, .. } = parse(key, value)?;
                let revocation = RepeatedRevocation::Machine {
                    namespace: namespace.clone(),
                    name: name.clone(),
                };
                self.revoke_machine(&RevokeMachine { namespace, name, expected: None })?;
                revocation
            }
            tables::CERTIFICATE_PROFILE => {
                let revocation = self.restrict_profile(parse(key, value)?, listed)?;
                return Ok(revocation.map(SuccessionNote::RevocationRepeated));
            }
            tables::ACME_BINDING => {
                let AcmeBinding { id, namespace, ca, name, .. } = parse(key, value)?;
                self.end_acme_binding(id)?;
                RepeatedRevocation::AcmeBinding { ca: format!("{namespace}/{ca}"), name }
            }
            tables::OPENID_KEY => {
                let OpenidKey { namespace, key: id, .. } = parse(key, value)?;
                self.draft.remove(key.clone());
                RepeatedRevocation::OpenidKey { namespace, key: id }
            }
            _ => return Ok(None),
        };
        Ok(Some(SuccessionNote::RevocationRepeated(revocation)))
    }

    /// Deletes a profile or some of its requesters, and returns what it removed.
    fn restrict_profile(
        &mut self,
        profile: CertificateProfile,
        listed: &BTreeSet<String>,
    ) -> Result<Option<RepeatedRevocation>, ApplyError> {
        let key = self.load_key(profile.key)?;
        let ca = view::ca_of(&self.draft, &key)?.map_or_else(String::new, |ca| ca.name.to_string());
        let ca = format!("{}/{ca}", key.namespace);
        if !listed.contains(&rule_fingerprints::of_profile(&profile)) {
            self.remove_profile(key.id, &profile.name)?;
            return Ok(Some(RepeatedRevocation::Profile { ca, name: profile.name }));
        }
        let (requesters, holders): (Vec<_>, Vec<_>) =
            profile.requesters.iter().cloned().partition(|holder| {
                listed.contains(&rule_fingerprints::of_requester(&profile, holder))
            });
        let mut acme_bindings = Vec::new();
        // Its ACME accounts would get back the names that the profile has lost.
        if !listed.contains(&rule_fingerprints::of_profile_contents(&profile)) {
            for binding in
                view::acme_bindings(&self.draft, key.id, &profile.name, None, usize::MAX)?
            {
                self.end_acme_binding(binding.id)?;
                acme_bindings.push(binding.name);
            }
        }
        if holders.is_empty() && acme_bindings.is_empty() {
            return Ok(None);
        }
        let name = profile.name.clone();
        self.save_profile(CertificateProfile { requesters, ..profile });
        Ok(Some(RepeatedRevocation::Requesters { ca, profile: name, holders, acme_bindings }))
    }
}

/// Whether a rule or role binding dates from after a restore or recovery.
fn is_after(point: Option<SuccessionPoint>, (key, value): &Record) -> Result<bool, StateReadError> {
    let Some(SuccessionPoint { index, at }) = point else { return Ok(false) };
    Ok(match key[0] {
        tables::BINDING => parse::<Binding>(key, value)?.created_at > at,
        tables::KIT => parse::<Kit>(key, value)?.pinned_at > at,
        tables::MACHINE => parse::<Machine>(key, value)?.created_at > at,
        tables::NAMESPACE => parse::<NamespaceRecord>(key, value)?.created_at > at,
        tables::POLICY => parse::<Policy>(key, value)?.revision.0 > index,
        tables::ACME_BINDING => parse::<AcmeBinding>(key, value)?.created_at > at,
        tables::OPENID_KEY => parse::<OpenidKey>(key, value)?.created_at > at,
        // A restore that removes a requester has the revision `index + 1` itself.
        tables::CERTIFICATE_PROFILE => {
            parse::<CertificateProfile>(key, value)?.revision.0 > index + 1
        }
        _ => false,
    })
}

/// Whether a policy can have a `forbid`. The state machine never parses Cedar, so this looks for the
/// word in every line that is not certainly a comment.
pub(super) fn may_forbid(text: &str) -> bool {
    let is_comment = |line: &str| line.trim_start().starts_with("//") && !line.contains('"');
    text.split(['\n', '\r']).any(|line| line.contains("forbid") && !is_comment(line))
}
