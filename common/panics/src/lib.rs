//! Distinguishes panics that are caught from panics that must stop the node.
//!
//! An uncaught panic shuts the node down cleanly, because a restart is safer than running on
//! without the task that died. Code that can recover from a panic runs the work through
//! [`contain`]. The panic hook, which is in the `node` crate, calls [`is_contained`] to tell the
//! two cases apart.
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

/// A caught panic, with its message.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
#[error("it panicked: {0}")]
pub struct CaughtPanic(pub String);

/// Runs `work` and returns a panic as an error. After a panic, data that `work` was modifying may
/// be inconsistent.
pub fn contain<T>(work: impl FnOnce() -> T) -> Result<T, CaughtPanic> {
    let was_contained = CONTAINED.replace(true);
    let result = catch_unwind(AssertUnwindSafe(work));
    CONTAINED.set(was_contained);
    result.map_err(|payload| CaughtPanic(panic_message(&*payload)))
}

/// Catches panics of a future, on any thread that polls it. Takes a pinned reference because moving
/// the future in would double its memory use.
pub fn contain_future<F: Future>(
    mut future: Pin<&mut F>,
) -> impl Future<Output = Result<F::Output, CaughtPanic>> {
    poll_fn(move |context| match contain(|| future.as_mut().poll(context)) {
        Ok(Poll::Pending) => Poll::Pending,
        Ok(Poll::Ready(output)) => Poll::Ready(Ok(output)),
        Err(panicked) => Poll::Ready(Err(panicked)),
    })
}

/// Whether a panic on this thread would currently be caught by [`contain`].
pub fn is_contained() -> bool {
    CONTAINED.get()
}

fn panic_message(payload: &(dyn Any + Send)) -> String {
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
            assert_eq!(
                contain(|| panic!("inner {}", 1)),
                Err::<(), _>(CaughtPanic("inner 1".into()))
            );
            is_contained()
        });
        assert_eq!(inner, Ok(true), "containment must continue after a nested call");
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
        let (result, free) = tokio::join!(contain_future(work), async {
            tokio::task::yield_now().await;
            !is_contained()
        });
        assert_eq!(result, Err::<(), _>(CaughtPanic("late".into())));
        assert!(free, "other futures must not be contained");
    }
}
