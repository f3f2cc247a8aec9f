//! An ACME client that orders and revokes certificates beside the main workload, and fetches the
//! CA's revocation list (CRL).
//!
//! It runs one operation at a time, so it knows what each CRL must contain.

use std::time::Duration;

use client::{Client, Request};
use rcgen::PublicKeyData;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use wire::{CertificateUsage, CreateAcmeBinding, CreateCa, PutProfile, Span};

use super::WorkloadTarget;
use super::retry::ATTEMPT_TIMEOUT;
use crate::acme::{Account, AcmeError};
use crate::checks::acme::{Certificates, Revocation};
use crate::random::Random;

const CA: &str = "chaos";
const PROFILE: &str = "web";
const NAME: &str = "www.example";
/// The certificates' lifetime. It must outlast the run, because the CRL omits expired certificates.
const LIFETIME: Span = Span(30 * 86_400_000);
/// After this many orders the client registers a new account, because the server allows an account
/// only 1,000 orders an hour.
const ORDERS_PER_ACCOUNT: u32 = 200;
/// The pause between two operations.
const INTERVAL: Duration = Duration::from_millis(250);
/// How long the client tries its final operations.
const FINAL_TIMEOUT: Duration = Duration::from_secs(30);

/// The running ACME client.
#[derive(Debug)]
pub struct AcmeLoad {
    stop: CancellationToken,
    client: JoinHandle<AcmeClient>,
}

#[derive(Debug)]
struct AcmeClient {
    admin: Client,
    random: Random,
    has_profile: bool,
    account: Option<Account>,
    orders_left: u32,
    certificates: Certificates,
}

impl AcmeLoad {
    pub fn start(cluster: &impl WorkloadTarget, seed: u64) -> Self {
        let mut client = AcmeClient {
            admin: cluster.client_with(ATTEMPT_TIMEOUT),
            random: Random::new(seed),
            has_profile: false,
            account: None,
            orders_left: 0,
            certificates: Certificates::default(),
        };
        let stop = CancellationToken::new();
        let stopped = stop.clone();
        let client = tokio::spawn(async move {
            while stopped.run_until_cancelled(sleep(INTERVAL)).await.is_some() {
                // Requests may fail during faults, and while a node runs a release without CAs.
                let _ = client.step().await;
            }
            client
        });
        Self { stop, client }
    }

    /// Stops the client, which then orders and revokes a last certificate, and fetches the CRL from
    /// every node.
    pub async fn finish(self) -> Certificates {
        self.stop.cancel();
        let mut client = self.client.await.expect("the client does not panic");
        let deadline = Instant::now() + FINAL_TIMEOUT;
        while let Err(error) = client.final_operations().await {
            if Instant::now() >= deadline {
                client.certificates.final_error = Some(error.to_string());
                break;
            }
            sleep(INTERVAL).await;
        }
        client.certificates
    }
}

impl AcmeClient {
    async fn step(&mut self) -> Result<(), AcmeError> {
        let node = self.any_node();
        let roll = self.random.within(0..100);
        if roll < 35 || self.certificates.issued.is_empty() {
            self.order(&node).await
        } else if roll < 70 {
            self.revoke_newest(&node).await?;
            // A CRL is most likely to be outdated just after a revocation.
            let other = self.any_node();
            self.fetch_list(&other).await
        } else {
            self.fetch_list(&node).await
        }
    }

    async fn final_operations(&mut self) -> Result<(), AcmeError> {
        let node = self.any_node();
        self.order(&node).await?;
        self.revoke_newest(&node).await?;
        for node in 0..self.admin.addresses().len() {
            self.fetch_list(&self.admin.pinned(node)).await?;
        }
        Ok(())
    }

    fn any_node(&mut self) -> Client {
        self.admin.pinned(self.random.index(self.admin.addresses().len()))
    }

    async fn create_profile(&mut self, node: &Client) -> Result<(), AcmeError> {
        // An earlier attempt may have created the CA. If there is none, the next request fails.
        let ca = CreateCa { name: CA.into(), subject: "CN=Chaos".into(), ..CreateCa::default() };
        let _ = node.create_ca(&ca).await;
        let profile = PutProfile {
            dns_names: vec![NAME.into()],
            usages: vec![CertificateUsage::Server],
            max_ttl: LIFETIME,
            ..PutProfile::default()
        };
        node.put_profile(CA, PROFILE, &profile).await?;
        self.has_profile = true;
        Ok(())
    }

    async fn order(&mut self, node: &Client) -> Result<(), AcmeError> {
        if !self.has_profile {
            self.create_profile(node).await?;
        }
        if self.orders_left == 0 {
            let name = format!("client-{:x}", self.random.next_u64());
            let binding = CreateAcmeBinding { name, dns_names: vec![NAME.into()] };
            let binding = node.create_acme_binding(CA, PROFILE, &binding).await?;
            self.account = Some(Account::register(node, binding).await?);
            self.orders_left = ORDERS_PER_ACCOUNT;
        }
        self.orders_left -= 1;
        let account = self.account.as_ref().expect("an account was registered");
        let key = rcgen::KeyPair::generate().expect("a key");
        let mut params = rcgen::CertificateParams::new([NAME.into()]).expect("a valid name");
        params.distinguished_name = rcgen::DistinguishedName::new();
        let csr = params.serialize_request(&key).expect("a valid request");
        let chain = account.order(node, NAME, csr.der()).await?;
        self.certificates.observe_chain(&chain, &key.subject_public_key_info());
        Ok(())
    }

    async fn revoke_newest(&mut self, node: &Client) -> Result<(), AcmeError> {
        if let Some(account) = &self.account
            && let Some(certificate) = self.certificates.issued.last_mut()
            && certificate.revocation != Revocation::Acknowledged
        {
            certificate.revocation = Revocation::Unknown;
            account.revoke(node, &certificate.der).await?;
            certificate.revocation = Revocation::Acknowledged;
        }
        Ok(())
    }

    async fn fetch_list(&mut self, node: &Client) -> Result<(), AcmeError> {
        let response = node.without_token().send(Request::get(format!("/v1/cas/{CA}/crl"))).await?;
        if !response.status.is_success() {
            return Err(AcmeError::from_response(&response));
        }
        self.certificates.observe_list(&response.body);
        Ok(())
    }
}
