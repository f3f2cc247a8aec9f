//! Creates a new single-node cluster from an old cluster's data, for `restore` and `recover`.
//!
//! Both run with the server stopped and the data directory locked. The new data is verified first
//! and written beside any old data. Replacing `node.json` then switches the node to the new cluster
//! atomically.

use std::collections::BTreeMap;
use std::path::PathBuf;

use cluster_service::{bootstrap_token, new_cluster_id};
use crypto::sign::{MEMBER, OperatorKey, OperatorPublic};
use hsm::{HsmError, NodeKeys, Slot};
use model::{
    Cluster, CredentialHandling, EpochState, KekEpoch, Member, MembershipState, Records,
    SuccessionCause, SuccessionPlan, Tombstones, view,
};
use model_types::limits::OPERATOR_REASON_MAX;
use model_types::{Epoch, MemberRole, Revision, Scope, Time};
use pipeline::Environment;
use serde::Serialize;
use trust::{MemberStatement, TrustRoot, auto_join_token_id};

use super::backup_source::Coverage;
use super::key_counts::KeyCounts;
use super::shared::{export_lines, print_secret, text};
use super::succession_warnings::warnings;
use crate::config::Config;
use crate::data_dir::{DataDir, LocalMembership};
use crate::logging::print_stderr;

/// The data of the old cluster from which `restore` or `recover` builds a new one.
pub(crate) struct Predecessor<'a, R> {
    pub(crate) records: &'a R,
    pub(crate) cause: SuccessionCause,
    /// The term of the old cluster's last log entry.
    pub(crate) term: u64,
    pub(crate) index: u64,
    /// The highest Raft term that the old cluster is known to have reached.
    pub(crate) last_term: u64,
}

/// Where the operators' signatures for a restore or recovery come from.
#[derive(clap::Args, Debug)]
pub(crate) struct Signers {
    /// An operator's private key (PKCS#8 PEM, Ed25519); repeat for each signer on this machine
    #[arg(long = "operator-key", value_name = "FILE", required_unless_present = "change")]
    operator_keys: Vec<PathBuf>,
    /// Collect signatures in this file, which operators on other machines sign with `operator sign`
    #[arg(long, value_name = "FILE")]
    change: Option<PathBuf>,
}

/// The operator's options for a restore or recovery.
pub(crate) struct SuccessorOptions {
    pub(crate) member: Member,
    pub(crate) reason: String,
    pub(crate) credentials: OldCredentials,
    pub(crate) tombstones: Option<Tombstones>,
    /// The index of the oldest audit record that is available.
    pub(crate) audit_from: u64,
    /// Further details for the new cluster's first audit record.
    pub(crate) audit_details: Vec<(String, String)>,
    /// For a restore, which changes the backup contains.
    pub(super) coverage: Option<Coverage>,
}

/// What a restore or recovery does with the old cluster's credentials.
pub(crate) enum OldCredentials {
    Keep,
    Drop,
    Suspend,
}

/// The settings of a node that decide how its data is stored.
pub(crate) struct StorageOptions {
    pub(crate) format_max: u16,
    pub(crate) audit_disk: Option<PathBuf>,
}

impl StorageOptions {
    pub(crate) fn from_config(config: &Config) -> Self {
        Self { format_max: config.format_max, audit_disk: config.audit.dir.clone() }
    }

    pub(crate) fn replica_config(
        &self,
        dir: &DataDir,
        local: &LocalMembership,
    ) -> raft_store::Config {
        let path = dir.replica(local);
        raft_store::Config {
            format_max: self.format_max,
            audit_disk: self.audit_disk.clone(),
            ..raft_store::Config::new(path, local.node, local.cluster, local.pinned.lineage)
        }
    }
}

