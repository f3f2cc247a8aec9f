//! The X.509 and JOSE identifiers of the asymmetric algorithms.

use model_types::Algorithm;

use super::lookup;
use crate::encoding::der;

/// The X.509 and JOSE identifiers of one algorithm.
#[derive(Clone, Copy)]
pub(super) struct AlgorithmNames {
    oid: &'static [u8],
    /// The DER-encoded algorithm parameters, or an empty slice if there are none.
    parameters: &'static [u8],
    /// The JOSE name: `crv` for a curve, or `alg` for a post-quantum algorithm.
    pub(super) jose: &'static str,
}

/// The `rsaEncryption` OID, 1.2.840.113549.1.1.1 (RFC 8017), with NULL parameters.
const RSA: AlgorithmNames = AlgorithmNames {
    oid: b"\x2a\x86\x48\x86\xf7\x0d\x01\x01\x01",
    parameters: b"\x05\x00",
    jose: "RSA",
};
const P256: AlgorithmNames = curve(b"\x06\x08\x2a\x86\x48\xce\x3d\x03\x01\x07", "P-256");
const P384: AlgorithmNames = curve(b"\x06\x05\x2b\x81\x04\x00\x22", "P-384");
const P521: AlgorithmNames = curve(b"\x06\x05\x2b\x81\x04\x00\x23", "P-521");

const NAMES: [(Algorithm, AlgorithmNames); 19] = [
    (Algorithm::Rsa2048, RSA),
    (Algorithm::Rsa3072, RSA),
    (Algorithm::Rsa4096, RSA),
    (Algorithm::EcdsaP256, P256),
    (Algorithm::EcdsaP384, P384),
    (Algorithm::EcdsaP521, P521),
    (Algorithm::EcdsaSecp256k1, curve(b"\x06\x05\x2b\x81\x04\x00\x0a", "secp256k1")),
    (Algorithm::EcdhP256, P256),
    (Algorithm::EcdhP384, P384),
    (Algorithm::EcdhP521, P521),
    // The OIDs of X25519 (1.3.101.110) and Ed25519 (1.3.101.112), from RFC 8410.
    (Algorithm::X25519, plain(b"\x2b\x65\x6e", "X25519")),
    (Algorithm::Ed25519, plain(b"\x2b\x65\x70", "Ed25519")),
    // The ML-DSA OIDs, 2.16.840.1.101.3.4.3.17 to 19.
    (Algorithm::MlDsa44, plain(b"\x60\x86\x48\x01\x65\x03\x04\x03\x11", "ML-DSA-44")),
    (Algorithm::MlDsa65, plain(b"\x60\x86\x48\x01\x65\x03\x04\x03\x12", "ML-DSA-65")),
    (Algorithm::MlDsa87, plain(b"\x60\x86\x48\x01\x65\x03\x04\x03\x13", "ML-DSA-87")),
    // The ML-KEM OIDs, 2.16.840.1.101.3.4.4.1 to 3.
    (Algorithm::MlKem512, plain(b"\x60\x86\x48\x01\x65\x03\x04\x04\x01", "ML-KEM-512")),
    (Algorithm::MlKem768, plain(b"\x60\x86\x48\x01\x65\x03\x04\x04\x02", "ML-KEM-768")),
    (Algorithm::MlKem1024, plain(b"\x60\x86\x48\x01\x65\x03\x04\x04\x03", "ML-KEM-1024")),
    // OID 1.3.6.1.4.1.62253.25722 (draft-connolly-cfrg-xwing-kem).
    (Algorithm::XWing, plain(b"\x2b\x06\x01\x04\x01\x83\xe6\x2d\x81\xc8\x7a", "X-Wing")),
];

/// Builds the identifiers of an EC key: OID 1.2.840.10045.2.1 with a named curve (RFC 5480).
const fn curve(parameters: &'static [u8], jose: &'static str) -> AlgorithmNames {
    AlgorithmNames { oid: b"\x2a\x86\x48\xce\x3d\x02\x01", parameters, jose }
}

const fn plain(oid: &'static [u8], jose: &'static str) -> AlgorithmNames {
    AlgorithmNames { oid, parameters: b"", jose }
}

pub(super) fn names(algorithm: Algorithm) -> Option<AlgorithmNames> {
    lookup(&NAMES, &algorithm)
}

/// The content of the `AlgorithmIdentifier` of a key.
pub(crate) fn identifier(algorithm: Algorithm) -> Option<Vec<u8>> {
    let AlgorithmNames { oid, parameters, .. } = names(algorithm)?;
    Some([&der::element(der::OID, &[oid]), parameters].concat())
}
