//! The server's lifecycle: open its resources, bootstrap or join a cluster, assemble the services,
//! serve, and drain.

mod admin_requests;
mod api_probe;
mod assemble;
mod auto_bootstrap;
mod awaiting_pin;
mod bootstrap_files;
mod certificate;
mod descriptors;
mod drain;
mod failure;
mod joining;
mod listeners;
mod membership;
mod metrics_listener;
mod node;
mod open;
mod peer_router;
mod recovery;
mod seeds;
mod serve;
mod signals;
mod stage;
mod waiting;

use std::pin::pin;
use std::process::ExitCode;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tracing::{error, info, warn};

use crate::commands::Sysexits;
use crate::config::Config;
use crate::environment;
use crate::logging::{self, say_last};
use assemble::assemble;
use drain::drain;
use failure::Failure;
use membership::belong;
use node::Begin;
use open::{Opened, open};
use serve::{Stopped, serve, until_ended};
use signals::{end_on_signals, reload_on_hangup, watch_log};

/// The time limit for a graceful shutdown after a panic.
const AFTER_PANIC: Duration = Duration::from_secs(15);
/// How long shutdown waits for calls in progress in the PKCS#11 module.
const SLOT: Duration = Duration::from_secs(5);

pub(crate) async fn run(
    config: Config,
    sysexits: Sysexits,
    panicked: watch::Receiver<Option<String>>,
) -> ExitCode {
    let stop = CancellationToken::new();
    tokio::spawn(end_on_panic(panicked.clone(), stop.clone()));
    let mut living = Box::pin(live(config, sysexits, &stop, &panicked));
    let lived = panics::contain_future(living.as_mut()).await;
    let lived = lived.unwrap_or_else(|panicked| Err(Failure::Panicked(panicked.0)));
    let unhandled = panicked.borrow().clone();
    let failure = match lived {
        Ok(Stopped::Told) => match unhandled {
            Some(what) => Failure::Panicked(what),
            None => return ExitCode::SUCCESS,
        },
        Ok(Stopped::ShutOut(why)) => Failure::Removed(why),
        Ok(Stopped::Replaced | Stopped::Removed | Stopped::Stillborn) => {
            logging::end();
            Failure::NotAgain(environment::again())
        }
        Err(failure) => failure,
    };
    error!(why = %failure, "the server stops");
    say_last(format_args!("strongroom server: {failure}"));
    sysexits.code(failure.ending())
}

async fn end_on_panic(mut panicked: watch::Receiver<Option<String>>, stop: CancellationToken) {
    if panicked.wait_for(Option::is_some).await.is_ok() {
        stop.cancel();
    }
}

async fn live(
    config: Config,
    sysexits: Sysexits,
    stop: &CancellationToken,
    panicked: &watch::Receiver<Option<String>>,
) -> Result<Stopped, Failure> {
    end_on_signals(stop)?;
    let Some(opened) = open(config, stop).await? else { return Ok(Stopped::Told) };
    let slot = opened.node.slot.clone();
    let lived = Box::pin(serve_as_member(opened, sysexits, stop, panicked)).await;
    // Close the HSM on every exit path: exiting while a thread is inside a PKCS#11 module can crash
    // the process.
    let _ = timeout(SLOT, slot.close()).await;
    lived
}

async fn serve_as_member(
    opened: Opened,
    sysexits: Sysexits,
    stop: &CancellationToken,
    panicked: &watch::Receiver<Option<String>>,
) -> Result<Stopped, Failure> {
    let Opened { node, local, api, peers, mut asked } = opened;
    reload_on_hangup(node.config.clone(), node.certificate.clone(), node.warnings.clone())?;
    tokio::spawn(watch_log(node.warnings.clone(), stop.clone()));
    let begin = match local {
        Some(local) => Some(Begin::Resume(local)),
        None => belong(&node, (&api, &peers), &mut asked, stop).await?,
    };
    let Some(begin) = begin else { return Ok(Stopped::Told) };
    let member = assemble(&node, begin, peers).await?;
    let running = serve(&node, &member, api)?;
    let stopped = {
        let living = pin!(until_ended(&node, &member, asked, sysexits, stop));
        match panics::contain_future(living).await {
            // After a fatal replica error, skip the drain and stop as if crashed.
            Ok(ended) => Ok(ended?),
            Err(panicked) => Err(Failure::Panicked(panicked.0)),
        }
    };
    let local = member.local.clone();
    let draining = drain(node.slot.clone(), member, running);
    if stopped.is_err() || panicked.borrow().is_some() {
        // Bound the drain, which could wait forever for the task that panicked.
        let _ = timeout(AFTER_PANIC, draining).await;
    } else {
        draining.await;
    }
    let stopped = stopped?;
    match stopped {
        Stopped::Told | Stopped::Replaced | Stopped::ShutOut(_) => {}
        Stopped::Removed => {
            node.dir.leave(&local)?;
            info!(node = %local.node, "this node was removed: its data is put aside, and it joins anew");
        }
        Stopped::Stillborn => {
            node.dir.give_up()?;
            warn!(
                cluster = %local.cluster,
                "a volume was lost during bootstrap, before the cluster was used: it is given \
                 up, and the expected members will bootstrap a new one"
            );
        }
    }
    Ok(stopped)
}
