//! Tells the operator of a restore or recovery what the new cluster lacks, and what was in doubt.

use model::{
    CredentialHandling, DroppedRecords, KeyReference, Records, RepeatedRevocation, StateReadError,
    SuccessionCause, SuccessionNote, SuccessionPlan, view,
};

use super::backup_source::Coverage;
use super::key_counts::{describe_linked, linked_keys};

/// Returns one line for each warning. `records` is the old cluster's state.
pub(super) fn warnings(
    records: &dyn Records,
    plan: &SuccessionPlan,
    notes: &[SuccessionNote],
    coverage: Option<&Coverage>,
) -> Result<Vec<String>, StateReadError> {
    let mut all = coverage.map_or_default(Coverage::warnings);
    if let Some(coverage) = coverage.filter(|coverage| coverage.increments > 0) {
        all.push(format!(
            "the state has every key and revocation up to {}. If the old cluster changed any later, \
             those changes are missing from this state",
            coverage.complete_at
        ));
    } else if plan.cause == SuccessionCause::Restored && plan.tombstones.is_none() {
        all.push(
            "without --tombstones, keys that were compromised, destroyed or revoked after the backup \
             return to their state in the backup"
                .to_owned(),
        );
        all.push(describe(&SuccessionNote::AccessNotCovered, plan));
    }
    all.extend(notes.iter().map(|note| describe(note, plan)));
    all.push(
        "pending destructions and expiries erase nothing until seven days after the cluster first \
         serves, because they may have been cancelled: review them with `strongroom doctor`"
            .to_owned(),
    );
    if let Some(linked) = describe_linked(&linked_keys(records)?) {
        all.push(format!(
            "linked keys: {linked}. They sign only if a node has the `[signing_tokens]` section, and \
             the token still has the same key"
        ));
    }
    if matches!(view::backup_before_use_mode(records)?, model::BackupBeforeUse::Acting(_)) {
        all.push(
            "`backup_before_use` acts as on: with a [backup] section, new keys and rotations are \
             unusable until its destination works"
                .to_owned(),
        );
    } else if view::backup_before_use(records)? {
        all.push(
            "`backup_before_use` stays on: new keys and rotations are unusable until this cluster has \
             a backup destination that works"
                .to_owned(),
        );
    }
    if plan.cause != SuccessionCause::Restored && !view::is_released_through(records, u64::MAX)? {
        all.push(
            "key versions that were waiting for a backup are usable now, but may be in no backup: \
             wait for this cluster's first backup before you readmit applications"
                .to_owned(),
        );
    }
    for kit in view::kits_in_hsm_of(records, &plan.member)? {
        all.push(format!(
            "the recovery kit {} is this node's own HSM now, and would be lost with it: create \
             another kit unless you have one",
            kit.name
        ));
    }
    for kit in view::kits_lost_in_succession(records, &plan.member)? {
        all.push(format!(
            "the recovery kit {} was dropped, because it was the HSM of a node of the old cluster: \
             create another kit unless you have one",
            kit.name
        ));
    }
    let members = view::present_members(records)?;
    for member in members.iter().filter(|member| member.is_arbiter() || member.is_standby()) {
        if member.name != plan.member.name {
            let role = if member.is_arbiter() { "arbiter" } else { "standby" };
            all.push(format!(
                "the {role} {} is no longer a member: join it again with an empty data directory, or \
                 the cluster may not survive the loss of a site",
                member.name
            ));
        }
    }
    Ok(all)
}

