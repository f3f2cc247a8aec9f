//! Machines: workloads without an issuer, which log in with a secret, `srm.<id>.<secret>`.

use model::{
    CreateMachine, CreateSecret, Machine, MachineSecret, Principal, RevokeMachine, RevokeSecret,
    view,
};
use model_types::{MachineId, Name, Right, Span, TokenId};
use pipeline::{Changed, EntityKind, Error, Invocation, Minted, Page, Seen, Sight, mint};
use zeroize::Zeroizing;

use crate::bindings::in_reach;
use crate::escalation::Ceiling;
use crate::validate;
use crate::messages;
use crate::service::{Access, Listed, paged};
use crate::credentials::sessions::SESSION_MAX;
use crate::render;

const SECRET_USUAL: Span = Span::from_hours(24);
const SECRET_MAX: Span = Span::from_hours(24 * 366);

impl Access {
    pub async fn create_machine(
        &self,
        invocation: &mut Invocation,
        new: &messages::CreateMachine,
    ) -> Result<Changed<messages::Machine>, Error> {
        let id = MachineId(self.local.seams().id()?);
        let decide = |sight: &Sight<'_>| {
            Ok(CreateMachine {
                id,
                namespace: sight.request().namespace.clone(),
                name: validate::name("name", &new.name)?,
                session_ttl: validate::span("session_ttl", new.session_ttl, SESSION_MAX, SESSION_MAX)?,
                source: validate::sources(&new.source)?,
                persons: Ceiling::of(sight)?.heirs(),
            })
        };
        Ok(self.change(invocation, decide).await?.map(|machine| show(&machine, &[])))
    }

    pub async fn machines(
        &self,
        invocation: &mut Invocation,
        page: &Page,
    ) -> Result<Listed<messages::Machine>, Error> {
        let look = |sight: &Sight<'_>| {
            let found = view::machines(
                sight,
                &sight.request().namespace,
                page.after.as_deref(),
                page.size + 1,
            )?;
            Ok(paged(
                found.iter().map(|it| show(it, &[])).collect(),
                page,
                |it: &messages::Machine| it.name.clone(),
            ))
        };
        self.read(invocation, look).await
    }

    pub async fn machine(
        &self,
        invocation: &mut Invocation,
        name: &Name,
    ) -> Result<Seen<messages::Machine>, Error> {
        let look = |sight: &Sight<'_>| {
            let machine = named(sight, name)?;
            Ok(show(&machine, &view::secrets(sight, machine.id)?))
        };
        self.read(invocation, look).await
    }

    pub async fn revoke_machine(
        &self,
        invocation: &mut Invocation,
        name: &Name,
    ) -> Result<Changed<()>, Error> {
        let decide = |sight: &Sight<'_>| {
            let machine = view::machine_named(sight, &sight.request().namespace, name)?;
            if let Some(machine) = &machine {
                in_reach(sight, Principal::Machine(machine.id), Right::RevokeMachine)?;
            }
            let expected = sight.request().precondition.expected(machine.map(|it| it.revision));
            Ok(RevokeMachine {
                namespace: sight.request().namespace.clone(),
                name: name.clone(),
                expected,
            })
        };
        self.change(invocation, decide).await
    }

    /// Creates a login secret for a machine. Returns its id and the secret, of which only a hash is
    /// stored.
    pub async fn create_secret(
        &self,
        invocation: &mut Invocation,
        name: &Name,
        new: &messages::CreateMachineSecret,
    ) -> Result<Changed<(TokenId, Zeroizing<String>)>, Error> {
        let Minted { id, text, digest } = mint(self.local.seams(), "srm", "")?;
        let decide = |sight: &Sight<'_>| {
            let (machine, ceiling) = (named(sight, name)?, Ceiling::of(sight)?);
            ceiling.check_secret(machine.id)?;
            if new.uses == Some(0) {
                return Err(Error::invalid_field("uses", "`uses` must be at least 1"));
            }
            Ok(CreateSecret {
                id,
                machine: machine.id,
                digest,
                ttl: validate::span("ttl", new.ttl, SECRET_USUAL, SECRET_MAX)?,
                uses: new.uses,
                source: validate::sources(&new.source)?,
                persons: ceiling.heirs(),
                expected: sight.request().precondition.expected(Some(machine.revision)),
            })
        };
        Ok(self.change(invocation, decide).await?.map(|id| (id, text)))
    }

    pub async fn revoke_secret(
        &self,
        invocation: &mut Invocation,
        name: &Name,
        id: TokenId,
    ) -> Result<Changed<()>, Error> {
        let decide = |sight: &Sight<'_>| {
            let machine = named(sight, name)?.id;
            in_reach(sight, Principal::Machine(machine), Right::RevokeMachine)?;
            Ok(RevokeSecret { machine, id })
        };
        self.change(invocation, decide).await
    }
}

fn named(sight: &Sight<'_>, name: &Name) -> Result<Machine, Error> {
    view::machine_named(sight, &sight.request().namespace, name)?
        .ok_or_else(|| Error::not_found(EntityKind::Machine, format!("the machine {name}")))
}

fn show(machine: &Machine, secrets: &[MachineSecret]) -> messages::Machine {
    let secret = |it: &MachineSecret| messages::MachineSecret {
        id: it.id.to_string(),
        uses_left: it.uses_left,
        source: render::networks(&it.source),
        created_at: render::time(it.created_at),
        expires_at: render::time(it.expires_at),
    };
    messages::Machine {
        id: machine.id.to_string(),
        name: machine.name.to_string(),
        namespace: machine.namespace.to_string(),
        principal: Principal::Machine(machine.id).to_string(),
        session_ttl: values::Span(machine.session_ttl.0),
        source: render::networks(&machine.source),
        secrets: secrets.iter().map(secret).collect(),
        created_at: render::time(machine.created_at),
        revision: machine.revision.0,
    }
}
