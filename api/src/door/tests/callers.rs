//! Which credential counts, and what becomes of an address that shows wrong ones.

use std::net::Ipv4Addr;

use super::*;

const HERE: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1));
const LOGIN: &str = "POST /v1/auth/login";

fn from(source: IpAddr, token: Option<&str>, call: &str) -> Request {
    let mut request = request(call);
    request.headers_mut().remove(AUTHORIZATION);
    if let Some(token) = token {
        request.headers_mut().insert(AUTHORIZATION, format!("Bearer {token}").try_into().unwrap());
    }
    let connection =
        Connection { source: Some(source), is_forwarded: true, ..Connection::default() };
    request.extensions_mut().insert(connection);
    request
}

#[tokio::test(start_paused = true)]
async fn an_address_that_guesses_is_slowed_down_and_locks_nobody_out() {
    // A request that can not be read tells a guess from a token too.
    for call in [CHANGE, "POST /v1/use?dryrun=true", LOGIN] {
        let doors = doors(2);
        let guess = async |source| doors.send(1, from(source, Some("guess"), call)).await;
        for _ in 0..20 {
            assert!(guess(HERE).await.is(401, "unauthenticated"), "{call}");
        }
        let told = guess(HERE).await;
        assert!(told.is(429, "rate_limited"), "{call}: {told:?}");
        assert_eq!(told.headers["www-authenticate"], "Bearer");
        assert_eq!(told.headers["retry-after"], "1");
        assert_eq!(doors.send(1, from(HERE, Some(TOKEN), CHANGE)).await.status, 200);
        assert_eq!(doors.cluster.strangers(), [Some(HERE); 21], "the 429 counts too");

        assert_eq!(guess([192, 0, 2, 2].into()).await.status, 401);
        assert_eq!(doors.send(1, from(HERE, None, CHANGE)).await.status, 401);
        tokio::time::advance(Duration::from_secs(1)).await;
        assert_eq!(guess(HERE).await.status, 401);
        assert_eq!(guess(HERE).await.status, 429);
    }
}

#[tokio::test(start_paused = true)]
async fn only_a_credential_that_was_refused_counts_against_its_address() {
    let doors = doors(2);
    for _ in 0..30 {
        assert_eq!(doors.send(1, from(HERE, None, CHANGE)).await.status, 401);
        let unread = from(HERE, Some(TOKEN), "POST /v1/use?dryrun=true");
        assert_eq!(doors.send(1, unread).await.status, 400);
    }
    assert_eq!(doors.send(1, from(HERE, Some("guess"), CHANGE)).await.status, 401);
    assert_eq!(doors.cluster.strangers().len(), 31);
}

#[tokio::test(start_paused = true)]
async fn the_guesses_of_a_spent_address_do_not_reach_the_leader() {
    let doors = doors(2);
    while doors.cluster.edge(1).note_failure(Some(HERE)).is_ok() {}
    // Taken there, it would be `no_leader`.
    doors.cluster.strike(2, Fault::Dead);
    let told = doors.send(1, from(HERE, Some("guess"), CHANGE)).await;
    assert!(told.is(429, "rate_limited"), "{told:?}");
}

#[tokio::test]
async fn the_leader_learns_the_source_and_that_a_proxy_told_it() {
    let doors = doors(2);
    assert_eq!(doors.send(1, from(HERE, Some(TOKEN), CHANGE)).await.status, 200);
    let origin = doors.cluster.last().unwrap().origin;
    assert_eq!((origin.source, origin.is_forwarded), (Some(HERE), true));
}

#[tokio::test]
async fn what_is_left_of_a_session_hides_no_certificate_from_a_login() {
    let doors = doors(2);
    for left in ["Bearer ended", "Bearer "] {
        let mut request = request(LOGIN);
        request.headers_mut().insert(AUTHORIZATION, HeaderValue::from_static(left));
        let certificates = [b"der".to_vec()].into();
        request.extensions_mut().insert(Connection { certificates, ..Connection::default() });
        assert_eq!(doors.send(1, request).await.status, 200, "{left}");
    }
}
