//! Tests which credential a request uses, and the throttling of failed logins.

use std::net::Ipv4Addr;

use super::*;

const SOURCE: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1));
const LOGIN: &str = "POST /v1/auth/login";

fn request_from(source: IpAddr, token: Option<&str>, call: &str) -> Request {
    let mut request = request(call);
    request.headers_mut().remove(AUTHORIZATION);
    if let Some(token) = token {
        request.headers_mut().insert(AUTHORIZATION, format!("Bearer {token}").try_into().unwrap());
    }
    let connection =
        ClientInfo { source: Some(source), is_forwarded: true, ..ClientInfo::default() };
    request.extensions_mut().insert(connection);
    request
}

#[tokio::test(start_paused = true)]
async fn guessing_is_throttled_without_locking_out_valid_callers() {
    // The error for a malformed request depends on whether its bearer token is valid. An attacker
    // could guess tokens that way, so malformed requests must be throttled too.
    for call in [CHANGE, "POST /v1/use?dryrun=true", LOGIN] {
        let nodes = nodes(2);
        let guess = async |source| nodes.send(1, request_from(source, Some("guess"), call)).await;
        for _ in 0..20 {
            assert!(guess(SOURCE).await.is(401, "unauthenticated"), "{call}");
        }
        let response = guess(SOURCE).await;
        assert!(response.is(429, "rate_limited"), "{call}: {response:?}");
        assert_eq!(response.headers["www-authenticate"], "Bearer");
        assert_eq!(response.headers["retry-after"], "1");
        assert_eq!(nodes.send(1, request_from(SOURCE, Some(TOKEN), CHANGE)).await.status, 200);
        assert_eq!(nodes.cluster.unauthenticated(), [Some(SOURCE); 21], "the 429 counts too");

        assert_eq!(guess([192, 0, 2, 2].into()).await.status, 401);
        assert_eq!(nodes.send(1, request_from(SOURCE, None, CHANGE)).await.status, 401);
        tokio::time::advance(Duration::from_secs(1)).await;
        assert_eq!(guess(SOURCE).await.status, 401);
        assert_eq!(guess(SOURCE).await.status, 429);
    }
}

#[tokio::test(start_paused = true)]
async fn only_rejected_credentials_count_as_failed_logins() {
    let nodes = nodes(2);
    for _ in 0..30 {
        assert_eq!(nodes.send(1, request_from(SOURCE, None, CHANGE)).await.status, 401);
        let malformed = request_from(SOURCE, Some(TOKEN), "POST /v1/use?dryrun=true");
        assert_eq!(nodes.send(1, malformed).await.status, 400);
    }
    assert_eq!(nodes.send(1, request_from(SOURCE, Some("guess"), CHANGE)).await.status, 401);
    assert_eq!(nodes.cluster.unauthenticated().len(), 31);
}

#[tokio::test(start_paused = true)]
async fn throttled_guesses_do_not_reach_the_leader() {
    let nodes = nodes(2);
    nodes.cluster.throttle(1, SOURCE);
    // Make the leader unreachable, to prove that the following requests are not forwarded to it: a
    // forwarded request would fail with `no_leader`.
    nodes.cluster.inject_fault(2, Fault::Dead);
    let response = nodes.send(1, request_from(SOURCE, Some("guess"), CHANGE)).await;
    assert!(response.is(429, "rate_limited"), "{response:?}");
}

#[tokio::test]
async fn the_leader_gets_the_source_address_and_proxy_flag() {
    let nodes = nodes(2);
    assert_eq!(nodes.send(1, request_from(SOURCE, Some(TOKEN), CHANGE)).await.status, 200);
    let origin = nodes.cluster.last_context().unwrap().origin;
    assert_eq!((origin.source, origin.is_forwarded), (Some(SOURCE), true));
}

#[tokio::test]
async fn login_ignores_a_leftover_session_token() {
    let nodes = nodes(2);
    for leftover in ["Bearer ended", "Bearer "] {
        let mut request = request(LOGIN);
        request.headers_mut().insert(AUTHORIZATION, HeaderValue::from_static(leftover));
        let certificates = [b"der".to_vec()].into();
        request.extensions_mut().insert(ClientInfo { certificates, ..ClientInfo::default() });
        assert_eq!(nodes.send(1, request).await.status, 200, "{leftover}");
    }
}
