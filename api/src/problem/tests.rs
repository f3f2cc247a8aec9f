use model_types::NodeId;

use super::*;

#[test]
fn every_error_maps_to_a_status_and_code() {
    let text = || "x".to_owned();
    let table = [
        (Error::Unauthenticated, 401, Code::Unauthenticated),
        (Error::Forbidden, 403, Code::Forbidden),
        (Error::AboveCeiling(text()), 403, Code::Forbidden),
        (Error::Frozen, 403, Code::Frozen),
        (Error::InvalidPolicy(vec![(0, text())]), 422, Code::InvalidPolicy),
        (Error::QuotaExceeded(text().into()), 422, Code::QuotaExceeded),
        (Error::Superseded, 503, Code::NoLeader),
        (Error::NotFound(text().into()), 404, Code::NotFound),
        (Error::AlreadyExists(text().into()), 409, Code::AlreadyExists),
        (Error::WrongState(text().into()), 409, Code::WrongState),
        (Error::AlreadyDone { id: text() }, 409, Code::AlreadyDone),
        (Error::RevisionMismatch, 412, Code::RevisionMismatch),
        (Error::Invalid(text().into()), 422, Code::InvalidArgument),
        (Error::UnsupportedForKey(text()), 422, Code::UnsupportedForKey),
        (Error::IdempotencyKeyReused, 422, Code::IdempotencyKeyReused),
        (Error::Cryptographic, 422, Code::CryptographicFailure),
        (Error::TooFewSigners { expected: 2, found: 1 }, 422, Code::CryptographicFailure),
        (Error::RateLimited(text().into()), 429, Code::RateLimited),
        (Error::HsmUnavailable, 503, Code::HsmUnavailable),
        (Error::SigningTokenUnavailable("x".into()), 503, Code::HsmUnavailable),
        (Error::NotBackedUp, 503, Code::NotBackedUp),
        (Error::StorageFull, 503, Code::StorageFull),
        (Error::ShuttingDown, 503, Code::ShuttingDown),
        (Error::Internal("CKR_SECRET_CAUSE".to_owned()), 500, Code::Internal),
        (Error::NotLeader { leader: Some(NodeId(2)) }, 503, Code::NoLeader),
        (Error::OutcomeUnknown, 504, Code::OutcomeUnknown),
    ];
    for (error, status, code) in table {
        let case = format!("{error:?}");
        let reply = ApiError::from(error).reply("r-1");
        assert_eq!(reply.status.as_u16(), status, "{case}");
        assert_eq!(reply.retry_after.is_some(), matches!(status, 429 | 503), "{case}");
        let body: serde_json::Value = serde_json::from_slice(&reply.body).unwrap();
        assert_eq!(body["code"], code.as_str());
        assert_eq!(body["status"], status);
        assert_eq!(body["request_id"], "r-1");
        assert!(!body.to_string().contains("CKR_"), "{body}");
    }
}

#[test]
fn a_denial_names_the_required_role() {
    let or = "or a policy that permits it, and no policy that forbids it";
    let policy = "it needs a policy that permits it, and none that forbids it";
    for (action, expected) in [
        (Action::Encrypt, format!("`encrypt` needs the role `user` {or}")),
        (Action::DecryptAny, format!("`decrypt` needs the role `user` {or}")),
        (Action::DrawRandom, format!("`draw_random` needs the role `officer` or `user` {or}")),
        (
            Action::ThawNamespace,
            format!("`thaw_namespace` needs the role `admin` at the cluster {or}"),
        ),
        (
            Action::ExportKey,
            format!(
                "`export_key` is in no role: {policy}; a wrapped export also needs `wrap` on the wrapping key"
            ),
        ),
    ] {
        assert_eq!(
            status_and_detail(ApiError::from(Error::Forbidden).for_action(action)),
            (403, expected)
        );
    }
    let other = ApiError::from(Error::NotFound("the key a".into())).for_action(Action::ShowKey);
    assert_eq!(status_and_detail(other), (404, "the key a does not exist".to_owned()));
    let few = ApiError::from(Error::TooFewSigners { expected: 2, found: 1 });
    assert_eq!(
        status_and_detail(few),
        (422, "1 of the operators signed the statement, but 2 must sign it".to_owned())
    );
}

#[test]
fn already_done_includes_the_created_id() {
    let ApiError::Problem(problem) = ApiError::from(Error::AlreadyDone { id: "7f".into() }) else {
        panic!("expected a problem")
    };
    let body: serde_json::Value = serde_json::from_slice(&problem.reply("r").body).unwrap();
    assert_eq!(body["id"], "7f");
}

#[test]
fn a_denial_with_a_reason_keeps_its_message() {
    let escalation = ApiError::from(Error::AboveCeiling("you do not hold `user`".into()));
    assert_eq!(
        status_and_detail(escalation.for_action(Action::CreateToken)),
        (403, "you do not hold `user`".to_owned())
    );
}

#[test]
fn an_invalid_policy_lists_every_error_with_its_offset() {
    let faults = vec![(7, "first".to_owned()), (30, "second".to_owned())];
    let reply = ApiError::from(Error::InvalidPolicy(faults)).reply("r");
    let body: wire::Problem = serde_json::from_slice(&reply.body).unwrap();
    assert_eq!(body.detail.as_deref(), Some("at byte 7: first"));
    let errors: Vec<_> = body.errors.iter().map(|it| (it.offset, it.message.as_str())).collect();
    assert_eq!(errors, [(7, "first"), (30, "second")]);
}

/// A 429 response for too many failed logins has a `WWW-Authenticate` header. Clients use it to
/// distinguish a wrong credential from an ordinary rate limit, which is worth retrying.
#[test]
fn only_the_failed_login_429_has_www_authenticate() {
    let challenges = |error: ApiError| {
        let response = error.reply("r").into_response(HeaderValue::from_static("r"), NodeId(1));
        assert_eq!(response.status(), 429);
        response.headers().contains_key("www-authenticate")
    };
    assert!(challenges(GatewayError::TooManyFailures.into()));
    assert!(!challenges(Error::RateLimited("a quota".into()).into()));
}

#[test]
fn a_slow_key_generation_keeps_its_code_and_has_a_subcode() {
    let limited = Error::RateLimited("x".into());
    assert_eq!(Problem::from(limited.clone()).body.subcode, None);
    let body = Problem::from(limited.with_detail(pipeline::ErrorDetail::KeyGeneration)).body;
    assert_eq!((body.code, body.subcode.as_deref()), (Code::RateLimited, Some("key_generation")));
}
