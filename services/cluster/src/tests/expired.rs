//! Tests the cleanup of expired tokens.

use model::{CreateToken, StateReadError, view};
use model_types::TokenId;

use super::*;
use crate::token_cleanup::TokenSweeper;

const DAY: u64 = 24 * 60 * 60 * 1000;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tokens_leave_the_state_a_week_after_they_expired() {
    let cluster = TestCluster::single_node().await;
    let node = cluster.leader();
    let make = async |number: u8| {
        let id = TokenId([number; 16]);
        let digest = [number; 32];
        let name = "batch".to_owned();
        let ttl = Some(Span::from_hours(1));
        let new = CreateToken { id, name, digest, roles: BTreeSet::new(), ttl };
        node.handles
            .system
            .commit(UncheckedChange(new), Instant::now() + Duration::from_secs(5))
            .await
            .unwrap();
    };
    cluster.join_token().await;
    make(0).await;
    let caller = || RequestContext {
        credential: Credential::Bearer { digest: [0; 32] },
        ..cluster.request_context(Action::ShowSettings)
    };
    assert!(node.handles.requests.recognizes(&caller().credential));
    for (day, are_there) in [(6, true), (8, false)] {
        node.clock.0.store(day * DAY, Ordering::Relaxed);
        // Commit a change to advance the replicated clock.
        make(day.try_into().unwrap()).await;
        TokenSweeper::new(node.handles.clone()).sweep().await.unwrap();
        assert_eq!(node.settings.show(&mut caller()).await.err(), Some(Error::Unauthenticated));
        assert!(!node.handles.requests.recognizes(&caller().credential));
        let left = node.replica().read(|view| {
            let token = view::token(view, TokenId([0; 16]))?;
            Ok::<_, StateReadError>((token.is_some(), !view::join_tokens(view)?.is_empty()))
        });
        assert_eq!(left.unwrap(), (are_there, are_there), "after {day} days");
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_long_lived_token_is_kept_for_30_days_after_it_expires() {
    let cluster = TestCluster::single_node().await;
    let node = cluster.leader();
    let create = async |number: u8| {
        let new = CreateToken {
            id: TokenId([number; 16]),
            name: "application".to_owned(),
            digest: [number; 32],
            roles: BTreeSet::new(),
            ttl: Some(Span::from_hours(90 * 24)),
        };
        let deadline = Instant::now() + Duration::from_secs(5);
        node.handles.system.commit(UncheckedChange(new), deadline).await.unwrap();
    };
    create(0).await;
    for (day, is_kept) in [(119, true), (121, false)] {
        node.clock.0.store(day * DAY, Ordering::Relaxed);
        // Commit a change to advance the replicated clock.
        create(day.try_into().unwrap()).await;
        TokenSweeper::new(node.handles.clone()).sweep().await.unwrap();
        let token = node.replica().read(|view| view::token(view, TokenId([0; 16]))).unwrap();
        assert_eq!(token.is_some(), is_kept, "after {day} days");
    }
    cluster.stop().await;
}
