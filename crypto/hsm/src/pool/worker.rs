//! A worker runs HSM calls in its own session, and recovers when a call fails.
//!
//! Recovery escalates from reopening the session, to logging in again, to reinitializing the
//! PKCS#11 module. The error decides where to start. Each step is tried at most once per call, and
//! the call is retried after it. A rejected PIN ends the recovery, because repeating it could lock
//! the token.

use std::sync::Arc;
use std::time::Instant;

use crate::contract::{Hsm, RecoveryStep, Session};
use crate::error::HsmError;
use crate::fault::Fault;

/// A worker thread's handle to the token, and its session.
pub(crate) struct Worker {
    hsm: Arc<dyn Hsm>,
    /// The open HSM session, with the value of `Hsm::generation` when it was opened. A different
    /// value now means that the session is stale.
    session: Option<(u64, Box<dyn Session>)>,
}

impl Worker {
    pub(crate) fn new(hsm: Arc<dyn Hsm>) -> Self {
        Self { hsm, session: None }
    }

    /// Opens a session if necessary. Returns the error message if the device's session limit is
    /// reached. Other faults surface on the next call.
    pub(crate) fn session_limit_error(&mut self) -> Option<String> {
        match self.session(self.hsm.generation()) {
            Err(Fault::SessionLimit(reason)) => Some(reason),
            Ok(_) | Err(_) => None,
        }
    }

    pub(crate) fn run<T>(
        &mut self,
        deadline: Instant,
        attempt: &mut dyn FnMut(&mut dyn Session) -> Result<T, Fault>,
    ) -> Result<T, HsmError> {
        let mut min_step = Some(RecoveryStep::Reopen);
        loop {
            let failed_generation = self.hsm.generation();
            let fault = match self.session(failed_generation).and_then(&mut *attempt) {
                Ok(value) => {
                    self.hsm.call_succeeded();
                    return Ok(value);
                }
                Err(Fault::Permanent(error)) => return Err(error),
                Err(fault) => fault,
            };
            self.session = None;
            // Logging in again or reinitializing the module does not help when the device is out of
            // sessions.
            if matches!(fault, Fault::SessionLimit(_)) && min_step > Some(RecoveryStep::Reopen) {
                return Err(fault.into_error());
            }
            let step = match min_step {
                Some(min_step) if Instant::now() < deadline => min_step.max(first_step(&fault)),
                Some(_) | None => return Err(fault.into_error()),
            };
            tracing::debug!(?fault, ?step, "the token failed, trying to recover");
            min_step = self.recover(step, failed_generation)?;
        }
    }

    /// Returns this worker's HSM session. If the HSM has recovered from a failure since the session
    /// was opened, drops the stale session first and then opens a new one.
    fn session(&mut self, generation: u64) -> Result<&mut dyn Session, Fault> {
        let current = self.session.take().filter(|(opened_in, _)| *opened_in == generation);
        let (_, session) = self.session.insert(match current {
            Some(current) => current,
            None => (generation, self.hsm.session()?),
        });
        Ok(&mut **session)
    }

    /// Tries to restore access to the HSM, moving on to a more disruptive step (such as
    /// reinitializing the module) if one fails. Returns the step to try next if the HSM call fails
    /// again.
    fn recover(
        &self,
        mut step: RecoveryStep,
        failed_generation: u64,
    ) -> Result<Option<RecoveryStep>, HsmError> {
        loop {
            let next = match step {
                RecoveryStep::Reopen => return Ok(Some(RecoveryStep::Relogin)),
                RecoveryStep::Relogin => Some(RecoveryStep::Reinitialize),
                RecoveryStep::Reinitialize => None,
            };
            match (self.hsm.recover(step, failed_generation), next) {
                (Ok(()), next) => return Ok(next),
                (Err(Fault::Permanent(error)), _) => return Err(error),
                (Err(_), Some(next)) => step = next,
                (Err(fault), None) => return Err(fault.into_error()),
            }
        }
    }
}

