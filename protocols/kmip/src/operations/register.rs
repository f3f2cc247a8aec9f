//! Register: stores an object that the client supplies.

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
    template.stored.retain(|it| {
        !it.is_name() || !it.value.text().is_some_and(|name| DEFAULT_NAMES.contains(&name))
    });
    let KmipDescription { algorithm, bits, .. } = template.description;
    template.description = KmipDescription {
        algorithm: description.algorithm.or(algorithm),
        bits: description.bits.or(bits),
        ..description
    };
    let material = match wrapping {
        Some(wrapping) => wrapping::unwrap(session, wrapping, bytes).await?,
        None => key_block::secret(bytes),
    };
    let algorithm = choose_algorithm(&mut template, material.len())?;
    let object = template.finish(description.object_type, algorithm);
    Ok(vec![identifier(store(session, object, MaterialSource::Supplied(material)).await?)])
}

/// Returns the native algorithm for a registered object. An object that the cluster cannot use, such
/// as a 3DES or RSA-1024 key, is opaque: it can only be fetched again.
fn choose_algorithm(template: &mut Template, bytes: usize) -> Result<Algorithm, Failure> {
    let KmipDescription { object_type, algorithm, bits, .. } = template.description;
    let missing = || Reason::InvalidField.because("a key needs a Cryptographic Algorithm");
    match object_type {
        object_type::SYMMETRIC_KEY => {
            let number = algorithm.ok_or_else(missing)?;
            let bits = *template
                .description
                .bits
                .get_or_insert(i32::try_from(bytes * 8).unwrap_or(i32::MAX));
            if number != kmip::AES && (algorithms::symmetric(number, None).is_none() || bits < 128)
            {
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
            Ok(algorithms::asymmetric(algorithm.ok_or_else(missing)?, bits, template.curve)
                .unwrap_or(Algorithm::Opaque))
        }
        _ => Ok(Algorithm::Opaque),
    }
}