/// The new cluster that `restore` or `recover` will create, fully planned but not yet written to
/// disk.
pub(crate) struct PlannedSuccessor {
    plan: SuccessionPlan,
    changes: model::Changes,
    pub(super) warnings: Vec<String>,
    pinned: TrustRoot,
    last_term: u64,
    token: Option<String>,
    has_approval_rules: bool,
    authority_pem: Option<String>,
    from: String,
    key_counts: KeyCounts,
    coverage: Option<Coverage>,
}

/// How the new cluster gets its first server and its other nodes.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Startup {
    /// The operator starts the server, and lets the other nodes join.
    Manual,
    /// The server is running, and the operator lets the other nodes join.
    ServerRuns,
    /// The server is running, and the command lets the other nodes in `[bootstrap]` join.
    Automatic,
}

/// The JSON output of a successful `restore` or `recover`.
#[derive(Serialize)]
pub(crate) struct SuccessorReport {
    node_id: u64,
    node_name: String,
    cluster_id: String,
    lineage_id: String,
    from_cluster_id: String,
    from_index: u64,
    state_digest: String,
    #[serde(flatten)]
    census: KeyCounts,
    #[serde(flatten)]
    coverage: Option<Coverage>,
    #[serde(skip_serializing_if = "Option::is_none")]
    suspended_credentials: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    token: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    ca: Option<String>,
    /// What the new cluster lacks, and where it differs from what the operator may expect.
    warnings: Vec<String>,
    #[serde(skip)]
    has_approval_rules: bool,
}

/// Returns the KEK generations (epochs) that a restored or recovered cluster needs: the active one,
/// and any older ones that still wrap keys.
pub(crate) fn needed_epochs(records: &impl Records) -> Result<Vec<KekEpoch>, String> {
    let cluster =
        view::cluster(records).map_err(text)?.ok_or("the state contains no cluster record")?;
    let mut needed = Vec::new();
    for epoch in view::epochs(records).map_err(text)? {
        let is_retired = matches!(epoch.state, EpochState::Retired | EpochState::Abandoned);
        let version_count = view::count_under_epoch(records, epoch.epoch).map_err(text)?;
        if !is_retired && (epoch.epoch == cluster.active_epoch || version_count > 0) {
            needed.push(epoch);
        }
    }
    Ok(needed)
}

/// Makes sure that the HSM holds each KEK in `needed`, and that the KEK decrypts its canary. The
/// `find_shares` callback returns the copies of a KEK that are wrapped for this HSM, which are tried
/// in turn.
pub(crate) async fn import_keks(
    slot: &Slot,
    needed: &[KekEpoch],
    find_shares: impl Fn(&KekEpoch) -> Result<Vec<Vec<u8>>, String>,
) -> Result<BTreeMap<Epoch, Vec<u8>>, String> {
    let mut imported = BTreeMap::new();
    for epoch in needed {
        let kek = hsm::KekId(epoch.kek.0);
        let number = epoch.epoch;
        let mut shares = find_shares(epoch)?;
        if shares.is_empty() {
            if !slot.has_kek(kek).await.map_err(|error| format!("the slot: {error}"))? {
                return Err(format!(
                    "keys are wrapped under epoch {number} of the KEK, but neither this slot nor \
                     a supplied recovery kit has a share of it. `backup verify` lists the kits that open \
                     a backup, and `restore` takes their shares with --kit-share. An HSM that is a kit \
                     or was a member needs the `node.name` that it had then"
                ));
            }
            // The slot has the KEK, so the import only verifies it.
            shares.push(Vec::new());
        }
        let mut shares = shares.into_iter().peekable();
        while let Some(share) = shares.next() {
            match slot.import_kek(kek, share.clone(), epoch.canary.clone()).await {
                Ok(()) => {
                    imported.insert(number, share);
                    break;
                }
                Err(HsmError::BadShare(_)) if shares.peek().is_some() => {}
                Err(error @ HsmError::Mismatch(_)) => {
                    return Err(format!(
                        "{error}. Use another token. This one may hold the KEK, so erase it once \
                         the new cluster decrypts your data"
                    ));
                }
                Err(error) => return Err(format!("the share of epoch {number}: {error}")),
            }
        }
    }
    if let Some(mismatches) = *slot.mismatches().borrow() {
        print_stderr(format_args!(
            "warning: the HSM returned a wrong result, which was discarded: {}. Replace it soon",
            mismatches.last_cause
        ));
    }
    Ok(imported)
}

