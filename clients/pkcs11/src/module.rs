//! The state of the library between `C_Initialize` and `C_Finalize`: its sessions and handles.
//!
//! A function locks the state to copy or take what it needs, calls the cluster without the lock, and
//! locks it again to store the result.

mod handles;
mod objects;
mod operations;
mod sessions;

use std::collections::BTreeMap;
use std::io::Write;
use std::sync::Arc;

use cryptoki_sys::*;

use self::handles::Handles;
pub(crate) use self::objects::*;
pub(crate) use self::operations::*;
use self::sessions::Session;
pub(crate) use self::sessions::{
    close_all_sessions, close_session, log_in, log_out, open_session, session_info,
};
use crate::cluster::Cluster;
use crate::config::{Environment, Settings};
use crate::error::{Result, ensure, error};
use crate::fork::ForkSafeMutex;
use crate::{info, log};

static MODULE: ForkSafeMutex<Option<Module>> = ForkSafeMutex::new(None);
/// What this process has inherited through a `fork`. It outlives `C_Finalize`, which OpenSSL's
/// pkcs11-provider calls in each child before it initializes the library again.
static INHERITED: ForkSafeMutex<Option<Inherited>> = ForkSafeMutex::new(None);

/// The values of the variables that choose between the sources of settings.
type SettingsSource = [Option<String>; 2];

#[derive(Clone)]
struct Inherited {
    source: SettingsSource,
    cluster: Arc<Cluster>,
}

struct Module {
    /// The process that called `C_Initialize`.
    process: u32,
    /// `None` if the library is not configured, in which case its slot is empty.
    cluster: Option<Arc<Cluster>>,
    source: SettingsSource,
    is_logged_in: bool,
    sessions: BTreeMap<CK_SESSION_HANDLE, Session>,
    last_session: CK_SESSION_HANDLE,
    handles: Handles,
}

impl Module {
    fn cluster(&self) -> Result<Arc<Cluster>> {
        self.cluster.clone().ok_or_else(|| error!(CKR_TOKEN_NOT_PRESENT))
    }

    fn inheritance(&self) -> Option<Inherited> {
        let cluster = self.cluster.clone().filter(|_| self.process != std::process::id())?;
        Some(Inherited { source: self.source.clone(), cluster })
    }
}

fn with_module<T>(section: impl FnOnce(&mut Module) -> Result<T>) -> Result<T> {
    MODULE.with(|module| {
        section(module.as_mut().ok_or_else(|| error!(CKR_CRYPTOKI_NOT_INITIALIZED))?)
    })
}

/// The child of a `fork` may call this again, as the specification requires it to. It then keeps the
/// configuration of its parent, because it may have dropped the privileges to read it.
pub(crate) fn initialize(environment: Environment<'_>) -> Result<()> {
    let process = std::process::id();
    let is_new = |module: &Option<Module>| {
        let is_initialized = module.as_ref().is_some_and(|module| module.process == process);
        ensure!(!is_initialized, CKR_CRYPTOKI_ALREADY_INITIALIZED);
        Ok(())
    };
    let inherited = MODULE
        .with(|module| is_new(module).map(|()| module.as_ref().and_then(Module::inheritance)))?;
    let (source, cluster) = match inherited {
        Some(parent) => {
            parent.cluster.forget_pin();
            INHERITED.with(|inherited| *inherited = Some(parent.clone()));
            (parent.source, Some(parent.cluster))
        }
        None => configure_or_inherit(environment).inspect_err(|error| {
            // Applications show only the return code, and the log file may not be known yet.
            drop(writeln!(std::io::stderr(), "libstrongroom_pkcs11: {}", error.cause));
        })?,
    };
    MODULE.with(|module| {
        is_new(module)?;
        // A handle of the parent must not become valid again with another meaning.
        let (last_session, mut handles) =
            module.take().map_or_default(|parent| (parent.last_session, parent.handles));
        handles.remove_session_objects(None);
        let sessions = BTreeMap::new();
        *module = Some(Module {
            process,
            cluster,
            source,
            is_logged_in: false,
            sessions,
            last_session,
            handles,
        });
        Ok(())
    })
}

/// Reads the settings. A child uses those of its parent if it has cleared its environment or can no
/// longer read them, but never in place of other settings that it has chosen.
fn configure_or_inherit(
    environment: Environment<'_>,
) -> Result<(SettingsSource, Option<Arc<Cluster>>)> {
    let source = ["STRONGROOM_PKCS11_CONFIG", "STRONGROOM_ADDR"].map(environment);
    let cluster = match INHERITED.with(|inherited| inherited.clone()) {
        Some(parent) if parent.source == source => match configure(environment) {
            Ok(Some(cluster)) => Some(cluster),
            Ok(None) | Err(_) => Some(parent.cluster),
        },
        Some(parent) if source == [None, None] => return Ok((parent.source, Some(parent.cluster))),
        _ => configure(environment)?,
    };
    Ok((source, cluster))
}

fn configure(environment: Environment<'_>) -> Result<Option<Arc<Cluster>>> {
    let Some(settings) = Settings::load(environment)? else { return Ok(None) };
    log::set_file(settings.log_file.clone());
    Ok(Some(Arc::new(Cluster::new(settings.validate()?)?)))
}

/// Closes the sockets and sends nothing, because applications call this while they exit.
pub(crate) fn finalize() -> Result<()> {
    let module = MODULE.with(Option::take).ok_or_else(|| error!(CKR_CRYPTOKI_NOT_INITIALIZED))?;
    if let Some(parent) = module.inheritance() {
        INHERITED.with(|inherited| *inherited = Some(parent));
    }
    if let Some(cluster) = module.cluster {
        cluster.forget_pin();
        cluster.close_connections();
    }
    Ok(())
}

/// Runs in the child of a `fork`. The sessions stay usable for applications that do not initialize again.
pub(crate) fn after_fork() {
    if let Ok(cluster) = with_module(|module| module.cluster()) {
        cluster.close_connections();
    }
}

pub(crate) fn check_initialized() -> Result<()> {
    with_module(|_| Ok(()))
}

pub(crate) fn has_token(slot: CK_SLOT_ID) -> Result<bool> {
    let has_token = with_module(|module| Ok(module.cluster.is_some()))?;
    ensure!(slot == info::SLOT, CKR_SLOT_ID_INVALID);
    Ok(has_token)
}

pub(crate) fn check_token(slot: CK_SLOT_ID) -> Result<()> {
    ensure!(has_token(slot)?, CKR_TOKEN_NOT_PRESENT);
    Ok(())
}

pub(crate) fn token_info(slot: CK_SLOT_ID) -> Result<CK_TOKEN_INFO> {
    check_token(slot)?;
    with_module(|module| {
        let read_write = module.sessions.values().filter(|session| session.is_read_write).count();
        Ok(info::token(&*module.cluster()?, module.sessions.len(), read_write))
    })
}
