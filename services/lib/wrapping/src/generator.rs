//! Generates keys in memory. RSA generation can take seconds, so it runs on blocking threads and
//! uses at most half of the CPUs.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crypto::key::Key;
use model_types::{Algorithm, Family};
use pipeline::{Error, ErrorDetail};
use tokio::sync::{Semaphore, oneshot};
use tokio::time::{Instant, timeout, timeout_at};

use crate::internal;

/// How long RSA generation waits for a free CPU: half of the request timeout.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a request waits for its RSA key, including the time in the queue. This is less than the
/// request timeout, which would report a missing leader or an unknown outcome instead of the cause.
const GENERATION_TIMEOUT: Duration = Duration::from_secs(8);

#[derive(Debug)]
pub(crate) struct KeyGenerator {
    permits: Arc<Semaphore>,
    /// RSA keys that were finished after their request timed out, kept for the next request.
    /// Otherwise a key that takes longer than the timeout could never be created.
    spares: Mutex<BTreeMap<Algorithm, Key>>,
}

impl KeyGenerator {
    pub(crate) fn new(processors: usize) -> Arc<Self> {
        let permits = Arc::new(Semaphore::new(processors.div_ceil(2)));
        Arc::new(Self { permits, spares: Mutex::default() })
    }

    pub(crate) async fn generate(self: &Arc<Self>, algorithm: Algorithm) -> Result<Key, Error> {
        if algorithm.family() != Family::Rsa {
            return Key::generate(algorithm).map_err(internal);
        }
        let deadline = Instant::now() + GENERATION_TIMEOUT;
        let busy = || not_ready("too many RSA keys are being generated: try again");
        let permit = timeout(QUEUE_TIMEOUT, Arc::clone(&self.permits).acquire_owned()).await;
        let permit = permit.map_err(|_| busy())?;
        if let Some(spare) = self.spares().remove(&algorithm) {
            return Ok(spare);
        }
        let (generator, (sender, receiver)) = (Arc::clone(self), oneshot::channel());
        tokio::task::spawn_blocking(move || {
            if let Err(Ok(spare)) = sender.send(Key::generate(algorithm)) {
                generator.spares().insert(algorithm, spare);
            }
            drop(permit);
        });
        let slow = || not_ready("the RSA key is still being generated: try again");
        let generated = timeout_at(deadline, receiver).await.map_err(|_| slow())?;
        generated.map_err(|error| Error::Internal(error.to_string()))?.map_err(internal)
    }

    fn spares(&self) -> MutexGuard<'_, BTreeMap<Algorithm, Key>> {
        self.spares.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn not_ready(message: &str) -> Error {
    Error::RateLimited(message.into()).with_detail(ErrorDetail::KeyGeneration)
}

#[cfg(test)]
mod tests {
    use std::task::{Context, Poll, Waker};

    use super::*;

    #[tokio::test]
    async fn the_key_of_a_cancelled_request_is_handed_out_once() {
        let generator = KeyGenerator::new(1);
        let rsa = Algorithm::Rsa2048;
        let public = |key: &Key| key.public().unwrap().raw().to_vec();
        let mut first = Box::pin(generator.generate(rsa));
        assert!(first.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
        drop(first);
        drop(generator.permits.acquire().await);
        let spare = public(&generator.spares()[&rsa]);
        assert_eq!(public(&generator.generate(rsa).await.unwrap()), spare);
        assert_ne!(public(&generator.generate(rsa).await.unwrap()), spare);
    }

    #[test]
    fn a_slow_generation_asks_for_a_retry_and_keeps_its_key() {
        let mut builder = tokio::runtime::Builder::new_current_thread();
        let runtime = builder.enable_time().start_paused(true).max_blocking_threads(1).build();
        runtime.unwrap().block_on(async {
            // Occupy the only blocking thread, so that generation cannot finish in time.
            let (release, released) = std::sync::mpsc::channel::<()>();
            tokio::task::spawn_blocking(move || released.recv());
            let generator = KeyGenerator::new(1);
            let rsa = Algorithm::Rsa2048;
            let mut context = Context::from_waker(Waker::noop());
            let mut request = Box::pin(generator.generate(rsa));
            assert!(request.as_mut().poll(&mut context).is_pending());

            tokio::time::advance(GENERATION_TIMEOUT + Duration::from_millis(1)).await;
            let result = request.as_mut().poll(&mut context);
            let Poll::Ready(Err(error @ Error::RateLimited(_))) = &result else {
                panic!("{result:?}")
            };
            assert_eq!(error.detail(), Some(&ErrorDetail::KeyGeneration));

            drop(release);
            drop(generator.permits.acquire().await);
            assert!(generator.spares().contains_key(&rsa));
        });
    }
}