/// Plans the new cluster that `restore` or `recover` will create, without writing anything.
pub(crate) fn plan_successor<R: Records>(
    storage: &StorageOptions,
    predecessor: &Predecessor<'_, R>,
    options: SuccessorOptions,
    shares: BTreeMap<Epoch, Vec<u8>>,
) -> Result<PlannedSuccessor, String> {
    let (cluster, pinned) = trust_root(predecessor.records)?;
    let environment = Environment::system();
    let (bootstrap, token) = bootstrap_token(&environment).map_err(text)?;
    let bootstrap = Box::new(bootstrap);
    let (credentials, token) = match options.credentials {
        OldCredentials::Keep => (CredentialHandling::Kept, None),
        OldCredentials::Drop => (CredentialHandling::Dropped { bootstrap }, Some(token)),
        OldCredentials::Suspend => (CredentialHandling::Suspended { bootstrap }, Some(token)),
    };
    // Fail early if the new cluster's data format version would exceed this node's `format_max`
    // setting, because the node would then refuse to open the data.
    let format = cluster.format;
    let format_max = storage.format_max;
    if format > format_max {
        return Err(format!(
            "the new cluster begins at format {format}, and `format_max` in [node] is {format_max}: raise \
             it. Nothing was changed"
        ));
    }
    let signers = trust::signer_keys(&options.member.signatures);
    let mut audit_details = view::signer_details(predecessor.records, &signers).map_err(text)?;
    audit_details.extend(options.audit_details);
    if !options.reason.is_empty() {
        audit_details.push((
            "reason".into(),
            model_types::text::shorten(&options.reason, OPERATOR_REASON_MAX),
        ));
    }
    // If the new cluster keeps the old one's credentials, also keep the join token used by the
    // nodes listed in `[bootstrap]`, so that they can rejoin automatically.
    let kept_join_token = matches!(credentials, CredentialHandling::Kept)
        .then(|| auto_join_token_id(cluster.lineage));
    let plan = SuccessionPlan {
        cause: predecessor.cause,
        cluster: new_cluster_id(&environment).map_err(text)?,
        // The only member would switch to this format as soon as it starts.
        format: format_max,
        parse_forbids: super::tombstones::parse_forbids,
        member: options.member,
        reason: options.reason,
        term: predecessor.term,
        index: predecessor.index,
        revision: Revision(predecessor.index + 1),
        at: environment.now(),
        shares,
        credentials,
        kept_join_token,
        tombstones: options.tombstones,
        audit_from: options.audit_from,
        audit_details,
    };
    let model::Successor { changes, notes } =
        model::create_successor(predecessor.records, &plan).map_err(text)?;
    let warnings =
        warnings(predecessor.records, &plan, &notes, options.coverage.as_ref()).map_err(text)?;
    let authority = view::cluster_ca(predecessor.records).map_err(text)?;
    Ok(PlannedSuccessor {
        changes,
        warnings,
        pinned,
        last_term: predecessor.last_term,
        token,
        has_approval_rules: !view::approval_rules(predecessor.records, &Scope::Cluster)
            .map_err(text)?
            .is_empty(),
        authority_pem: authority.map(|authority| authority.certificate_pem),
        from: cluster.id.to_string(),
        key_counts: KeyCounts::count(predecessor.records).map_err(text)?,
        coverage: options.coverage,
        plan,
    })
}

impl Signers {
    /// Reads the private keys of the operators on this machine. Standard input can be read only once.
    pub(crate) fn read_keys(&self) -> Result<Vec<OperatorKey>, String> {
        cli::kit::operator_keys(&self.operator_keys).map_err(text)
    }

