//! TLS 1.3 with raw public keys on both sides, and nothing else: no certificates, no resumption.

use std::fmt;
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{ResolvesClientCert, Resumption};
use rustls::crypto::{
    CryptoProvider, WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key,
};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ClientHello, NoServerSessionStorage, ResolvesServerCert};
use rustls::sign::{CertifiedKey, Signer, SigningKey};
use rustls::version::TLS13;
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, DistinguishedName, Error, OtherError,
    PeerIncompatible, ServerConfig, SignatureAlgorithm, SignatureScheme,
};
use rustls_pki_types::{CertificateDer, ServerName, SubjectPublicKeyInfoDer, UnixTime};
use tokio::runtime::{Handle, RuntimeFlavor};

use crate::channel::Channel;
use crate::error::SetupError;
use crate::identity::{Identity, Roster};
use crate::transport::ExpectedKey;

/// The fixed DER prefix of a P-256 `SubjectPublicKeyInfo` (RFC 5480), including the 0x04 tag of an
/// uncompressed point. Only this encoding is accepted, so keys can be compared as bytes.
pub(crate) const P256_PREFIX: [u8; 27] = [
    0x30, 0x59, 0x30, 0x13, 0x06, 0x07, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x02, 0x01, 0x06, 0x08, 0x2a,
    0x86, 0x48, 0xce, 0x3d, 0x03, 0x01, 0x07, 0x03, 0x42, 0x00, 0x04,
];
const P256_SPKI: usize = P256_PREFIX.len() + 64;
const SCHEME: SignatureScheme = SignatureScheme::ECDSA_NISTP256_SHA256;

pub(crate) struct TlsTransport {
    provider: Arc<CryptoProvider>,
    key: Arc<KeyResolver>,
    roster: Arc<dyn Roster>,
    raft: Arc<ServerConfig>,
    snapshot: Arc<ServerConfig>,
    forward: Arc<ServerConfig>,
    join: Arc<ServerConfig>,
}

impl TlsTransport {
    pub(crate) fn new(
        identity: Arc<dyn Identity>,
        roster: &Arc<dyn Roster>,
    ) -> Result<Self, SetupError> {
        if !is_p256(identity.spki()) {
            return Err(SetupError::Identity);
        }
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let certified = certified(Arc::clone(&identity));
        let key = Arc::new(KeyResolver { identity: IdentitySigner(identity), certified });
        let server = |channel| server_config(&provider, &key, channel, roster);
        Ok(Self {
            raft: server(Channel::Raft)?,
            snapshot: server(Channel::Snapshot)?,
            forward: server(Channel::Forward)?,
            join: server(Channel::Join)?,
            roster: Arc::clone(roster),
            provider,
            key,
        })
    }

    pub(crate) fn server(&self, channel: Channel) -> Arc<ServerConfig> {
        Arc::clone(match channel {
            Channel::Raft => &self.raft,
            Channel::Snapshot => &self.snapshot,
            Channel::Forward => &self.forward,
            Channel::Join => &self.join,
        })
    }

    pub(crate) fn client(
        &self,
        channel: Channel,
        expect: ExpectedKey,
    ) -> Result<ClientConfig, Error> {
        let algorithms = self.provider.signature_verification_algorithms;
        let verifier = ServerKeyVerifier { expect, roster: Arc::clone(&self.roster), algorithms };
        let mut config = ClientConfig::builder_with_provider(Arc::clone(&self.provider))
            .with_protocol_versions(&[&TLS13])?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier))
            .with_client_cert_resolver(self.key.clone());
        config.alpn_protocols = vec![channel.protocol().into()];
        config.enable_sni = false;
        config.resumption = Resumption::disabled();
        Ok(config)
    }
}

fn server_config(
    provider: &Arc<CryptoProvider>,
    key: &Arc<KeyResolver>,
    channel: Channel,
    roster: &Arc<dyn Roster>,
) -> Result<Arc<ServerConfig>, Error> {
    let verifier = ClientKeyVerifier {
        channel,
        roster: Arc::clone(roster),
        algorithms: provider.signature_verification_algorithms,
    };
    let mut config = ServerConfig::builder_with_provider(Arc::clone(provider))
        .with_protocol_versions(&[&TLS13])?
        .with_client_cert_verifier(Arc::new(verifier))
        .with_cert_resolver(key.clone());
    config.alpn_protocols = vec![channel.protocol().into()];
    // Disable resumption, which would skip both client authentication and the membership check.
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    config.max_tls13_tickets = 0;
    config.max_early_data_size = 0;
    Ok(Arc::new(config))
}

pub(crate) fn is_p256(spki: &[u8]) -> bool {
    spki.len() == P256_SPKI && spki.starts_with(&P256_PREFIX)
}

/// Selects the key for each handshake: the node's identity key, or its fallback key while the
/// identity key cannot sign.
#[derive(Debug)]
struct KeyResolver {
    identity: IdentitySigner,
    certified: Arc<CertifiedKey>,
}

