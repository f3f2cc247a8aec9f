//! The `cluster promote` and `cluster demote` commands, which move a node between voter and standby.

use clap::Args;
use client::{Client, Error};
use wire::Code;

use crate::CliError;
use crate::admin::node::{NodeArgument, NodeScope};
use crate::display::output::{confirm, notice};

#[derive(Args, Debug)]
pub struct ChangeRole {
    /// The name or the id of the node
    node: NodeArgument,
    /// Do not ask for confirmation, even if the change lowers the fault tolerance
    #[arg(long, short)]
    yes: bool,
}

#[derive(Clone, Copy)]
pub(crate) enum NewRole {
    Voter,
    Standby,
}

impl ChangeRole {
    pub(crate) async fn run(self, client: &Client, role: NewRole) -> Result<(), CliError> {
        let node = self.node.resolve(client, NodeScope::Members).await?;
        let id = node.id.0;
        let change = async |force| match role {
            NewRole::Voter => client.promote_node(id, force).await,
            NewRole::Standby => client.demote_node(id, force).await,
        };
        match change(false).await {
            Err(Error::Problem(problem)) if problem.code == Code::WrongState => {
                // Ask only if the fault tolerance is the sole obstacle.
                match role {
                    NewRole::Voter => client.check_promotion(id).await?,
                    NewRole::Standby => client.check_demotion(id).await?,
                }
                notice(problem.detail.unwrap_or_default());
                confirm("Change its role anyway?", self.yes)?;
                change(true).await?;
            }
            result => result?,
        }
        notice(match role {
            NewRole::Voter => format!("{node} is a voter"),
            NewRole::Standby => format!("{node} is a standby"),
        });
        Ok(())
    }
}
