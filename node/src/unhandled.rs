//! The panic hook. It counts and logs every panic; an unhandled one triggers a graceful shutdown.

use std::panic::PanicHookInfo;
use std::thread;

use tokio::sync::watch;
use tracing::error;

use crate::metrics::{Handled, PANICS};

/// Name prefixes of threads whose panics count as handled, because the thread is replaced or its
/// caller gets an error.
const SUPERVISED_THREADS: [&str; 2] = ["hsm-worker", "sled-io-"];

/// Installs the panic hook, and returns a receiver for the first unhandled panic's message.
pub(crate) fn watch() -> watch::Receiver<Option<String>> {
    let (unhandled, receiver) = watch::channel(None);
    std::panic::set_hook(Box::new(move |panic| {
        let thread = thread::current();
        let thread = thread.name().unwrap_or("unnamed");
        let handled =
            panics::is_contained() || SUPERVISED_THREADS.iter().any(|it| thread.starts_with(it));
        let what = describe_panic(panic);
        PANICS[if handled { Handled::Yes } else { Handled::No }].inc();
        error!(what, thread, handled, "the program panicked: please report it");
        if !handled {
            unhandled.send_if_modified(|first| {
                let is_first = first.is_none();
                first.get_or_insert(what);
                is_first
            });
        }
    }));
    receiver
}

fn describe_panic(panic: &PanicHookInfo<'_>) -> String {
    let message = panic.payload_as_str().unwrap_or("nothing");
    panic
        .location()
        .map_or_else(|| message.to_owned(), |location| format!("{message} ({location})"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The panic hook is global to the process, so all cases must be in one test.
    #[test]
    fn first_unhandled_panic_is_reported() {
        let before = std::panic::take_hook();
        let receiver = watch();
        let contained = panics::contain(|| panic!("contained"));
        assert!(contained.is_err() && receiver.borrow().is_none());
        let worker = thread::Builder::new().name("hsm-worker".into()).spawn(|| panic!("a worker"));
        assert!(worker.unwrap().join().is_err() && receiver.borrow().is_none());
        for message in ["first", "second"] {
            let task =
                thread::Builder::new().name("task".into()).spawn(move || panic!("{message}"));
            assert!(task.unwrap().join().is_err());
        }
        let reported = receiver.borrow().clone().unwrap();
        std::panic::set_hook(before);
        assert!(reported.starts_with("first (node/src/unhandled.rs:"), "{reported}");
    }
}
