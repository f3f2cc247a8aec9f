//! One signing token of this node: starts its helper process, logs in, and starts again after a failure.

use std::collections::BTreeMap;
use std::io;
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::pin::pin;
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use hsm::HsmError;
use hsm::signing::{Call, CallError, LogIn, OpenFailure, PinFingerprint, Reply, Setup};
use model_types::{Name, Namespace};
use pipeline::LocalState;
use tokio::net::UnixStream;
use tokio::process::{Child, Command};
use tokio::sync::{Notify, mpsc, oneshot, watch};
use tokio::time::{sleep, timeout};

use crate::connection::{Connection, WAITING_MAX, helper_failure, receive, send, too_many_calls};
use crate::login::{LoginDecision, ReportedRejections, TokenStatus};
use crate::members::{Members, statuses};
use crate::metrics::HEALTHY;

/// The delays between successive attempts to open the token.
const BACKOFF: [Duration; 3] =
    [Duration::from_millis(200), Duration::from_secs(1), Duration::from_secs(3)];
/// How long loading the module and logging in may each take. Ending a login twice blocks the PIN.
const OPEN_TIMEOUT: Duration = Duration::from_mins(1);
/// How long one member's login may keep the others from theirs.
const LOGIN_TURN: Duration = Duration::from_secs(10);
/// Times a number from 1 to 8, the wait for another member's login.
const LOGIN_DELAY: Duration = Duration::from_millis(40);
/// How long a call waits for a token that is being opened.
const OPENING_WAIT: Duration = Duration::from_secs(2);
/// How long a helper may take to close its sessions before it is killed.
const EXIT_TIMEOUT: Duration = Duration::from_secs(1);

/// A `[signing_tokens.NAME]` section of the node's configuration.
#[derive(Clone, Debug, PartialEq)]
pub struct TokenSettings {
    pub name: Name,
    /// The namespaces whose keys may use the token.
    pub namespaces: Vec<Namespace>,
    pub setup: Setup,
    /// How long the token may leave a call waiting without responding to any.
    pub deadline: Duration,
    /// Further variables for the module.
    pub environment: BTreeMap<String, String>,
}

/// The command that calls [`hsm::signing::serve`] with its standard input.
#[derive(Clone, Debug)]
pub struct HelperCommand {
    pub program: PathBuf,
    pub arguments: &'static [&'static str],
}

#[derive(Clone, Debug)]
enum State {
    Starting,
    LoggingIn(PinFingerprint),
    /// Has the fingerprint while this node presents the PIN for a signature.
    Ready(Arc<OpenToken>, Option<PinFingerprint>),
    Failed(Failure),
}

#[derive(Debug)]
struct OpenToken {
    connection: Connection,
    /// The calls with keys that need the PIN for each signature.
    pin_calls: mpsc::Sender<(Call, oneshot::Sender<Result<Reply, CallError>>)>,
}

#[derive(Clone, Debug)]
struct Failure {
    reason: String,
    rejected_pin: Option<PinFingerprint>,
}

impl From<String> for Failure {
    fn from(reason: String) -> Self {
        Self { reason, rejected_pin: None }
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        helper_failure(&error).into()
    }
}

#[derive(Debug)]
pub(crate) struct LocalToken {
    settings: TokenSettings,
    state: watch::Sender<State>,
    /// Whether an operator has asked to try a rejected PIN once more.
    is_retry_requested: AtomicBool,
    retry_now: Notify,
}

impl LocalToken {
    pub(crate) fn new(settings: TokenSettings) -> Self {
        let state = watch::Sender::new(State::Starting);
        Self { settings, state, is_retry_requested: false.into(), retry_now: Notify::new() }
    }

    pub(crate) fn status(&self) -> TokenStatus {
        match &*self.state.borrow() {
            State::Ready(_, None) => TokenStatus::Ready,
            State::LoggingIn(pin) | State::Ready(_, Some(pin)) => TokenStatus::LoggingIn(*pin),
            State::Failed(Failure { rejected_pin: Some(pin), .. }) => {
                TokenStatus::PinRejected(*pin)
            }
            State::Starting | State::Failed(_) => TokenStatus::Unavailable,
        }
    }

    /// Why this node cannot use the token.
    pub(crate) fn problem(&self) -> Option<String> {
        let State::Failed(failure) = &*self.state.borrow() else { return None };
        Some(failure.reason.clone())
    }

