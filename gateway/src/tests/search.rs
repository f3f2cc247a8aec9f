//! Leaders that change, die, and lose what they say.

use super::*;

const NO_LEADER: Told = Err(Refusal::Failed(Error::NotLeader { leader: None }));
const UNKNOWN: Told = Err(Refusal::Failed(Error::OutcomeUnknown));

fn dry() -> Request {
    Request { dry_run: true, ..request() }
}

#[tokio::test]
async fn any_node_serves_any_ask() {
    let cluster = Cluster::new(Some(2));
    for node in 1..=3 {
        assert_eq!(ask(&cluster, node, &Change {}).await, Ok(NodeId(2)));
        assert_eq!(ask(&cluster, node, &Use {}).await, Ok(NodeId(2)));
        assert_eq!(cluster.edge(node).ask(&dry(), &Use {}).await, Err(Error::DryRun.into()));
    }
    assert_eq!(cluster.done().len(), 6);
}

#[tokio::test]
async fn what_the_leader_does_not_know_it_does_not_do() {
    let cluster = Cluster::new(Some(2));
    assert_eq!(ask(&cluster, 1, &Unheard {}).await, Err(Refusal::NotServed));
    assert!(cluster.done().is_empty());
}

#[tokio::test]
async fn a_change_whose_answer_was_lost_is_repeated_as_the_same_operation() {
    let cluster = Cluster::new(Some(2));
    cluster.strike(2, Fault::Mute);
    let (told, ()) = tokio::join!(ask(&cluster, 1, &Change {}), async {
        done_once(&cluster).await;
        cluster.lead(3);
    });
    assert_eq!(told, Ok(NodeId(3)));
    let done = cluster.done();
    assert!(done.len() >= 2 && done.last().unwrap().0 == NodeId(3));
    assert!(done.iter().all(|(_, operation)| *operation == done[0].1), "{done:?}");
}

#[tokio::test]
async fn a_refusal_after_a_lost_answer_does_not_say_that_nothing_happened() {
    async fn told(request: Request, ask: impl Ask<Member, Answer = NodeId>) -> (Told, Told) {
        let cluster = Cluster::new(Some(2));
        cluster.strike(2, Fault::Mute);
        let (first, ()) = tokio::join!(cluster.edge(1).ask(&request, &ask), async {
            done_once(&cluster).await;
            cluster.lead(3);
        });
        (first, cluster.edge(1).ask(&request, &ask).await)
    }
    let unauthenticated: Told = Err(Error::Unauthenticated.into());
    // Without a loss it is what it is.
    assert_eq!(told(request(), Spend {}).await, (UNKNOWN, unauthenticated.clone()));
    assert_eq!(told(dry(), Spend {}).await.0, unauthenticated);
    let done: Told = Err(Error::AlreadyDone { id: "7f".into() }.into());
    assert_eq!(told(request(), MakeSecret {}).await.0, done);
}

#[tokio::test]
async fn a_panic_is_one_requests_failure_and_is_not_repeated() {
    let cluster = Cluster::new(Some(2));
    for node in [1, 2] {
        let told = ask(&cluster, node, &Panics {}).await;
        assert!(matches!(told, Err(Refusal::Failed(Error::Internal(_)))), "{told:?}");
    }
    assert_eq!(cluster.done().len(), 2);
}

#[tokio::test]
async fn a_leader_that_appears_wakes_those_who_wait() {
    let cluster = Cluster::new(None);
    let began = Instant::now();
    let (told, ()) = tokio::join!(ask(&cluster, 1, &Use {}), async { cluster.lead(3) });
    assert_eq!(told, Ok(NodeId(3)));
    assert!(began.elapsed() < PATIENCE, "{:?}", began.elapsed());
}

#[tokio::test]
async fn a_paused_leader_keeps_nobody_waiting_when_another_leads() {
    let cluster = Cluster::new(Some(2));
    cluster.strike(2, Fault::Paused);
    let (told, ()) = tokio::join!(ask(&cluster, 1, &Change {}), async {
        tokio::task::yield_now().await;
        cluster.lead(1);
    });
    assert_eq!(told, Ok(NodeId(1)));
}

