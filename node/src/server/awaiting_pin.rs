//! Opens the server's HSM, and waits for a new PIN if the configured one is rejected.
//!
//! The server keeps running meanwhile: a restart would not help, and a running node can report the
//! problem.

use hsm::{NodeKeys, RefusedPin, Slot};
use tokio::net::TcpListener;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use super::failure::Failure;
use super::listeners::Serving;
use super::membership::MAY_GO;
use super::waiting::Waiting;
use crate::admin::{self, AWAITING_PIN, Admin, Ask, Refused, Stage};
use crate::config::Config;
use crate::data_dir::{DataDir, Local};
use crate::logging::say_last;
use crate::slot::{self, PinFileWatch};
use crate::tls::Certificate;

/// The server's resources that exist before its HSM is open.
pub(super) struct Slotless<'a> {
    pub(super) config: &'a Config,
    pub(super) dir: &'a DataDir,
    pub(super) local: Option<&'a Local>,
    pub(super) api: &'a TcpListener,
    pub(super) connections_max: usize,
    pub(super) certificate: &'a Certificate,
    pub(super) asks: &'a mpsc::Sender<Ask>,
}

/// Opens the HSM, waiting for a correct PIN if needed. Returns `None` on shutdown.
pub(super) async fn open_slot(
    node: &Slotless<'_>,
    asked: &mut mpsc::Receiver<Ask>,
    stop: &CancellationToken,
) -> Result<Option<(Slot, NodeKeys)>, Failure> {
    let mut pin_file = PinFileWatch::new(node.config);
    let mut why = match slot::open(node.config).await {
        Err(error) if error.is_about_pin() => error.to_string(),
        opened => return Ok(Some(opened?)),
    };
    say_last(format_args!("strongroom server: {why}"));
    let answering = Answering::begin(node)?;
    let opened = loop {
        warn!(why, "the node waits for another PIN");
        answering.stage.send_modify(|stage| stage.note = Some(why.clone()));
        let (refused_pin, answer) = tokio::select! {
            () = stop.cancelled() => break None,
            () = pin_file.changed() => (RefusedPin::Withhold, None),
            answer = asked_to_retry(asked, &why) => (RefusedPin::PresentOnce, Some(answer)),
        };
        let opened = slot::open_with(node.config, refused_pin).await;
        if let Some(answer) = answer {
            let told = opened.as_ref().map(drop).map_err(|error| Refused::new(error.to_string()));
            let _ = answer.send(told);
        }
        match opened {
            // Keep waiting if the PIN file is unreadable, because it may be half written.
            Err(error) if error.is_about_pin() || error.is_about_pin_file() => {
                why = error.to_string();
            }
            opened => break Some(opened?),
        }
    };
    answering.end().await;
    if opened.is_some() {
        info!("the token took the PIN");
    }
    Ok(opened)
}

/// Waits for a `retry-pin` request, replying to other admin requests in the meantime.
async fn asked_to_retry(
    asked: &mut mpsc::Receiver<Ask>,
    why: &str,
) -> oneshot::Sender<Result<(), Refused>> {
    while let Some(ask) = asked.recv().await {
        match ask {
            Ask::RetryPin(answer) => return answer,
            Ask::Leave(answer) => drop(answer.send(Ok(MAY_GO))),
            ask @ (Ask::Prepare(_)
            | Ask::Found(..)
            | Ask::Join(..)
            | Ask::Claim(..)
            | Ask::NextRecovery(_)
            | Ask::RecoverAccess(..)
            | Ask::EndDoubt(_)) => {
                ask.refuse(why);
            }
        }
    }
    std::future::pending().await
}

/// The temporary API and admin listeners that run until the HSM is open.
struct Answering {
    stage: watch::Sender<Stage>,
    api: Serving,
    admin: JoinHandle<()>,
}

impl Answering {
    fn begin(node: &Slotless<'_>) -> Result<Self, Failure> {
        let Slotless { config, dir, local, api, connections_max, certificate, asks } = node;
        if config.tls.is_none() {
            // Use the saved cluster-issued certificate, if there is one, because clients trust it.
            let files = dir.certificate();
            let _ = certificate.replace_from_files(&files.certificate, &files.key);
        }
        let node_id = local.map(|local| local.node.0);
        let (stage, seen) =
            watch::channel(Stage { phase: AWAITING_PIN, node_id, ..Stage::default() });
        let admin = Admin {
            name: config.name.clone(),
            fingerprint: String::new(),
            unattended: config.bootstrap.is_some(),
            stage: seen,
            asks: (*asks).clone(),
        };
        let waiting = Waiting {
            kind: slot::kind(config),
            slot: None,
            stage: stage.subscribe(),
            connections_max: *connections_max,
        };
        let api = waiting.serve(api, certificate, &config.api_proxies)?;
        let admin = admin::spawn(admin::socket(&config.data_dir), admin);
        Ok(Self { stage, api, admin })
    }

    async fn end(self) {
        self.admin.abort();
        self.api.end().await;
    }
}
