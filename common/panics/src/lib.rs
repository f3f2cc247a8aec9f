//! Which panics are somebody's to handle.
//!
//! A panic that nobody handles ends the node in order: whatever panicked is gone, and a service that has lost
//! a part without a word is worse than one that starts again. Who can live with the panic of some work runs
//! it here. The hook of the process asks [`is_contained`] to tell the two apart.
//!
//! Deliberately absent: what the hook does. That is `node`'s to say.
#![forbid(unsafe_code)]

use std::any::Any;
use std::cell::Cell;
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::task::Poll;

thread_local! {
    static CONTAINED: Cell<bool> = const { Cell::new(false) };
}

/// Some work panicked; with what it said.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
#[error("it panicked: {0}")]
pub struct Panicked(pub String);

/// Runs `work`, whose panic is the caller's to handle. What `work` had in its hands may be half changed.
pub fn contain<T>(work: impl FnOnce() -> T) -> Result<T, Panicked> {
    let outside = CONTAINED.replace(true);
    let done = catch_unwind(AssertUnwindSafe(work));
    CONTAINED.set(outside);
    done.map_err(|payload| Panicked(said(&*payload)))
}

/// Like [`contain`], for a future, on whatever threads it is polled. It stays where it is pinned: moved in
/// here, it would take its room twice.
pub fn contain_future<F: Future>(
    mut future: Pin<&mut F>,
) -> impl Future<Output = Result<F::Output, Panicked>> {
    poll_fn(move |context| match contain(|| future.as_mut().poll(context)) {
        Ok(Poll::Pending) => Poll::Pending,
        Ok(Poll::Ready(output)) => Poll::Ready(Ok(output)),
        Err(panicked) => Poll::Ready(Err(panicked)),
    })
}

/// Whether somebody handles a panic of this thread now.
pub fn is_contained() -> bool {
    CONTAINED.get()
}

fn said(payload: &(dyn Any + Send)) -> String {
    let text = payload.downcast_ref::<String>().map(String::as_str);
    text.or_else(|| payload.downcast_ref::<&str>().copied()).unwrap_or("nothing").to_owned()
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use super::*;

    #[test]
    fn only_contained_work_is_contained() {
        assert!(!is_contained());
        let inner = contain(|| {
            assert_eq!(contain(|| panic!("inner {}", 1)), Err::<(), _>(Panicked("inner 1".into())));
            is_contained()
        });
        assert_eq!(inner, Ok(true), "one inside another does not end it");
        assert!(!is_contained());
    }

    #[tokio::test]
    async fn a_future_is_contained_while_it_is_polled() {
        let work = async {
            tokio::task::yield_now().await;
            assert!(is_contained());
            tokio::task::yield_now().await;
            panic!("late");
        };
        let work = pin!(work);
        let (done, free) = tokio::join!(contain_future(work), async {
            tokio::task::yield_now().await;
            !is_contained()
        });
        assert_eq!(done, Err::<(), _>(Panicked("late".into())));
        assert!(free, "what runs beside it is not");
    }
}
