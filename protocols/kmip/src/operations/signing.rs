//! Sign, Signature Verify, MAC and MAC Verify.

use gateway::requests::{Mac, Sign, Verify, VerifyMac};
use gateway::{
    KeyReference, MacItem, OperationResult, SignItem, Signable, VerifyItem, VerifyMacItem,
};
use model_types::{Algorithm, Family, SaltLength, Scheme};
use ttlv::Item;
use ttlv::enums::validity;
use ttlv::tag;

use super::{Response, identifier, only, own_parameters, parameters_for};
use crate::failure::{Failure, Reason};
use crate::fields::Fields;
use crate::parameters;
use crate::session::Session;

pub(super) async fn sign(session: &mut Session<'_>, payload: &Item) -> Response {
    let key = session.find(payload, tag::UNIQUE_IDENTIFIER).await?;
    let items = vec![sign_item(session, payload, &key, SaltLength::Hash).await?];
    let signature = only(session.call(&Sign { name: key.name, items }).await?)?.bytes;
    Ok(vec![identifier(key.id), tag::SIGNATURE_DATA.bytes(&signature)])
}

pub(super) async fn signature_verify(session: &mut Session<'_>, payload: &Item) -> Response {
    let key = session.find(payload, tag::UNIQUE_IDENTIFIER).await?;
    let (signed, signature) = (
        // Without a Salt Length, a signature with a salt of any length is valid.
        sign_item(session, payload, &key, SaltLength::Auto).await?,
        payload.required::<&[u8]>(tag::SIGNATURE_DATA)?.to_vec(),
    );
    let items = vec![VerifyItem { signed, signature, version: None, accept_compromised: false }];
    Ok(vec![
        identifier(key.id),
        verdict(&only(session.call(&Verify { name: key.name, items }).await?)?),
    ])
}

pub(super) async fn mac(session: &mut Session<'_>, payload: &Item) -> Response {
    let key = session.find(payload, tag::UNIQUE_IDENTIFIER).await?;
    let message = payload.required::<&[u8]>(tag::DATA)?.to_vec();
    let algorithm = mac_algorithm(session, payload, &key).await?;
    let items = vec![MacItem { message, version: None, algorithm, transit_hash: None }];
    let mac = only(session.call(&Mac { name: key.name, items }).await?)?.bytes;
    Ok(vec![identifier(key.id), tag::MAC_DATA.bytes(&mac)])
}

pub(super) async fn mac_verify(session: &mut Session<'_>, payload: &Item) -> Response {
    let key = session.find(payload, tag::UNIQUE_IDENTIFIER).await?;
    let message = payload.required::<&[u8]>(tag::DATA)?.to_vec();
    let mac = payload.required::<&[u8]>(tag::MAC_DATA)?.to_vec();
    let algorithm = mac_algorithm(session, payload, &key).await?;
    let items = vec![VerifyMacItem {
        message,
        mac,
        version: None,
        accept_compromised: false,
        algorithm,
        transit_hash: None,
    }];
    Ok(vec![
        identifier(key.id),
        verdict(&only(session.call(&VerifyMac { name: key.name, items }).await?)?),
    ])
}

async fn sign_item(
    session: &Session<'_>,
    payload: &Item,
    key: &KeyReference,
    default_salt: SaltLength,
) -> Result<SignItem, Failure> {
    let what = match payload.optional::<&[u8]>(tag::DIGESTED_DATA)? {
        Some(digest) => Signable::Digest(digest.to_vec()),
        None => Signable::Message(payload.required::<&[u8]>(tag::DATA)?.to_vec()),
    };
    let parameters = parameters_for(session, payload, key).await?;
    let scheme = parameters
        .as_ref()
        .map(|given| parameters::signature_scheme(given, key.algorithm))
        .transpose()?
        .flatten();
    let salt_length = match parameters.filter(|_| scheme.is_some_and(Scheme::is_pss)) {
        Some(parameters) => parameters::salt_length(&parameters)?.unwrap_or(default_salt),
        None => SaltLength::default(),
    };
    Ok(SignItem {
        what,
        scheme,
        encoding: None,
        context: Vec::new(),
        salt_length,
        version: None,
        hash: None,
    })
}

/// The HMAC to use a raw AES key with. An HMAC key has its own, so the result is then `None`.
async fn mac_algorithm(
    session: &Session<'_>,
    payload: &Item,
    key: &KeyReference,
) -> Result<Option<Algorithm>, Failure> {
    if key.algorithm.family() == Family::RawAes {
        let named = parameters_for(session, payload, key)
            .await?
            .map(|given| parameters::mac_algorithm(&given))
            .transpose()?
            .flatten();
        return named.map(Some).ok_or_else(|| {
            Reason::BadParameters
                .because("for an AES key, Cryptographic Parameters must name an HMAC")
        });
    }
    let named = own_parameters(payload)?.map(parameters::mac_algorithm).transpose()?.flatten();
    if key.algorithm.family() == Family::Hmac
        && named.is_some_and(|algorithm| algorithm != key.algorithm)
    {
        return Err(
            Reason::BadParameters.because("the Cryptographic Algorithm must be the key's own")
        );
    }
    Ok(None)
}

fn verdict(result: &OperationResult) -> Item {
    tag::VALIDITY_INDICATOR.enumeration(if result.is_invalid {
        validity::INVALID
    } else {
        validity::VALID
    })
}
