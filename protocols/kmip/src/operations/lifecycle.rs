//! Activate, Revoke and Destroy.

use gateway::requests::{ActivateKey, CompromiseObject, DeactivateObject, ScheduleKeyDestruction};
use gateway::{CompromiseReport, Services, TypedRequest};
use model_types::KeyName;
use model_types::limits::REASON_MAX;
use model_types::text::{is_plain_line, shorten};
use ttlv::Item;
use ttlv::enums::{revocation, state};
use ttlv::tag;

use super::{Response, identifier};
use crate::attributes::Attribute;
use crate::attributes::computed::{is_destroyed, state_of};
use crate::attributes::stored::to_stored;
use crate::failure::Reason;
use crate::fields::Fields;
use crate::session::{Session, unexpected};

pub(super) async fn activate(session: &mut Session<'_>, payload: &Item) -> Response {
    let rule = (&[state::PRE_ACTIVE][..], "only a Pre-Active object can be activated");
    transition(session, payload, rule, |name| ActivateKey { name }).await
}

/// Schedules the destruction after the cluster's waiting period. To KMIP, the object is gone at once.
pub(super) async fn destroy(session: &mut Session<'_>, payload: &Item) -> Response {
    let rule = (
        &[state::PRE_ACTIVE, state::DEACTIVATED, state::COMPROMISED][..],
        "an Active object cannot be destroyed: revoke it first",
    );
    transition(session, payload, rule, |name| ScheduleKeyDestruction {
        name,
        after: None,
        force: false,
    })
    .await
}

/// Sends a change if the object is in one of the `states`. KMIP allows it in fewer states than the
/// native API does.
async fn transition<A: TypedRequest<Services>>(
    session: &mut Session<'_>,
    payload: &Item,
    (states, message): (&[u32], &str),
    change: impl Fn(KeyName) -> A,
) -> Response {
    for attempt in Session::attempts() {
        attempt?;
        let key = session.load(payload).await?.key;
        let change = change(key.name.clone());
        if !states.contains(&state_of(&key)) {
            // A missing permission is the more important error.
            session.check_permission(&key.name, &change).await?;
            return Err(if is_destroyed(&key) {
                Reason::Destroyed.because("the object is already destroyed")
            } else {
                Reason::WrongState.because(message)
            });
        }
        if session.change_if(key.revision, &change).await? {
            return Ok(vec![identifier(key.id)]);
        }
    }
    Err(unexpected().into())
}

pub(super) async fn revoke(session: &mut Session<'_>, payload: &Item) -> Response {
    let given: &Item = payload.required(tag::REVOCATION_REASON)?;
    let code = given.required(tag::REVOCATION_REASON_CODE)?;
    let message = given.optional::<&str>(tag::REVOCATION_MESSAGE)?;
    // A long message is shortened, because it must not make a revocation fail.
    let message = message.map(|text| shorten(text, REASON_MAX - 32));
    let message = message.as_deref();
    let fields = [tag::REVOCATION_REASON_CODE.enumeration(code)]
        .into_iter()
        .chain(message.map(|message| tag::REVOCATION_MESSAGE.text(message)));
    let reason = to_stored(&Attribute::standard(tag::REVOCATION_REASON.structure(fields)))?;
    let key = session.find(payload, tag::UNIQUE_IDENTIFIER).await?;
    if matches!(code, revocation::KEY_COMPROMISE | revocation::CA_COMPROMISE) {
        let text = message
            .filter(|text| !text.is_empty() && is_plain_line(text))
            .unwrap_or("reported through KMIP");
        let report = CompromiseReport {
            reason: text.into(),
            occurred_at: payload.optional(tag::COMPROMISE_OCCURRENCE_DATE)?,
        };
        session.call(&CompromiseObject { name: key.name, report, reason }).await?;
    } else {
        session.call(&DeactivateObject { name: key.name, reason }).await?;
    }
    Ok(vec![identifier(key.id)])
}
