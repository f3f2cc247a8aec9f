//! Workloads that log in with a secret. A machine is named by its name or its id.

use wire::{CreateMachine, CreateMachineSecret, CreatedMachineSecret, Machine, Machines};

use super::Call;
use crate::request::encode;
use crate::{Answered, Client, Error, Request};

const MACHINES: &str = "/v1/machines";

impl Client {
    pub fn create_machine(&self, body: &CreateMachine) -> Call<'_, Machine> {
        self.value(self.posting(MACHINES.to_owned(), body))
    }

    /// All machines, page by page, without their secrets.
    pub fn machines(&self) -> Call<'_, Vec<Machine>> {
        self.all(Request::get(MACHINES), |page: Machines| (page.machines, page.next_page_token))
    }

    pub fn machine(&self, machine: &str) -> Call<'_, Machine> {
        self.value(Ok(Request::get(path(machine, ""))))
    }

    /// Its secrets and sessions end with it.
    pub async fn revoke_machine(&self, machine: &str) -> Result<(), Error> {
        self.delete(&path(machine, "")).await
    }

    pub fn create_machine_secret(
        &self,
        machine: &str,
        body: &CreateMachineSecret,
    ) -> Call<'_, Answered<CreatedMachineSecret>> {
        self.answered(self.posting(path(machine, "/secrets"), body))
    }

    pub async fn revoke_machine_secret(&self, machine: &str, id: &str) -> Result<(), Error> {
        self.delete(&path(machine, &format!("/secrets/{}", encode(id)))).await
    }
}

fn path(machine: &str, rest: &str) -> String {
    format!("{MACHINES}/{}{rest}", encode(machine))
}