fn describe(note: &SuccessionNote, plan: &SuccessionPlan) -> String {
    match note {
        SuccessionNote::ListNotNewer => {
            "the tombstone list is older than the backup, or from another cluster: it can only add \
             restrictions, not lift them"
                .into()
        }
        SuccessionNote::AccessNotCovered => {
            let resumable = match plan.credentials {
                CredentialHandling::Suspended { .. } => {
                    "credentials that were revoked after the backup can be resumed, and "
                }
                CredentialHandling::Kept | CredentialHandling::Dropped { .. } => "",
            };
            format!(
                "no tombstone list has the revocations of access since the backup, so {resumable}role \
                 bindings, policies, certificate profiles and recovery kits are as in the backup"
            )
        }
        SuccessionNote::RulesNotCovered => {
            "the tombstone list is from a release before 0.5, so policies, certificate profiles, \
             machines, frozen namespaces and recovery kits are as in the backup"
                .into()
        }
        SuccessionNote::RestrictionsNotCovered => {
            "the tombstone list is from a release before 0.6, so `policy_only`, deletion protection \
             and `forbid` policies are as in the backup"
                .into()
        }
        SuccessionNote::SettingRestored { key, setting } => {
            format!("turned on `{setting}` for {}, because the tombstone list has it", name(key))
        }
        SuccessionNote::ForbidRestored { scope, id, listed_id } => format!(
            "the tombstone list has the policy {listed_id} on {scope}, so its `forbid` statements \
             were stored as the policy {id}"
        ),
        SuccessionNote::ForbidOverQuota { scope, listed_id } => format!(
            "{scope} has no room for the `forbid` policy {listed_id} of the tombstone list, so its \
             namespace is frozen: make room, add the policy, and run `strongroom namespace thaw`"
        ),
        SuccessionNote::ErasureUnproven { key, erased, stays_scheduled } => {
            let erased: Vec<_> = erased.iter().map(ToString::to_string).collect();
            format!(
                "{} {}: the tombstone list does not prove that all of this material was erased{}",
                name(key),
                if *stays_scheduled { "stays scheduled for destruction" } else { "is disabled" },
                if erased.is_empty() { String::new() } else { format!(". Only these versions are erased: {}", erased.join(", ")) }
            )
        }
        SuccessionNote::DestructionCancelled(key) => format!(
            "{} is disabled: the tombstone list shows that its destruction was cancelled. Enable it if you need it",
            name(key)
        ),
        SuccessionNote::NoKitLeft => {
            "the cluster has no recovery kit now: run `strongroom recovery-kit create` before the next backup".into()
        }
        SuccessionNote::DestructionNotScheduled(key) => format!(
            "{} is disabled, but not scheduled for destruction: the destruction in the tombstone list \
             may have been cancelled. Destroy or enable it",
            name(key)
        ),
        SuccessionNote::OtherVersion(key) => format!(
            "{} is unchanged: the tombstone list is about another version with the same number",
            name(key)
        ),
        SuccessionNote::RevocationRepeated(revocation) => {
            let action = describe_revocation(revocation);
            format!("the tombstone list lacks some access that the backup has, so the restore {action}")
        }
        SuccessionNote::ForbidKept(policy) => format!(
            "the policy {policy} was deleted or changed after the backup, so the restore kept only \
             its `forbid` statements: delete them if they no longer apply"
        ),
        SuccessionNote::KeyPolicyKept(key) => format!(
            "the AWS policy of {key} was deleted or changed after the backup, and the old one is in force \
             again: replace it before you readmit applications"
        ),
        SuccessionNote::RulesDiffer(kinds) => format!(
            "the backup and the tombstone list differ in these, and the changes are not restored: {}",
            kinds.iter().map(|kind| kind.replace('_', " ")).collect::<Vec<_>>().join(", ")
        ),
        SuccessionNote::Dropped(DroppedRecords::AccessKeys, count) => {
            format!("dropped AWS access keys: {count}. Create new ones")
        }
        SuccessionNote::Dropped(DroppedRecords::AcmeBindings, count) => format!(
            "dropped ACME bindings and their accounts: {count}. Their clients cannot renew \
             certificates until they register with a new binding"
        ),
        SuccessionNote::Dropped(DroppedRecords::ApprovalRequests, count) => {
            format!("dropped requests for approval: {count}. Repeat those that were pending")
        }
        SuccessionNote::Dropped(DroppedRecords::PreferredZone, _) => {
            "the preferred zone is no longer set: set it again when the other nodes have joined"
                .into()
        }
    }
}

fn name(KeyReference { namespace, name, version }: &KeyReference) -> String {
    match version {
        Some(version) => format!("version {version} of the key {namespace}/{name}"),
        None => format!("the key {namespace}/{name}"),
    }
}

fn describe_revocation(revocation: &RepeatedRevocation) -> String {
    match revocation {
        RepeatedRevocation::Binding { holder, role, scope } => {
            format!("deleted the binding of {holder} to the role {role} on {scope}")
        }
        RepeatedRevocation::Kit { name } => format!("dropped the recovery kit {name}"),
        RepeatedRevocation::FrozenNamespace(name) => format!("froze the namespace {name}"),
        RepeatedRevocation::Policy { scope, id, text } => {
            format!("deleted the policy {id} on {scope}, whose text was {text:?}")
        }
        RepeatedRevocation::Machine { namespace, name } => {
            format!("revoked the machine {namespace}/{name}")
        }
        RepeatedRevocation::Profile { ca, name } => {
            format!("deleted the profile {name} of the CA {ca}")
        }
        RepeatedRevocation::Requesters { ca, profile, holders, acme_bindings } => {
            let bindings = acme_bindings.iter().map(|name| format!("ACME binding {name}"));
            let removed: Vec<_> = holders.iter().map(ToString::to_string).chain(bindings).collect();
            let removed = removed.join(", ");
            format!("removed the requesters {removed} from the profile {profile} of the CA {ca}")
        }
        RepeatedRevocation::AcmeBinding { ca, name } => {
            format!("deleted the ACME binding {name} of the CA {ca}")
        }
        RepeatedRevocation::OpenidKey { namespace, key } => {
            format!("withdrew the key {key} from the OpenID keys of {namespace}")
        }
    }
}