fn first_step(fault: &Fault) -> RecoveryStep {
    match fault {
        Fault::Session(_)
        | Fault::SessionLimit(_)
        | Fault::DecryptFailed(_)
        | Fault::Mismatch(_)
        | Fault::Permanent(_) => RecoveryStep::Reopen,
        Fault::Missing(_) | Fault::Login(_) => RecoveryStep::Relogin,
        Fault::Device(_) => RecoveryStep::Reinitialize,
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::fake::FakeToken;

    fn test_deadline() -> Instant {
        Instant::now() + Duration::from_mins(1)
    }

    /// Runs an HSM call that fails with each of `faults` in turn and then succeeds. Returns the
    /// result, the recovery steps taken, and the number of sessions opened.
    fn run_with_faults(faults: &[Fault]) -> (Result<(), HsmError>, Vec<RecoveryStep>, usize) {
        let fake = Arc::new(FakeToken::default());
        fake.fail_with(faults);
        let mut worker = Worker::new(Arc::clone(&fake) as Arc<dyn Hsm>);
        let result = worker.run(test_deadline(), &mut |session| session.random(1).map(drop));
        (result, fake.recoveries(), fake.sessions())
    }

    #[test]
    fn each_fault_has_a_first_step_and_continues_from_there() {
        use RecoveryStep::{Reinitialize, Relogin};
        let session = || Fault::Session("lost".to_owned());
        let login = || Fault::Login("out".to_owned());
        let device = || Fault::Device("broken".to_owned());
        let gone = || Fault::Missing(HsmError::NoIdentity);
        let full = || Fault::SessionLimit("SESSION_COUNT".to_owned());
        let cases: [(&[Fault], &[RecoveryStep], usize); 8] = [
            (&[], &[], 1),
            (&[session()], &[], 2),
            (&[full()], &[], 2),
            (&[login()], &[Relogin], 2),
            (&[gone()], &[Relogin], 2),
            (&[device()], &[Reinitialize], 2),
            (&[session(), session(), session()], &[Relogin, Reinitialize], 4),
            (&[gone(), gone()], &[Relogin, Reinitialize], 3),
        ];
        for (faults, steps, sessions) in cases {
            let expected = (Ok(()), steps.to_vec(), sessions);
            assert_eq!(run_with_faults(faults), expected, "{faults:?}");
        }
    }

    #[test]
    fn recovery_ends_after_the_last_step() {
        let fault = || Fault::Device("broken".to_owned());
        let (result, steps, _) = run_with_faults(&[fault(), fault()]);
        assert_eq!(result, Err(HsmError::Device("broken".to_owned())));
        assert_eq!(steps, [RecoveryStep::Reinitialize]);
    }

    #[test]
    fn session_limit_triggers_no_recovery() {
        let fault = || Fault::SessionLimit("SESSION_COUNT".to_owned());
        let (result, steps, _) = run_with_faults(&[fault(), fault()]);
        assert_eq!(result, Err(HsmError::Device("SESSION_COUNT".to_owned())));
        assert_eq!(steps, []);
    }

    #[test]
    fn permanent_fault_is_not_retried() {
        let (result, steps, sessions) = run_with_faults(&[Fault::Permanent(HsmError::Integrity)]);
        assert_eq!((result, steps, sessions), (Err(HsmError::Integrity), Vec::new(), 1));
    }

    #[test]
    fn a_deadline_ends_the_recovery() {
        let fake = Arc::new(FakeToken::default());
        fake.fail_with(&[Fault::Device("slow".to_owned())]);
        let mut worker = Worker::new(Arc::clone(&fake) as Arc<dyn Hsm>);
        let result = worker.run(Instant::now(), &mut |session| session.random(1).map(drop));
        assert_eq!(result, Err(HsmError::Device("slow".to_owned())));
        assert!(fake.recoveries().is_empty());
    }

    /// Recovery must stop at a rejected PIN, because the next step would try the same PIN again.
    #[test]
    fn a_refused_pin_ends_the_recovery() {
        let fake = Arc::new(FakeToken::default());
        fake.fail_with(&[Fault::Login("out".to_owned())]);
        let rejection = HsmError::Device("the PIN is wrong".to_owned());
        fake.fail_recovery_with(Fault::Permanent(rejection.clone()));
        let mut worker = Worker::new(Arc::clone(&fake) as Arc<dyn Hsm>);
        let result = worker.run(test_deadline(), &mut |session| session.random(1).map(drop));
        assert_eq!(result, Err(rejection));
        assert_eq!(fake.recoveries(), [RecoveryStep::Relogin]);
    }
}