    /// Whether no operator signs on another machine.
    pub(crate) fn are_all_local(&self) -> bool {
        self.change.is_none()
    }

    /// Builds the operator-signed membership record that makes this node the new cluster's first
    /// member.
    pub(crate) fn sign_first_member(
        &self,
        operators: &[OperatorKey],
        config: &Config,
        keys: &NodeKeys,
        records: &impl Records,
    ) -> Result<Member, String> {
        let (cluster, pinned) = trust_root(records)?;
        let statement = member_statement(&cluster, &config.name, keys);
        let bytes = statement.to_bytes();
        let mut signatures =
            cli::signed_file::sign_member(&statement, operators, self.change.as_deref())
                .map_err(text)?;
        // The audit log must list only operators who really signed.
        signatures.retain(|it| {
            pinned.operators.keys.contains(&it.by)
                && OperatorPublic(it.by).verify(MEMBER, &bytes, &it.bytes).is_ok()
        });
        let member = Member {
            node: statement.node,
            name: statement.name.clone(),
            signatures,
            statement: bytes,
            api_address: config.api_address(),
            peer_address: config.peers.advertise.clone(),
            zone: config.zone.clone(),
            role: MemberRole::Voter,
            standing: MembershipState::Admitted,
            joined_at: Time::default(),
        };
        member.verified(&pinned).map_err(|error| match &self.change {
            Some(file) => format!(
                "{error}: the other operators must run `strongroom operator sign {} --operator-key FILE` on any \
                 machine, and compare the fingerprint {}. Then run this command again",
                file.display(),
                statement.fingerprint()
            ),
            None => format!(
                "{error}: name the keys of the cluster's own operators with --operator-key, or collect their \
                 signatures with --change"
            ),
        })?;
        Ok(member)
    }
}

/// Returns the statement that makes a node the first member of `cluster`'s successor.
pub(crate) fn member_statement(cluster: &Cluster, name: &str, keys: &NodeKeys) -> MemberStatement {
    MemberStatement {
        lineage: cluster.lineage,
        node: cluster.next_node,
        name: name.to_owned(),
        enrolment: keys.enrolment_spki.clone(),
        identity: keys.identity_spki.clone(),
    }
}

fn trust_root(records: &impl Records) -> Result<(Cluster, TrustRoot), String> {
    let cluster =
        view::cluster(records).map_err(text)?.ok_or("the state contains no cluster record")?;
    let links = view::operators_links(records).map_err(text)?;
    let pinned = TrustRoot::latest(cluster.lineage, cluster.operators.clone(), &links);
    Ok((cluster, pinned))
}

/// Writes the restored or recovered cluster's data to a new directory, then switches the node to it
/// by replacing `node.json`. Until that last step, the node keeps its old data.
pub(crate) fn seed_replica(
    dir: &DataDir,
    storage: &StorageOptions,
    successor: PlannedSuccessor,
    records: &impl Records,
    leaves: Option<&mut dyn Iterator<Item = raft_store::LeafBatch>>,
) -> Result<SuccessorReport, String> {
    let PlannedSuccessor {
        plan,
        changes,
        warnings,
        pinned,
        last_term,
        token,
        has_approval_rules,
        authority_pem,
        from,
        key_counts,
        coverage,
    } = successor;
    let node = plan.member.node;
    let local = LocalMembership {
        node,
        name: plan.member.name.clone(),
        cluster: plan.cluster,
        pinned,
        seeds: vec![plan.member.clone()],
        replica: format!("replica-{node}"),
    };
    let path = dir.replica(&local);
    // Delete any directory that an interrupted restore or recovery left at this path. It is not in
    // use, because `node.json` does not refer to it.
    match std::fs::remove_dir_all(&path) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            return Err(format!("{}: {error}", path.display()));
        }
        _ => {}
    }
    let lineage = local.pinned.lineage;
    let replica = storage.replica_config(dir, &local);
    let at = (last_term + 1, plan.revision.0);
    let inherited = model::InheritedRecords::new(records, &plan);
    let seeded = raft_store::seed_replica(&replica, at, &inherited, &changes).map_err(text)?;
    if let Some(leaves) = leaves {
        print_stderr(format_args!("copying the audit log"));
        for missing in raft_store::seed_leaves(&replica, records, leaves).map_err(text)? {
            let first = missing.start;
            let last = missing.end - 1;
            print_stderr(format_args!(
                "the new audit log lacks the records {first} to {last}: they were not archived, cannot \
                 be verified, or do not fit on the disk"
            ));
        }
    }
    dir.write(&local).map_err(text)?;
    tracing::warn!(
        cause = ?plan.cause, from, index = plan.index, cluster = %plan.cluster, %node,
        reason = plan.reason, "created a new cluster to replace the old one"
    );
    Ok(SuccessorReport {
        node_id: node.0,
        node_name: plan.member.name.clone(),
        cluster_id: plan.cluster.to_string(),
        lineage_id: lineage.to_string(),
        from_cluster_id: from,
        from_index: plan.index,
        state_digest: seeded.digest,
        census: key_counts,
        coverage,
        suspended_credentials: matches!(plan.credentials, CredentialHandling::Suspended { .. })
            .then(|| model::count_suspensions(&changes)),
        ca: authority_pem.filter(|_| token.is_some()),
        token,
        warnings,
        has_approval_rules,
    })
}