impl KeyResolver {
    fn current(&self) -> Arc<CertifiedKey> {
        self.identity.0.delegate().map_or_else(|| Arc::clone(&self.certified), certified)
    }
}

impl ResolvesClientCert for KeyResolver {
    fn resolve(&self, _: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        Some(self.current())
    }

    fn only_raw_public_keys(&self) -> bool {
        true
    }

    fn has_certs(&self) -> bool {
        true
    }
}

impl ResolvesServerCert for KeyResolver {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(self.current())
    }

    fn only_raw_public_keys(&self) -> bool {
        true
    }
}

fn certified(identity: Arc<dyn Identity>) -> Arc<CertifiedKey> {
    let spki = CertificateDer::from(identity.spki().to_vec());
    Arc::new(CertifiedKey::new(vec![spki], Arc::new(IdentitySigner(identity))))
}

/// Checks a server's key, on the client.
struct ServerKeyVerifier {
    expect: ExpectedKey,
    roster: Arc<dyn Roster>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl fmt::Debug for ServerKeyVerifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ServerKeyVerifier").field("expect", &self.expect).finish_non_exhaustive()
    }
}

impl ServerCertVerifier for ServerKeyVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        one_p256_key(end_entity, intermediates)?;
        match self.expect {
            ExpectedKey::Member(node) if self.roster.node(end_entity) != Some(node) => {
                Err(not_admitted())
            }
            ExpectedKey::Member(_) | ExpectedKey::AnyKey => Ok(ServerCertVerified::assertion()),
        }
    }

    fn verify_tls12_signature(
        &self,
        _message: &[u8],
        _cert: &CertificateDer<'_>,
        _dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(PeerIncompatible::Tls12NotOffered.into())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify(message, cert, dss, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        vec![SCHEME]
    }

    fn requires_raw_public_keys(&self) -> bool {
        true
    }
}

/// Checks a client's key, on the server.
struct ClientKeyVerifier {
    channel: Channel,
    roster: Arc<dyn Roster>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl fmt::Debug for ClientKeyVerifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClientKeyVerifier").field("channel", &self.channel).finish_non_exhaustive()
    }
}

impl ClientCertVerifier for ClientKeyVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        one_p256_key(end_entity, intermediates)?;
        match self.channel {
            Channel::Join => Ok(ClientCertVerified::assertion()),
            Channel::Raft | Channel::Snapshot | Channel::Forward => {
                match self.roster.node(end_entity) {
                    Some(_) => Ok(ClientCertVerified::assertion()),
                    None => Err(not_admitted()),
                }
            }
        }
    }

    fn verify_tls12_signature(
        &self,
        _message: &[u8],
        _cert: &CertificateDer<'_>,
        _dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(PeerIncompatible::Tls12NotOffered.into())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify(message, cert, dss, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        vec![SCHEME]
    }

    fn requires_raw_public_keys(&self) -> bool {
        true
    }
}

fn one_p256_key(key: &[u8], more: &[CertificateDer<'_>]) -> Result<(), Error> {
    if more.is_empty() && is_p256(key) { Ok(()) } else { Err(CertificateError::BadEncoding.into()) }
}

/// Returns the error for a key that is not a member's. rustls sends it as the `access_denied`
/// alert.
fn not_admitted() -> Error {
    CertificateError::ApplicationVerificationFailure.into()
}

fn verify(
    message: &[u8],
    key: &CertificateDer<'_>,
    dss: &DigitallySignedStruct,
    algorithms: &WebPkiSupportedAlgorithms,
) -> Result<HandshakeSignatureValid, Error> {
    if dss.scheme != SCHEME {
        return Err(CertificateError::BadSignature.into());
    }
    let spki = SubjectPublicKeyInfoDer::from(key.as_ref());
    verify_tls13_signature_with_raw_key(message, &spki, dss, algorithms)
}

/// Lets rustls sign with the identity key.
#[derive(Clone)]
struct IdentitySigner(Arc<dyn Identity>);

impl fmt::Debug for IdentitySigner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("IdentitySigner(..)")
    }
}

impl SigningKey for IdentitySigner {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        offered.contains(&SCHEME).then(|| Box::new(self.clone()) as Box<dyn Signer>)
    }

    fn public_key(&self) -> Option<SubjectPublicKeyInfoDer<'_>> {
        Some(SubjectPublicKeyInfoDer::from(self.0.spki()))
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        SignatureAlgorithm::ECDSA
    }
}

impl Signer for IdentitySigner {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        // Use `block_in_place`, so that a hung HSM delays only this handshake and not Raft's tasks.
        let signed = match Handle::try_current().map(|handle| handle.runtime_flavor()) {
            Ok(RuntimeFlavor::MultiThread) => tokio::task::block_in_place(|| self.0.sign(message)),
            Ok(_) | Err(_) => self.0.sign(message),
        };
        signed.map_err(|error| Error::Other(OtherError(Arc::new(error))))
    }

    fn scheme(&self) -> SignatureScheme {
        SCHEME
    }
}
