//! Finds a private key in a token, and checks that it can be linked.

use crypto::key::PublicKey;
use hsm::signing::{Call, CallError, Claims, FoundKey, ObjectName, Reply};
use model::{DeviceClaims, KeyLink, Records, view};
use model_types::limits::TOKEN_OBJECT_MAX;
use model_types::{Encoding, Family, KeyName, Name, Scheme, Time};
use pipeline::{Error, OperatorConsent, RequestContext};
use serde::{Deserialize, Serialize};
use trust::{MemberStatement, SafeguardOverride, SettingsStatement};

use crate::members::TokenCall;
use crate::signing_key::token_error;
use crate::{LinkedKey, SigningTokens};

/// A private key that a caller wants to link.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct LinkSource {
    pub token: Name,
    pub object: TokenObject,
    /// If set, the key must have this public key.
    pub public_key_hash: Option<[u8; 32]>,
    /// Needed for a private key that the cluster has or once had.
    pub consent: Option<OperatorConsent>,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
pub enum TokenObject {
    Label(String),
    Id(Vec<u8>),
}

/// A private key that has made a correct test signature.
#[derive(Debug)]
pub struct FoundLink {
    pub key: LinkedKey,
    /// When the operators' consent expires, if the request has a valid one.
    pub consent_expires_at: Option<Time>,
}

impl SigningTokens {
    /// Finds the private key for a new version of the key `name`. The request must be authorized.
    pub async fn find_link(
        &self,
        request: &mut RequestContext,
        name: &KeyName,
        source: &LinkSource,
    ) -> Result<FoundLink, Error> {
        let found = self.find_object(request, source).await?;
        let public = PublicKey::algorithm_of(&found.spki)
            .filter(|algorithm| matches!(algorithm.family(), Family::Rsa | Family::Ecdsa))
            .and_then(|algorithm| PublicKey::from_spki(algorithm, &found.spki))
            .ok_or_else(|| {
                let message = "a linked key must be RSA with 2048, 3072 or 4096 bits, or ECDSA on \
                               P-256, P-384, P-521 or secp256k1";
                Error::UnsupportedForKey(message.into())
            })?;
        // The token's user can change a label, but not a public key.
        if self.0.local.read(|view| is_node_key(view, &found.spki))? {
            return Err(Error::ForbiddenBySetting(CallError::node_key().to_string()));
        }
        let link = new_link(source.token.clone(), found, &public);
        if source.public_key_hash.is_some_and(|expected| expected != link.public_key_hash) {
            let actual = hex::encode(link.public_key_hash);
            let message = format!("`public_key_hash` differs from that of the object, {actual}");
            return Err(Error::invalid_field("public_key_hash", message));
        }
        // An approval must not carry over to another key that has since got this label or id.
        if let Some(digest) = &mut request.progress.approval.request_digest {
            *digest = crypto::sha256(&[*digest, link.public_key_hash].concat());
        }
        let consent_expires_at = match &source.consent {
            Some(consent) => Some(self.check_consent(request, name, &link, consent)?),
            None => None,
        };
        let namespace = request.namespace.clone();
        let key =
            LinkedKey { tokens: self.clone(), namespace, link, public, deadline: request.deadline };
        self.test_signature(&key).await?;
        Ok(FoundLink { key, consent_expires_at })
    }

    async fn find_object(
        &self,
        request: &RequestContext,
        LinkSource { token, object, .. }: &LinkSource,
    ) -> Result<FoundKey, Error> {
        let (field, length, object) = match object.clone() {
            TokenObject::Id(id) => ("object_id", id.len(), ObjectName { id, label: None }),
            TokenObject::Label(label) => {
                ("object", label.len(), ObjectName { id: Vec::new(), label: Some(label) })
            }
        };
        if !(1..=TOKEN_OBJECT_MAX).contains(&length) {
            let message = format!("`{field}` must have 1 to {TOKEN_OBJECT_MAX} bytes");
            return Err(Error::invalid_field(field, message));
        }
        let namespace = request.namespace.clone();
        let call = TokenCall { token: token.clone(), namespace, call: Call::Find(object) };
        match self.call(call, &Ok, request.deadline).await {
            Ok((Reply::Found(found), _)) => Ok(*found),
            Ok(_) => Err(Error::Internal("a token's reply is not a key".into())),
            Err(Some(CallError::Missing(reason))) => {
                Err(Error::invalid_field(field, format!("the signing token {token}: {reason}")))
            }
            Err(Some(error)) => Err(token_error(token, &error)),
            Err(None) => {
                let message =
                    format!("no node has `[signing_tokens.{token}]` in its configuration");
                Err(Error::invalid_field("token", message))
            }
        }
    }

    /// Returns when the consent expires.
    fn check_consent(
        &self,
        request: &mut RequestContext,
        name: &KeyName,
        link: &KeyLink,
        consent: &OperatorConsent,
    ) -> Result<Time, Error> {
        let local = &self.0.local;
        let cluster = local.read(|view| view::cluster(view))?;
        let cluster = cluster.ok_or(Error::NotLeader { leader: None })?.id;
        let allowed = [SafeguardOverride::LinkAgain {
            namespace: request.namespace.to_string(),
            key: name.to_string(),
            public_key_hash: link.public_key_hash,
        }];
        let operators = self.0.members.operators();
        request.progress.signers =
            OperatorConsent::check(Some(consent), &allowed, &operators, cluster, local.now())?;
        let statement = trust::decode::<SettingsStatement>(&consent.statement);
        Ok(statement.map_err(|error| Error::Internal(error.to_string()))?.expires_at)
    }

    /// Shows that the private key can sign and has this public key. The signature is discarded.
    async fn test_signature(&self, key: &LinkedKey) -> Result<(), Error> {
        let nonce = self.0.local.environment().random_id()?;
        let message = [b"strongroom link test ".as_slice(), &nonce].concat();
        let algorithm = key.public.algorithm();
        // A token may limit an RSA key to one of the two paddings.
        let schemes: &[Scheme] = if algorithm.family() == Family::Rsa {
            &[Scheme::RsaPkcs1Sha256, Scheme::RsaPssSha256]
        } else {
            &algorithm.signing_schemes()[..1]
        };
        let mut result = Ok(());
        for scheme in schemes {
            let pending = key.public.prepare_message_signature(*scheme, &message, Encoding::Raw);
            let pending = pending.map_err(|error| Error::Internal(error.to_string()))?;
            result = key.sign(&pending).await.map(drop);
            if !matches!(result, Err(Error::UnsupportedForKey(_))) {
                break;
            }
        }
        result
    }
}

fn is_node_key(records: &dyn Records, spki: &[u8]) -> Result<bool, Error> {
    Ok(view::members(records)?.iter().any(|member| {
        trust::decode::<MemberStatement>(&member.statement)
            .is_ok_and(|keys| keys.identity == spki || keys.enrolment == spki)
    }))
}

fn new_link(token: Name, found: FoundKey, public: &PublicKey) -> KeyLink {
    let Claims { local, sensitive, always_sensitive, extractable, never_extractable } =
        found.claims;
    KeyLink {
        token,
        object_id: found.id,
        object_label: found.label,
        public_key_hash: crypto::sha256(public.raw()),
        device_serial: found.device_serial,
        device_model: found.device_model,
        claims: DeviceClaims { local, sensitive, always_sensitive, extractable, never_extractable },
    }
}
