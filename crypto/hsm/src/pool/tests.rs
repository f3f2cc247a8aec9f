//! Tests the worker pool against a token that hangs or has few sessions.

use std::sync::mpsc;
use std::time::Instant;

use super::job::Job;
use super::workers::STUCK_FACTOR;
use super::*;
use crate::fake::FakeToken;

fn pool(workers: usize, queue: usize) -> (Arc<FakeToken>, Arc<WorkerPool>) {
    let fake = Arc::new(FakeToken::default());
    let options = PoolOptions { workers, queue, deadline: Duration::from_millis(200) };
    let hsm = Arc::clone(&fake) as Arc<dyn Hsm>;
    (fake, Arc::new(WorkerPool::start(hsm, Arc::default(), Arc::default(), options)))
}

fn random(pool: &WorkerPool) -> Result<(), HsmError> {
    pool.call_blocking(Operation::Random, pool.deadline(), |session| session.random(1).map(drop))
}

fn wait_until(mut condition: impl FnMut() -> bool) {
    let end = Instant::now() + Duration::from_secs(20);
    while !condition() {
        assert!(Instant::now() < end, "the condition was not met in time");
        std::thread::sleep(Duration::from_millis(2));
    }
}

#[test]
fn a_call_that_hangs_ends_at_its_deadline_and_its_worker_is_replaced() {
    let (fake, pool) = pool(1, 16);
    fake.hang();
    assert_eq!(random(&pool), Err(HsmError::Deadline(pool.deadline())));
    // The hung call still blocks its thread, so a replacement worker must serve new calls.
    fake.stop_hanging();
    wait_until(|| random(&pool).is_ok());
    assert_eq!(fake.hanging(), 1);
    wait_until(|| pool.health().borrow().is_healthy());
    fake.release_calls();
    pool.stop();
    pool.join();
    assert!(fake.is_closed());
}

#[test]
fn too_many_hung_calls_make_the_slot_unhealthy_until_they_come_back() {
    let (fake, pool) = pool(1, 16);
    fake.hang();
    let is_stuck = |health: &SlotHealth| match health {
        SlotHealth::Healthy => false,
        SlotHealth::Unhealthy(reason) => reason.contains("never came back"),
    };
    wait_until(|| is_stuck(&pool.health().borrow()));
    assert_eq!(fake.hanging(), STUCK_FACTOR, "replaced up to the cap");
    fake.stop_hanging();
    fake.release_calls();
    wait_until(|| pool.health().borrow().is_healthy());
    pool.stop();
    pool.join();
    assert!(fake.is_closed());
}

#[test]
fn a_device_with_few_sessions_is_shared_by_fewer_workers() {
    let (fake, pool) = pool(4, 1024);
    fake.limit_sessions(2);
    #[expect(clippy::disallowed_methods, reason = "the test joins these threads")]
    let callers = (0..64).map(|_| {
        let pool = Arc::clone(&pool);
        std::thread::spawn(move || random(&pool))
    });
    for reply in callers.collect::<Vec<_>>() {
        assert_eq!(reply.join().unwrap(), Ok(()), "no call is lost to a refused session");
    }
    assert!(fake.open_sessions() <= 2);
    fake.limit_sessions(0);
    fake.fail_with(&[Fault::Session("closed".to_owned()), Fault::Session("closed".to_owned())]);
    wait_until(|| random(&pool) == Err(HsmError::Device("SESSION_COUNT".to_owned())));
    fake.limit_sessions(1);
    wait_until(|| random(&pool).is_ok());
    pool.stop();
    pool.join();
}

#[test]
fn a_module_with_a_call_inside_is_not_finalized() {
    let (fake, pool) = pool(1, 16);
    fake.hang();
    assert!(random(&pool).is_err());
    pool.stop();
    pool.join();
    assert!(!fake.is_closed());
    fake.release_calls();
}

#[test]
fn full_queue_rejects_jobs_and_closing_fails_queued_ones() {
    let (fake, pool) = pool(1, 2);
    fake.hang();
    let (reply, replies) = mpsc::channel();
    let job = || {
        let reply = reply.clone();
        let deadline = Instant::now() + Duration::from_mins(1);
        Job::new(
            deadline,
            |session| session.random(1).map(drop),
            move |result| {
                let _ = reply.send(result);
            },
        )
    };
    pool.queue.submit(job()).unwrap();
    wait_until(|| fake.hanging() == 1);
    pool.queue.submit(job()).unwrap();
    wait_until(|| pool.queue.submit(job()) == Err(HsmError::Busy));
    pool.stop();
    assert_eq!(replies.recv().unwrap(), Err(HsmError::Closed));
    assert_eq!(pool.queue.submit(job()), Err(HsmError::Closed));
    fake.release_calls();
    pool.join();
}
