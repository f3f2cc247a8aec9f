//! The configuration with which a listed set of nodes forms a cluster automatically: a shared
//! secret, and an admission grant (the operators' signed advance approval for nodes to join).
//!
//! A node is admitted if it knows the secret and is reachable at the configured address of a member
//! that is not responding. Removing a member manually revokes the grant and ends automatic
//! admission.

use std::collections::{BTreeMap, BTreeSet};

use crypto::shared_secret::{SharedSecret, UNTIL_REVOKED_MS};
use model::{Change, CreateJoinToken, GrantJoins};
use model_types::{Lineage, MemberRole, Span, Time};
use pipeline::{EntropyError, Environment};
use thiserror::Error;
use tokio::sync::watch;
use trust::{
    AdmissionGrant, GrantStatement, MemberStatement, Operators, Signature, StatementError,
    TrustRoot, Voucher, auto_join_token_id,
};
use zeroize::Zeroizing;

/// Peer addresses of the expected members, by name.
pub type ExpectedMembers = BTreeMap<String, String>;

/// A node's auto-bootstrap configuration.
#[derive(Debug)]
pub struct AutoBootstrap {
    secret: SharedSecret,
    /// The expected members. The list is reloaded while the node runs.
    expected: watch::Receiver<ExpectedMembers>,
    authorized: Option<OperatorAuthorization>,
    environment: Environment,
}

/// What operators signed before deployment: an approval for nodes to join automatically, and the
/// host names allowed in the nodes' TLS certificates.
#[derive(Clone, Debug)]
pub struct OperatorAuthorization {
    pub operators: Operators,
    pub grant: AdmissionGrant,
    /// Host names allowed in every member's certificate. If empty, the configured names are used.
    pub names: BTreeSet<String>,
    pub names_signatures: Vec<Signature>,
}

/// The parameters of a new cluster: its lineage (an ID that survives restores), its operators'
/// keys, and their signed approval for nodes to join automatically.
pub(crate) struct BootstrapParameters {
    pub(crate) pinned: TrustRoot,
    grant: AdmissionGrant,
    statement: GrantStatement,
}

