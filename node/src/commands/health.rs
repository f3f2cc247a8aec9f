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

fn is_healthy(phase: &str, is_ready: bool, required: Required) -> bool {
    match required {
        Required::Ready => is_ready,
        Required::Serving => is_ready && phase == "serving",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_joining_node_can_be_ready_but_is_not_serving() {
        for (phase, ready, expected) in [
            ("serving", true, [true, true]),
            ("serving", false, [false, false]),
            ("joining", true, [true, false]),
            ("joining", false, [false, false]),
            ("uninitialised", false, [false, false]),
        ] {
            let verdicts = [Required::Ready, Required::Serving]
                .map(|required| is_healthy(phase, ready, required));
            assert_eq!(verdicts, expected, "{phase} {ready}");
        }
    }
}
