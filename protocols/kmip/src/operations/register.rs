//! Register: stores an object that the client supplies.

use crypto::SecretBytes;
use crypto::key::{Key, PublicKey};
use gateway::MaterialSource;
use model::KmipDescription;
use model_types::Algorithm;
use ttlv::Item;
use ttlv::enums::{algorithm as kmip, object_type};

use super::create::{store, symmetric_key};
use super::{Response, identifier, wrapping};
use crate::algorithms;
use crate::failure::{Failure, Reason};
use crate::key_block::{self, SuppliedObject};
use crate::session::Session;
use crate::template::{OBJECT, Template};

/// PyKMIP names each object after its class unless the program gives a name. Names must be unique,
/// so these are dropped.
const DEFAULT_NAMES: [&str; 6] = [
    "Symmetric Key",
    "Public Key",
    "Private Key",
    "X.509 Certificate",
    "Secret Data",
    "Opaque Object",
];

pub(super) async fn register(session: &mut Session<'_>, payload: &Item) -> Response {
    let SuppliedObject { description, bytes, wrapping } = key_block::parse(payload)?;
    let mut template = Template::parse(payload, OBJECT)?;
    template.stored.retain(|attribute| {
        !attribute.is_name()
            || !attribute.value.text().is_some_and(|name| DEFAULT_NAMES.contains(&name))
    });
    let KmipDescription { algorithm, bits, .. } = template.description;
    template.description = KmipDescription {
        algorithm: description.algorithm.or(algorithm),
        bits: description.bits.or(bits),
        ..description
    };
    let material = match wrapping {
        Some(wrapping) => {
            wrapping::unwrap(session, wrapping, &bytes.expose(<[u8]>::to_vec)).await?
        }
        None => bytes,
    };
    let algorithm = if description.key_format.is_some_and(key_block::is_transparent_asymmetric) {
        Algorithm::Opaque
    } else {
        choose_algorithm(&mut template, &material)?
    };
    let object = template.finish(description.object_type, algorithm);
    Ok(vec![identifier(store(session, object, MaterialSource::Supplied(material)).await?)])
}

/// Returns the native algorithm for a registered object. An object that the cluster cannot use, such
/// as a 3DES or RSA-1024 key, is opaque: it can only be fetched again.
fn choose_algorithm(template: &mut Template, material: &SecretBytes) -> Result<Algorithm, Failure> {
    let bytes = material.len();
    let KmipDescription { object_type, algorithm, bits, .. } = template.description;
    let missing = || Reason::InvalidField.because("a key needs a Cryptographic Algorithm");
    match object_type {
        object_type::SYMMETRIC_KEY => {
            let number = algorithm.ok_or_else(missing)?;
            let bits = *template
                .description
                .bits
                .get_or_insert(i32::try_from(bytes * 8).unwrap_or(i32::MAX));
            let is_usable = match number {
                kmip::AES => matches!(bytes, 16 | 24 | 32),
                _ => algorithms::symmetric(number, None).is_some() && (128..=8192).contains(&bits),
            };
            if !is_usable {
                return Ok(Algorithm::Opaque);
            }
            match symmetric_key(template)? {
                (algorithm, expected) if expected == bytes => Ok(algorithm),
                _ => Err(Reason::InvalidField.because(format!(
                    "the Cryptographic Length is {bits}, but the key has {bytes} bytes"
                ))),
            }
        }
        object_type::PRIVATE_KEY | object_type::PUBLIC_KEY => {
            let number = algorithm.ok_or_else(missing)?;
            let is_on_curve = |curve: &Algorithm| match object_type {
                object_type::PUBLIC_KEY => {
                    material.expose(|bytes| PublicKey::import(*curve, bytes)).is_some()
                }
                _ => Key::import_any(*curve, material).is_ok(),
            };
            // Two curves have 256 bits, so the length alone does not say which one a key is on.
            let names_no_curve =
                matches!(number, kmip::EC | kmip::ECDSA) && template.curve.is_none();
            let own_curve = algorithms::curves().filter(|_| names_no_curve).find(is_on_curve);
            Ok(own_curve
                .or(algorithms::asymmetric(number, bits, template.curve))
                .unwrap_or(Algorithm::Opaque))
        }
        _ => Ok(Algorithm::Opaque),
    }
}