    pub(crate) async fn call(&self, namespace: &Namespace, call: Call) -> Result<Reply, CallError> {
        if !self.settings.namespaces.contains(namespace) {
            let reason = format!("the token's `namespaces` do not include {namespace}");
            return Err(CallError::Denied(reason));
        }
        let _ = timeout(OPENING_WAIT, self.opened()).await;
        let state = self.state.borrow().clone();
        match state {
            State::Ready(open, _) => match open.connection.call(call.clone()).await {
                Err(CallError::NeedsPin) => {
                    let (reply, result) = oneshot::channel();
                    open.pin_calls.try_send((call, reply)).map_err(|_| too_many_calls())?;
                    let cause = || self.problem().unwrap_or_else(|| "the token has failed".into());
                    result.await.map_err(|_| CallError::TokenFailed(cause()))?
                }
                result => result,
            },
            State::Failed(failure) => Err(CallError::TokenFailed(failure.reason)),
            State::Starting | State::LoggingIn(_) => {
                Err(CallError::TokenFailed("the token is being opened".into()))
            }
        }
    }

    /// Unless the token works, opens it now, even with a PIN that it has rejected.
    pub(crate) async fn retry_pin(&self) -> Result<(), HsmError> {
        self.opened().await;
        if self.problem().is_some() {
            self.is_retry_requested.store(true, Ordering::Relaxed);
            self.retry_now.notify_one();
            let has_begun = |_: &State| !self.is_retry_requested.load(Ordering::Relaxed);
            let _ = self.state.subscribe().wait_for(has_begun).await;
            self.opened().await;
        }
        let Some(problem) = self.problem() else { return Ok(()) };
        Err(HsmError::Device(format!("the signing token {}: {problem}", self.settings.name)))
    }

    /// Waits until the current attempt to open the token has ended.
    pub(crate) async fn opened(&self) {
        let has_ended = |state: &State| matches!(state, State::Ready(..) | State::Failed(_));
        let _ = self.state.subscribe().wait_for(has_ended).await;
    }

    /// Keeps the token open. Never returns.
    pub(crate) async fn run(
        &self,
        helper: &HelperCommand,
        members: &dyn Members,
        local: &LocalState,
    ) {
        let mut rejections = ReportedRejections::default();
        let mut failures = 0;
        self.set_state(State::Starting);
        loop {
            let is_forced = self.is_retry_requested.swap(false, Ordering::Relaxed);
            if is_forced {
                self.set_state(State::Starting);
            }
            match self.spawn(helper) {
                Ok((mut child, mut stream)) => {
                    let mut login =
                        Login { members, local, rejections: &mut rejections, is_forced };
                    match self.open(&mut stream, &mut login).await {
                        Ok((sessions, pin)) => {
                            failures = 0;
                            login.is_forced = false;
                            self.serve(&mut stream, sessions, pin, &mut login).await;
                        }
                        Err(failure) => self.set_state(State::Failed(failure)),
                    }
                    drop(stream);
                    let _ = timeout(EXIT_TIMEOUT, child.wait()).await;
                }
                Err(error) => {
                    let reason = format!("cannot start a process for the module: {error}");
                    self.set_state(State::Failed(reason.into()));
                }
            }
            let _ = timeout(BACKOFF[failures], self.retry_now.notified()).await;
            failures = (failures + 1).min(BACKOFF.len() - 1);
        }
    }

    fn spawn(&self, helper: &HelperCommand) -> io::Result<(Child, UnixStream)> {
        // Modules print to standard output, so the messages use a socket.
        let (ours, theirs) = std::os::unix::net::UnixStream::pair()?;
        ours.set_nonblocking(true)?;
        let mut command = Command::new(&helper.program);
        command.args(helper.arguments).envs(&self.settings.environment).kill_on_drop(true);
        let child = command.stdin(OwnedFd::from(theirs)).stdout(Stdio::null()).spawn()?;
        Ok((child, UnixStream::from_std(ours)?))
    }

    /// Finds the token and logs in. Returns the number of sessions, and the PIN's fingerprint.
    async fn open(
        &self,
        stream: &mut UnixStream,
        login: &mut Login<'_>,
    ) -> Result<(usize, PinFingerprint), Failure> {
        let (mut reader, mut writer) = stream.split();
        let late = |_| Failure::from(format!("the token did not respond in {OPEN_TIMEOUT:?}"));
        send(&mut writer, &self.settings.setup).await?;
        let found: Result<PinFingerprint, OpenFailure> =
            timeout(OPEN_TIMEOUT, receive(&mut reader)).await.map_err(late)??;
        let pin = found.map_err(|failure| self.explain(&failure))?;
        // The helper's history will reject the PIN again, and other members must keep seeing that.
        let is_rejected = self.status() == TokenStatus::PinRejected(pin);
        if !is_rejected {
            self.await_turn(pin, login, |pin| pin.map_or(State::Starting, State::LoggingIn))
                .await?;
        }
        send(&mut writer, &LogIn { is_forced: login.is_forced }).await?;
        let end_turn = async {
            sleep(LOGIN_TURN).await;
            self.set_state(State::Failed(String::from("the login takes long").into()));
            std::future::pending().await
        };
        let sessions: Result<usize, OpenFailure> = tokio::select! {
            received = timeout(OPEN_TIMEOUT, receive(&mut reader)) => received.map_err(late)??,
            never = end_turn => never,
        };
        sessions.map(|sessions| (sessions, pin)).map_err(|failure| Failure {
            reason: self.explain(&failure),
            rejected_pin: failure.is_pin_rejected.then_some(pin),
        })
    }