impl SuccessorReport {
    /// Prints the result as JSON to stdout.
    pub(crate) fn print_json(&self) -> Result<(), String> {
        print_secret(&(serde_json::to_string_pretty(self).map_err(text)? + "\n"))
    }

    /// Prints the variables with which commands reach the node at `address`.
    pub(crate) fn print_exports(&self, address: &str) -> Result<(), String> {
        print_secret(&export_lines(&[
            ("STRONGROOM_ADDR", Some(&format!("https://{address}"))),
            ("STRONGROOM_TOKEN", self.token.as_deref()),
            ("STRONGROOM_CACERT", self.ca.as_deref()),
        ]))
    }

    /// Prints the warnings and the next steps to stderr.
    pub(crate) fn print_notes(&self, startup: Startup) {
        for warning in &self.warnings {
            print_stderr(format_args!("warning: {warning}"));
        }
        let next = match startup {
            Startup::Manual => "start `strongroom server`, then join the other nodes",
            Startup::ServerRuns => "its server now starts, so join the other nodes",
            Startup::Automatic => "the other nodes in [bootstrap] now join it",
        };
        print_stderr(format_args!("created the cluster {} with one node: {next}", self.cluster_id));
        print_stderr(format_args!(
            "the leader will rotate the symmetric encryption keys. Asymmetric, MAC, imported and \
             deterministic keys stay as they are: `strongroom status` lists them for their owners"
        ));
        if self.token.is_some() {
            print_stderr(format_args!("the new bootstrap token has every role and never expires"));
            if startup != Startup::Automatic {
                print_stderr(format_args!(
                    "nodes with [bootstrap] join only after you run `strongroom init --renew-grant \
                     --config FILE --operator-key FILE` on this node"
                ));
            }
            match self.suspended_credentials {
                Some(count) => print_stderr(format_args!(
                    "suspended credentials: {count}. Review them with `strongroom credential \
                     suspended`. Sessions, secrets with limited uses and access keys are dropped"
                )),
                None => print_stderr(format_args!(
                    "tokens, sessions, machines' secrets, client certificates, grants, issuers and \
                     ACME accounts are dropped; policies, machines and the bindings of external \
                     identities are kept"
                )),
            }
            print_stderr(format_args!(
                "the bootstrap token has every role: create other tokens, then revoke it"
            ));
            if self.has_approval_rules {
                print_stderr(format_args!(
                    "approval rules are kept, but the approvers' tokens do not work: once the server runs, create \
                     each administrator with `strongroom recover-access --administrator NAME`"
                ));
            }
        }
    }
}
