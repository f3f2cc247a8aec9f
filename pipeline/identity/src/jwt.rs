//! Parses and verifies compact JWTs (RFC 7515), following the best practices of RFC 8725.

use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use model_types::Time;
use model_types::issuer::{GroupPatterns, JwtAlgorithm, JwtKey, JwtOptions, JwtRules};
use model_types::limits::JWT_MAX;
use serde_json::Value;

use crate::error::CredentialError;
use crate::subject::Identity;
use crate::{claims, json, malleability, signature};

/// Rejected JWT header parameters: they embed a key, point to one, or change what the signature
/// covers.
const FORBIDDEN_HEADERS: [&str; 5] = ["jku", "x5u", "jwk", "crit", "b64"];
/// Rejected JWT types. They have the same issuer, audience and subject as an ID token, but do not
/// prove a login.
const EVENT_TOKEN_TYPES: [&str; 2] = ["logout+jwt", "secevent+jwt"];

/// Whether a bearer credential looks like a JWT rather than a Strongroom token.
pub fn is_jwt(text: &[u8]) -> bool {
    text.starts_with(b"eyJ") && text.splitn(4, |byte| *byte == b'.').count() == 3
}

/// A parsed JWT whose signature has not been verified yet.
pub struct Jwt<'a> {
    /// The header and the claims, as they were signed.
    signed: &'a [u8],
    signature: Vec<u8>,
    algorithm: JwtAlgorithm,
    kid: Option<String>,
    issuer: String,
    claims: Value,
}

impl<'a> Jwt<'a> {
    /// Parses a compact JWT and checks its header, without verifying the signature.
    pub fn parse(text: &'a [u8]) -> Result<Self, CredentialError> {
        if text.len() > JWT_MAX {
            return Err(CredentialError::JwtTooLarge(text.len()));
        }
        let parts: Vec<_> = text.splitn(4, |byte| *byte == b'.').collect();
        let [header, claims, signature] = parts[..] else { return Err(CredentialError::Malformed) };
        let signed = &text[..text.len() - signature.len() - 1];
        let object = |part| json::object(&decode(part)?).ok_or(CredentialError::Malformed);

        let header = object(header)?;
        let algorithm = header["alg"].as_str().and_then(|name| name.parse().ok());
        let algorithm = algorithm.ok_or(CredentialError::Algorithm)?;
        let forbidden = FORBIDDEN_HEADERS.into_iter().find(|member| header.get(member).is_some());
        let nested = is_media_type(&header["cty"], "jwt").then_some("cty");
        let event_type =
            EVENT_TOKEN_TYPES.iter().any(|it| is_media_type(&header["typ"], it)).then_some("typ");
        if let Some(member) = forbidden.or(nested).or(event_type) {
            return Err(CredentialError::Header(member));
        }
        let text_of =
            |value: &Value| value.as_str().map(str::to_owned).ok_or(CredentialError::Malformed);
        let kid = header.get("kid").map(text_of).transpose()?;
        let claims = object(claims)?;
        let issuer = text_of(&claims["iss"]).or(Err(CredentialError::Claim("iss")))?;
        Ok(Self { signed, signature: decode(signature)?, algorithm, kid, issuer, claims })
    }

    /// Returns the unverified `iss` claim. Use it only to look up the issuer's configuration.
    pub fn issuer(&self) -> &str {
        &self.issuer
    }

    /// Returns the unverified `iat` claim. Use it only for tokens verified in another way, such as
    /// by Kubernetes.
    pub fn issued_at(&self) -> Option<Time> {
        claims::time(&self.claims, "iat").ok()
    }

    /// Returns an unverified claim, for explaining a rejection. Returns `null` if it is absent.
    pub fn unverified_claim(&self, name: &str) -> &Value {
        claims::claim(&self.claims, name)
    }

    pub fn kid(&self) -> Option<&str> {
        self.kid.as_deref()
    }

    /// Verifies the JWT and returns its identity and the index of the signing key. After
    /// [`CredentialError::UnknownKey`], refreshing the issuer's keys may help.
    pub fn verify(
        &self,
        rules: &JwtRules,
        options: &JwtOptions,
        keys: &[JwtKey],
        patterns: &GroupPatterns,
        now: Time,
    ) -> Result<(Identity, usize), CredentialError> {
        if self.issuer != rules.url {
            return Err(CredentialError::Issuer);
        }
        let signer = self.signer(rules, keys)?;
        Ok((claims::identity(&self.claims, rules, options, patterns, now)?, signer))
    }

    /// Returns this JWT with its ECDSA signature (r, s) replaced by (r, n - s), which is equally
    /// valid and which anyone can compute.
    pub fn malleated(&self) -> Option<Vec<u8>> {
        let other = malleability::malleated_jws_signature(self.algorithm, &self.signature)?;
        Some([self.signed, b".", URL_SAFE_NO_PAD.encode(other).as_bytes()].concat())
    }

    fn signer(&self, rules: &JwtRules, keys: &[JwtKey]) -> Result<usize, CredentialError> {
        let matches_kid = |key: &JwtKey| self.kid.is_none() || key.kid == self.kid;
        let is_candidate = |key: &JwtKey| matches_kid(key) && key.algorithm == self.algorithm;
        if !keys.iter().any(matches_kid) {
            return Err(CredentialError::UnknownKey);
        }
        if !(rules.algorithms.contains(&self.algorithm) && keys.iter().any(is_candidate)) {
            return Err(CredentialError::Algorithm);
        }
        keys.iter()
            .position(|key| {
                is_candidate(key) && signature::verifies(key, self.signed, &self.signature)
            })
            .ok_or(CredentialError::Signature)
    }
}

/// Omits the claims and signature, so that debug output cannot leak the credential.
impl fmt::Debug for Jwt<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Jwt").field("algorithm", &self.algorithm).finish_non_exhaustive()
    }
}

/// Decodes base64url strictly. Padding and non-zero trailing bits are rejected, so each value has
/// only one encoding.
fn decode(part: &[u8]) -> Result<Vec<u8>, CredentialError> {
    URL_SAFE_NO_PAD.decode(part).map_err(|_| CredentialError::Malformed)
}

/// Compares a media type, ignoring case and an optional `application/` prefix (RFC 7515, section
/// 4.1.9).
fn is_media_type(value: &Value, subtype: &str) -> bool {
    let text = value.as_str().unwrap_or_default().to_ascii_lowercase();
    text.strip_prefix("application/").unwrap_or(&text) == subtype
}