    /// Serves calls, and returns in the state `Failed`.
    ///
    /// A signature that needs the PIN is a login, for which the members take turns. This task holds
    /// the turn, so that a request that is cancelled cannot give it up before the token has responded.
    async fn serve(
        &self,
        stream: &mut UnixStream,
        sessions: usize,
        pin: PinFingerprint,
        login: &mut Login<'_>,
    ) {
        let (connection, queue) = Connection::new(sessions);
        let (pin_calls, mut waiting) = mpsc::channel(WAITING_MAX);
        let open = Arc::new(OpenToken { connection, pin_calls });
        let ready = |pin| State::Ready(Arc::clone(&open), pin);
        self.set_state(ready(None));
        // Dropping this future fails the waiting calls, which then read the cause from the state. It is
        // pinned here so that it is dropped only after the state has become `Failed`.
        let mut serve_pin_calls = pin!(async {
            loop {
                let (call, reply) = waiting.recv().await.expect("`open` has a sender");
                if reply.is_closed() {
                    continue;
                }
                if let Err(failure) = self.await_turn(pin, login, ready).await {
                    drop(reply.send(Err(CallError::TokenFailed(failure.reason.clone()))));
                    return failure;
                }
                drop(reply.send(open.connection.call_with_pin(call).await));
                self.set_state(ready(None));
            }
        });
        let failure = tokio::select! {
            failure = &mut serve_pin_calls => failure,
            cause = open.connection.serve(queue, stream, self.settings.deadline) => Failure {
                reason: cause.to_string(),
                rejected_pin: matches!(cause, CallError::PinRejected(_)).then_some(pin),
            },
        };
        self.set_state(State::Failed(failure));
    }

    /// Returns once this node may try `pin`. `state` makes the state that announces the attempt, or
    /// withdraws it.
    async fn await_turn(
        &self,
        pin: PinFingerprint,
        login: &mut Login<'_>,
        state: impl Fn(Option<PinFingerprint>) -> State,
    ) -> Result<(), Failure> {
        let Login { members, local, rejections, is_forced } = login;
        let mut is_announced = false;
        loop {
            let statuses = statuses(*members, &self.settings.name).await;
            match rejections.decide(pin, &members.others(), &statuses) {
                LoginDecision::Blocked(node) if !*is_forced => {
                    return Err(format!(
                        "the token has rejected this PIN on {}, so it is not tried here: correct \
                         the PIN file, or run `strongroom hsm retry-pin` there",
                        local.node_label(node)
                    )
                    .into());
                }
                LoginDecision::Proceed | LoginDecision::Blocked(_) if is_announced => return Ok(()),
                LoginDecision::Proceed | LoginDecision::Blocked(_) => {
                    self.set_state(state(Some(pin)));
                    is_announced = true;
                }
                LoginDecision::Wait => {
                    self.set_state(state(None));
                    is_announced = false;
                    let random = local.environment().random_id().map_or(0, |id| id[0]);
                    sleep(LOGIN_DELAY * u32::from(1 + random % 8)).await;
                }
            }
        }
    }

    /// The errors of a token name the settings of `[hsm]`, which this section has too.
    fn explain(&self, failure: &OpenFailure) -> String {
        let section = format!("signing_tokens.{}.", self.settings.name);
        failure
            .reason
            .replace("`hsm.", &format!("`{section}"))
            .replace("[hsm.", &format!("[{section}"))
    }

    fn set_state(&self, state: State) {
        HEALTHY.of(&[&self.settings.name]).set(matches!(state, State::Ready(..)));
        self.state.send_replace(state);
    }
}

/// What one attempt to log in needs to agree with the other members.
struct Login<'a> {
    members: &'a dyn Members,
    local: &'a LocalState,
    rejections: &'a mut ReportedRejections,
    is_forced: bool,
}
