//! RNG Retrieve and Hash, which need no key.

use gateway::requests::{DrawRandom, Hash};
use ttlv::Item;
use ttlv::tag;

use super::{Response, own_parameters, plaintext};
use crate::failure::Reason;
use crate::fields::Fields;
use crate::parameters;
use crate::session::Session;

pub(super) async fn rng_retrieve(session: &mut Session<'_>, payload: &Item) -> Response {
    let request = DrawRandom { bytes: payload.required(tag::DATA_LENGTH)?, recipient: None };
    let random = plaintext(Some(session.call(&request).await?))?;
    Ok(vec![random.expose(|bytes| tag::DATA.bytes(bytes))])
}

pub(super) async fn hash(session: &mut Session<'_>, payload: &Item) -> Response {
    let missing = || Reason::BadParameters.because("Hash must have Cryptographic Parameters");
    let algorithm = parameters::hash_function(own_parameters(payload)?.ok_or_else(missing)?)?;
    let message = payload.required::<&[u8]>(tag::DATA)?.to_vec();
    Ok(vec![tag::DATA.bytes(&session.call(&Hash { algorithm, message }).await?)])
}
