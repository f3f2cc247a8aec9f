//! The helper process of a signing token: opens the token, and serves the node's calls until the node
//! closes the connection. It never recovers from a failure, because the node starts a new process.

use std::io::{self, Read, Write};
use std::os::unix::net::UnixStream;
use std::sync::mpsc::{self, Receiver};
use std::sync::{Arc, Mutex};

use cryptoki::slot::{Slot, TokenInfo};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::faults::unusable;
use super::library::Library;
use super::login::Login;
use super::signing_session::SigningSession;
use super::softhsm;
use crate::config::RejectedPinPolicy;
use crate::error::OpenError;
use crate::lock::lock;
use crate::pin::{PinProvider, PinSource, shared_fingerprint};
use crate::signing::{
    Call, FRAME_BYTES_MAX, LogIn, OpenFailure, PinFingerprint, Setup, decode, frame,
};

/// What the threads of all sessions share.
struct Shared {
    login: Login,
    setup: Setup,
    token: TokenInfo,
    calls: Mutex<Receiver<(u64, Call)>>,
    replies: Mutex<UnixStream>,
}

/// Serves the node at the other end of `stream`. Fails if the connection does.
pub fn serve_signing_token(stream: &UnixStream) -> io::Result<()> {
    let setup: Setup = receive(stream)?;
    let (login, token, fingerprint) = match find_token(&setup) {
        Ok(found) => found,
        Err(error) => {
            let failure = failure(&softhsm::explain(&setup.module, error));
            return send(stream, &Err::<PinFingerprint, _>(failure));
        }
    };
    send(stream, &Ok::<_, OpenFailure>(fingerprint))?;
    let (queue, calls) = mpsc::channel();
    let replies = Mutex::new(stream.try_clone()?);
    let shared = Arc::new(Shared { login, setup, token, calls: Mutex::new(calls), replies });
    let serve = || {
        let LogIn { is_forced } = receive(stream)?;
        let sessions = start_sessions(&shared, is_forced);
        send(stream, &sessions.map_err(|error| failure(&error)))?;
        while queue.send(receive(stream)?).is_ok() {}
        Ok(())
    };
    let result = serve();
    shared.login.close();
    result
}

fn find_token(setup: &Setup) -> Result<(Login, TokenInfo, PinFingerprint), OpenError> {
    let source = PinSource::File(setup.pin_file.clone());
    let mut pins =
        PinProvider::new(source, setup.pin_history_dir.clone(), RejectedPinPolicy::NeverRetry)?;
    let pin = pins.next()?.unwrap_or_default();
    let library = Library::acquire(&setup.module)?;
    let login = Login::new(library, setup.token_label.clone(), setup.serial.clone(), pins);
    let found = login.find().and_then(|(_, token)| {
        let fingerprint = shared_fingerprint(&pin, &setup.token_label)
            .map_err(|error| OpenError::Unusable { reason: error.to_string() })?;
        Ok((token, fingerprint))
    });
    let (token, fingerprint) = found.inspect_err(|_| login.close())?;
    Ok((login, token, fingerprint))
}

/// Logs in, and returns how many sessions the token has granted.
fn start_sessions(shared: &Arc<Shared>, is_forced: bool) -> Result<usize, OpenError> {
    if is_forced {
        shared.login.allow_one_retry();
    }
    let slot = shared.login.ensure()?;
    for number in 0..shared.setup.sessions {
        match start_session(shared, slot) {
            Ok(()) => {}
            Err(error) if number == 0 => return Err(error),
            Err(_) => return Ok(number),
        }
    }
    Ok(shared.setup.sessions)
}

fn start_session(shared: &Arc<Shared>, slot: Slot) -> Result<(), OpenError> {
    let shared = Arc::clone(shared);
    let (report, opened) = mpsc::channel();
    let run = move || {
        let library = shared.login.library();
        let raw = match library.context().open_ro_session_no_drop(slot) {
            Ok(raw) => raw,
            Err(error) => return drop(report.send(Err(unusable(error)))),
        };
        let mut session = SigningSession::new(raw, &shared.token, shared.setup.objects.as_deref());
        let checked = session.check();
        let _ =
            report.send(checked.map_err(|error| OpenError::Unusable { reason: error.to_string() }));
        loop {
            let Ok((number, call)) = lock(&shared.calls).recv() else { return };
            let _call = library.call();
            let result = session.run(&call);
            if send(&lock(&shared.replies), &(number, result)).is_err() {
                return;
            }
        }
    };
    let failed = |reason: String| OpenError::Unusable { reason };
    let thread = std::thread::Builder::new().name("signing-session".into()).spawn(run);
    thread.map_err(|error| failed(error.to_string()))?;
    opened.recv().map_err(|error| failed(error.to_string()))?
}

fn failure(error: &OpenError) -> OpenFailure {
    OpenFailure { reason: error.to_string(), is_pin_rejected: *error == OpenError::WrongPin }
}

fn send<T: Serialize>(mut stream: &UnixStream, message: &T) -> io::Result<()> {
    stream.write_all(&frame(message)?)
}

fn receive<T: DeserializeOwned>(mut stream: &UnixStream) -> io::Result<T> {
    let mut length = [0; 4];
    stream.read_exact(&mut length)?;
    let mut body = vec![0; (u32::from_be_bytes(length) as usize).min(FRAME_BYTES_MAX)];
    stream.read_exact(&mut body)?;
    decode(&body)
}