#[tokio::test]
async fn without_a_leader_the_answer_says_whether_it_may_have_happened() {
    assert_eq!(ask(&Cluster::new(None), 1, &Change {}).await, NO_LEADER);

    let dead = Cluster::new(Some(2));
    dead.strike(2, Fault::Dead);
    assert_eq!(ask(&dead, 1, &Change {}).await, NO_LEADER);
    assert!(dead.done().is_empty());

    let mute = Cluster::new(Some(2));
    mute.strike(2, Fault::Mute);
    assert_eq!(ask(&mute, 1, &Change {}).await, UNKNOWN);
    assert_eq!(ask(&mute, 1, &Use {}).await, NO_LEADER);
    assert_eq!(mute.edge(1).ask(&dry(), &Change {}).await, NO_LEADER);
    let before = mute.done().len();
    assert_eq!(ask(&mute, 1, &Once {}).await, UNKNOWN);
    assert_eq!(mute.done().len(), before + 1, "what would happen twice is told once");
}

#[tokio::test]
async fn a_leader_that_is_cut_off_keeps_callers_no_longer_than_none() {
    let cluster = Cluster::new(Some(1));
    let began = Instant::now();
    assert_eq!(ask(&cluster, 1, &CutOff {}).await, NO_LEADER);
    assert!(began.elapsed() < PATIENCE * 2, "{:?}", began.elapsed());
}

#[tokio::test]
async fn a_caller_may_ask_where_the_leader_is() {
    let cluster = Cluster::new(Some(2));
    let told = Request { reach: Reach::Told, ..request() };
    let address = "node-2:8443".to_owned();
    assert_eq!(cluster.edge(1).ask(&told, &Use {}).await, Err(Refusal::Elsewhere { address }));
    assert_eq!(cluster.edge(2).ask(&told, &Use {}).await, Ok(NodeId(2)));
}

#[tokio::test]
async fn a_forwarded_request_goes_no_further() {
    let cluster = Cluster::new(Some(2));
    let here = Request { reach: Reach::Here, ..request() };
    assert_eq!(cluster.edge(1).ask(&here, &Use {}).await, NO_LEADER);
    assert!(cluster.done().is_empty());
}

/// Damaged payloads are refused, and never panic.
#[tokio::test]
async fn what_can_not_be_read_is_not_done() {
    let cluster = Cluster::new(Some(2));
    let edge = cluster.edge(2);
    let payload = forwarded::encode_request::<Member, _>(&request(), &Change {}, 1, Instant::now());
    for cut in 0..payload.len() {
        edge.answer(NodeId(1), payload.slice(..cut)).await;
    }
    assert!(cluster.done().is_empty());
    let not_served = forwarded::decode_answer::<NodeId>(
        &edge.answer(NodeId(1), Bytes::new()).await,
        &request().trace,
    );
    assert_eq!(not_served.unwrap(), None);
    edge.answer(NodeId(1), payload).await;
    assert_eq!(cluster.done().len(), 1);
}

/// What was revoked meanwhile is not in its state.
#[tokio::test]
async fn a_node_that_is_cut_off_answers_stale_reads_for_a_while_only() {
    let cluster = Cluster::new(Some(2));
    let stale = Request { stale: true, ..request() };
    let seconds = |seconds| Some(Duration::from_secs(seconds));
    let answered = Ok(NodeId(2));
    for (ago, expected) in
        [(seconds(9), answered.clone()), (seconds(10), NO_LEADER), (None, NO_LEADER)]
    {
        cluster.fall_silent(ago);
        assert_eq!(cluster.edge(2).ask(&stale, &Read {}).await, expected, "{ago:?}");
        assert_eq!(
            cluster.edge(2).ask(&stale, &Status {}).await,
            answered,
            "who is cut off is asked why"
        );
    }
}
