//! API calls for machines: workloads that log in with a secret. A `machine` argument is a name or
//! an id.

use wire::{CreateMachine, CreateMachineSecret, CreatedMachineSecret, Machine, Machines};

use super::Call;
use crate::request::encode;
use crate::{Answered, Client, Error, Request};

const MACHINES: &str = "/v1/machines";

impl Client {
    /// Creates a machine: an identity for a workload that logs in with a secret.
    pub fn create_machine(&self, body: &CreateMachine) -> Call<'_, Machine> {
        self.value(self.post_request(MACHINES.to_owned(), body))
    }

    /// Lists all machines, without their secrets.
    pub fn machines(&self) -> Call<'_, Vec<Machine>> {
        self.all_pages(Request::get(MACHINES), |page: Machines| {
            (page.machines, page.next_page_token)
        })
    }

    /// Returns a machine identity and the metadata of its secrets.
    pub fn machine(&self, machine: &str) -> Call<'_, Machine> {
        self.value(Ok(Request::get(path(machine, ""))))
    }

    /// Revokes a machine, along with its secrets and sessions.
    pub async fn revoke_machine(&self, machine: &str) -> Result<(), Error> {
        self.delete(&path(machine, "")).await
    }

    /// Creates a login secret for a machine. The secret cannot be retrieved again.
    pub fn create_machine_secret(
        &self,
        machine: &str,
        body: &CreateMachineSecret,
    ) -> Call<'_, Answered<CreatedMachineSecret>> {
        self.value_with_head(self.post_request(path(machine, "/secrets"), body))
    }

    /// Revokes one of a machine's login secrets.
    pub async fn revoke_machine_secret(&self, machine: &str, id: &str) -> Result<(), Error> {
        self.delete(&path(machine, &format!("/secrets/{}", encode(id)))).await
    }
}

fn path(machine: &str, rest: &str) -> String {
    format!("{MACHINES}/{}{rest}", encode(machine))
}