/// Why the auto-bootstrap configuration cannot be used to create a cluster.
#[derive(Debug, Error)]
pub enum BootstrapConfigError {
    #[error("the grant's statement: {0}")]
    Statement(trust::RecordDecodeError),
    #[error(transparent)]
    Operators(#[from] trust::OperatorSetError),
    #[error("the grant: {0}")]
    Grant(StatementError),
    #[error("the names in the grant: {0}")]
    Names(StatementError),
    #[error("the grant was made with another shared secret")]
    OtherSecret,
    #[error("the grant has expired: have the operators sign another")]
    Expired,
    #[error(transparent)]
    Random(#[from] EntropyError),
}

impl AutoBootstrap {
    pub fn new(
        secret: SharedSecret,
        expected: watch::Receiver<ExpectedMembers>,
        authorized: Option<OperatorAuthorization>,
        environment: Environment,
    ) -> Self {
        Self { secret, expected, authorized, environment }
    }

    pub(crate) fn environment(&self) -> &Environment {
        &self.environment
    }

    pub(crate) fn expected(&self) -> ExpectedMembers {
        self.expected.borrow().clone()
    }

    /// Returns a digest of the expected members and the operators. Nodes bootstrap together only if
    /// their digests match.
    pub(crate) fn config_digest(&self) -> [u8; 32] {
        let expected = self.expected.borrow();
        let names: Vec<&[u8]> = expected.keys().map(String::as_bytes).collect();
        let operators =
            self.authorized.as_ref().map(|OperatorAuthorization { operators, grant, .. }| {
                [trust::encode(operators), grant.statement.clone()].concat()
            });
        let names = crypto::digest::sha256_parts(&names);
        crypto::digest::sha256_parts(&[&names, &operators.unwrap_or_default()])
    }

    /// Returns whether `other` has the same secret, expected members and operators.
    pub fn has_same_config(&self, other: &Self) -> bool {
        let same = |parts: &[&[u8]]| crypto::digest::equal(&self.tag(parts), &other.tag(parts));
        same(&[b"same"]) && self.config_digest() == other.config_digest()
    }

    pub(crate) fn tag(&self, parts: &[&[u8]]) -> [u8; 32] {
        self.secret.tag(parts)
    }

    /// Returns the join token in the form sent to the cluster. `operators` is the digest of the
    /// operator keys when the token was created.
    pub(crate) fn presented_token(
        &self,
        lineage: Lineage,
        operators: &[u8; 32],
    ) -> Zeroizing<String> {
        let id = auto_join_token_id(lineage);
        let secret = self.secret.join_secret(&lineage.0);
        let operators = hex::encode(operators);
        Zeroizing::new(format!("sj.{id}.{}.{lineage}.{operators}", secret.as_str()))
    }

    /// Returns the join token followed by the private key with which a joining node signs its own
    /// admission. Operators authorized that key in advance.
    pub(crate) fn full_token(&self, lineage: Lineage, operators: &[u8; 32]) -> Zeroizing<String> {
        let presented = self.presented_token(lineage, operators);
        let seed = self.secret.grant_key_seed(&lineage.0);
        Zeroizing::new(format!("{}.{}", presented.as_str(), hex::encode(seed.as_slice())))
    }

    /// Verifies and returns the certificate names that operators signed, if any.
    pub(crate) fn signed_names(
        &self,
        pinned: &TrustRoot,
    ) -> Result<Option<BTreeSet<String>>, StatementError> {
        let Some(files) = self.authorized.as_ref().filter(|it| !it.names.is_empty()) else {
            return Ok(None);
        };
        pinned.verify_names(&files.names, &files.names_signatures)?;
        Ok(Some(files.names.clone()))
    }

    /// Returns the verified parameters for creating a cluster. If the configuration has no
    /// operator-signed approval for nodes to join, this signs one with an operator key derived from
    /// the nodes' shared secret.
    pub(crate) fn bootstrap_parameters(&self) -> Result<BootstrapParameters, BootstrapConfigError> {
        let (pinned, grant) =
            if let Some(OperatorAuthorization { operators, grant, .. }) = &self.authorized {
                let statement: GrantStatement =
                    trust::decode(&grant.statement).map_err(BootstrapConfigError::Statement)?;
                operators.check()?;
                (TrustRoot::initial(statement.lineage, operators.clone()), grant.clone())
            } else {
                self.self_signed_grant(Lineage(self.environment.random_id()?))
            };
        let statement = pinned.verify_grant(&grant).map_err(BootstrapConfigError::Grant)?;
        self.signed_names(&pinned).map_err(BootstrapConfigError::Names)?;
        let lineage = statement.lineage;
        if statement.key != self.secret.grant_key(&lineage.0).public().0
            || statement.token != auto_join_token_id(lineage)
        {
            return Err(BootstrapConfigError::OtherSecret);
        }
        if statement.expires_at <= self.environment.now() {
            return Err(BootstrapConfigError::Expired);
        }
        Ok(BootstrapParameters { pinned, grant, statement })
    }

    fn self_signed_grant(&self, lineage: Lineage) -> (TrustRoot, AdmissionGrant) {
        let operator = self.secret.operator(&lineage.0);
        let operators = Operators { keys: vec![operator.public().0], threshold: 1 };
        let statement = self.statement(lineage).to_bytes();
        let bytes = operator.sign(crypto::sign::GRANT, &statement).to_vec();
        let signatures = vec![Signature { by: operator.public().0, bytes }];
        (TrustRoot::initial(lineage, operators), AdmissionGrant { statement, signatures })
    }

    /// Builds the admission grant for operators to sign: a document that lets any configured node
    /// join until the grant is revoked.
    pub(crate) fn statement(&self, lineage: Lineage) -> GrantStatement {
        GrantStatement {
            lineage,
            token: auto_join_token_id(lineage),
            key: self.secret.grant_key(&lineage.0).public().0,
            name: None,
            name_pattern: None,
            zone: None,
            role: MemberRole::Voter,
            uses: u32::MAX,
            expires_at: Time(UNTIL_REVOKED_MS),
        }
    }

    /// Returns whether the only operator key is the one derived from the shared secret.
    pub(crate) fn is_derived_operator(&self, lineage: Lineage, operators: &Operators) -> bool {
        operators.keys == [self.secret.operator(&lineage.0).public().0]
    }

    pub(crate) fn operator(&self, lineage: Lineage) -> crypto::sign::OperatorKey {
        self.secret.operator(&lineage.0)
    }

    /// Returns the Raft commands that enable automatic joins: they create the join token and attach
    /// the operators' signed approval to it.
    pub(crate) fn grant_changes(
        &self,
        pinned: &TrustRoot,
        grant: &AdmissionGrant,
        statement: &GrantStatement,
    ) -> (CreateJoinToken, GrantJoins) {
        let presented = self.presented_token(pinned.lineage, &pinned.operators.digest());
        let token = CreateJoinToken {
            id: statement.token,
            digest: crypto::sha256(presented.as_bytes()),
            name: statement.name.clone(),
            name_pattern: statement.name_pattern.clone(),
            zone: statement.zone.clone(),
            role: statement.role,
            uses: statement.uses,
            ttl: Span(statement.expires_at.0.saturating_sub(self.environment.now().0)),
        };
        let grant = GrantJoins { token: statement.token, grant: grant.clone() };
        (token, grant)
    }
}

impl BootstrapParameters {
    /// Signs the admission of the cluster's first member, using the key that operators authorized
    /// to admit nodes on their behalf.
    pub(crate) fn sign_first_member(
        &self,
        auto_bootstrap: &AutoBootstrap,
        member: &MemberStatement,
    ) -> Vec<Signature> {
        let key = auto_bootstrap.secret.grant_key(&self.pinned.lineage.0);
        let signature = key.sign(crypto::sign::GRANTED_MEMBER, &member.to_bytes()).to_vec();
        let voucher = Voucher { grant: self.grant.clone(), signature };
        vec![Signature { by: self.statement.key, bytes: trust::encode(&voucher) }]
    }

    pub(crate) fn grant_changes(&self, auto_bootstrap: &AutoBootstrap) -> [Change; 2] {
        let (token, grant) =
            auto_bootstrap.grant_changes(&self.pinned, &self.grant, &self.statement);
        [token.into(), grant.into()]
    }
}
