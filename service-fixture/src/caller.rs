//! A credential and the options of its requests.

use std::net::{IpAddr, Ipv4Addr};

use cluster::FIRST_NODE;
use decision::{
    About, Credential, Error, IdempotencyKey, Invocation, Origin, Place, Precondition, Trace,
};
use edge::{Ask, Search, Services};
use terms::{Action, Namespace, Revision};
use tokio::time::Instant;
use wire::AuditEntry;

use crate::node::{POLL_INTERVAL, TestNode, deadline};

/// Sends requests to a [`TestNode`]. Methods that set an option return a changed copy.
#[derive(Clone, Debug)]
pub struct Caller<'n> {
    /// As bindings name it, such as `token:<id>`.
    pub principal: String,
    node: &'n TestNode,
    credential: Credential,
    namespace: Namespace,
    source: IpAddr,
    dry_run: bool,
    precondition: Precondition,
    idempotency: Option<IdempotencyKey>,
}

impl TestNode {
    /// The holder of the bootstrap token, who has every role, in the namespace `default`.
    pub fn root(&self) -> Caller<'_> {
        let anonymous = Caller {
            principal: String::new(),
            node: self,
            credential: Credential::None,
            namespace: Namespace::default(),
            source: Ipv4Addr::new(192, 0, 2, 1).into(),
            dry_run: false,
            precondition: Precondition::default(),
            idempotency: None,
        };
        anonymous.with_token(&self.parts.bootstrap_token)
    }
}

impl Caller<'_> {
    /// Serves a request, and repeats it where the gateway would.
    pub fn send<A: Ask<Services>>(&self, request: &A) -> Result<A::Answer, Error> {
        self.send_audited(request).0
    }

    /// Like [`Self::send`], but also returns the index of the request's audit leaf.
    pub fn send_audited<A: Ask<Services>>(
        &self,
        request: &A,
    ) -> (Result<A::Answer, Error>, Option<u64>) {
        let invocation = self.invocation(A::ACTION, request.about());
        loop {
            match self.node.block_on(request.serve(&self.node.parts.services, &invocation)) {
                // A read barrier times out on an overloaded machine, and a write can lose too many races.
                Err(Error::NotLeader { .. }) if Instant::now() < invocation.deadline => {
                    std::thread::sleep(POLL_INTERVAL);
                }
                result => return (result, invocation.trace.leaf()),
            }
        }
    }

    /// The request context, for a test that calls a service directly.
    pub fn invocation(&self, action: Action, about: About) -> Invocation {
        let operation = self.node.lane().seams().operation().unwrap();
        Invocation {
            action,
            about,
            attempt: 1,
            trace: Trace::default(),
            credential: self.credential.clone(),
            request_id: format!("request-{operation}"),
            operation,
            namespace: self.namespace.clone(),
            deadline: deadline(),
            dry_run: self.dry_run,
            precondition: self.precondition.clone(),
            idempotency: self.idempotency.clone(),
            stale: false,
            origin: Origin { edge: FIRST_NODE, source: Some(self.source), ..Origin::default() },
        }
    }

    /// All entries of the audit log that this caller may read, oldest first.
    pub fn audit_entries(&self) -> Vec<AuditEntry> {
        let invocation = self.invocation(Action::SearchAudit, Place::Widest.into());
        let reader = self.node.parts.ledger.reader(invocation).unwrap();
        let (mut entries, mut leaves) = (Vec::new(), 0..reader.size().unwrap());
        while !leaves.is_empty() {
            let page = self.node.block_on(reader.search(Search::all(leaves, 1_000))).unwrap();
            entries.extend(page.entries);
            leaves = page.rest;
        }
        entries
    }

    /// The part of [`Self::principal`] after the colon.
    pub fn id(&self) -> &str {
        self.principal.split_once(':').expect("a principal has a kind").1
    }

    #[must_use]
    pub fn with_token(&self, token: &str) -> Self {
        let id = token.split('.').nth(1).expect("a token contains its id");
        self.with_bearer(token, &format!("token:{id}"))
    }

    /// For a JWT or a session token, whose text does not name the principal.
    #[must_use]
    pub fn with_bearer(&self, bearer: &str, principal: &str) -> Self {
        let credential = Credential::bearer(bearer.as_bytes());
        Self { credential, principal: principal.into(), ..self.clone() }
    }

    #[must_use]
    pub fn in_namespace(&self, namespace: &str) -> Self {
        Self { namespace: Namespace::new(namespace).unwrap(), ..self.clone() }
    }

    /// The IP address that the node sees. No connection is made.
    #[must_use]
    pub fn with_source(&self, address: &str) -> Self {
        Self { source: address.parse().unwrap(), ..self.clone() }
    }

    #[must_use]
    pub fn dry_run(&self) -> Self {
        Self { dry_run: true, ..self.clone() }
    }

    #[must_use]
    pub fn if_match(&self, revision: u64) -> Self {
        Self { precondition: Precondition::only(Revision(revision)), ..self.clone() }
    }

    /// `body` is hashed in place of the HTTP request.
    #[must_use]
    pub fn with_idempotency_key(&self, key: &str, body: &str) -> Self {
        let fingerprint = crypto::sha256(body.as_bytes());
        Self { idempotency: Some(IdempotencyKey { key: key.into(), fingerprint }), ..self.clone() }
    }
}
