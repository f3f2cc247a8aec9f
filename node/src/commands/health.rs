//! `strongroom health`: a health check for containers without a shell. Exits with 0 if the node is
//! ready for requests, which a joining node can be, because it forwards them.

use std::path::PathBuf;
use std::process::ExitCode;

use super::shared::{CONFIG, admin_at, exit_code, text};

#[derive(clap::Args, Debug)]
pub(crate) struct Health {
    /// The configuration file of the local node
    #[arg(long, value_name = "F", env = CONFIG)]
    config: PathBuf,
    /// Succeed only in the phase `serving`, and not while the node is still joining
    #[arg(long)]
    serving: bool,
}

pub(crate) async fn run(Health { config, serving }: Health) -> ExitCode {
    let required = if serving { Required::Serving } else { Required::Ready };
    let phase = async {
        let node = admin_at(&config)?.node().await?;
        cli::print(&node.phase).map_err(text)?;
        match (&*node.phase, node.note) {
            _ if is_healthy(&node.phase, node.ready, required) => Ok(()),
            (phase, None) => Err(format!("the node is {phase}")),
            (phase, Some(reason)) => Err(format!("the node is {phase}: {reason}")),
        }
    };
    exit_code(phase.await)
}

#[derive(Clone, Copy)]
enum Required {
    Ready,
    Serving,
}

/// `ready` is `None` if the server is too old to report it.
fn is_healthy(phase: &str, ready: Option<bool>, required: Required) -> bool {
    let is_serving = phase == "serving";
    let is_ready = ready.unwrap_or(is_serving);
    match required {
        Required::Ready => is_ready,
        Required::Serving => is_ready && is_serving,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_joining_node_can_be_ready_but_is_not_serving() {
        for (phase, ready, expected) in [
            ("serving", Some(true), [true, true]),
            ("serving", None, [true, true]),
            ("serving", Some(false), [false, false]),
            ("joining", Some(true), [true, false]),
            ("joining", None, [false, false]),
            ("uninitialised", Some(false), [false, false]),
        ] {
            let verdicts = [Required::Ready, Required::Serving]
                .map(|required| is_healthy(phase, ready, required));
            assert_eq!(verdicts, expected, "{phase} {ready:?}");
        }
    }
}
