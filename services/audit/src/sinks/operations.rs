//! Creates, reads, updates and deletes audit sinks.

use model::{DeleteSink, PutSink, Reject, Sink, SinkFilter, view};
use model_types::Revision;
use pipeline::{
    ChangeCluster, Changed, EntityKind, Error, Invocation, Page, Permit, ReadSinks, Seen, Sight,
};
use transport::BoxFuture;
use values::SinkKind;

use super::{filter, options};
use crate::messages::{self, CreateSink, SinkOptionsPatch, SinkTransport, UpdateSink};
use crate::peer_protocol::Outside;
use crate::service::{Ledger, lock};

const ID_MAX: usize = 63;

type Putting<'a> = BoxFuture<'a, Result<Changed<messages::Sink>, Error>>;

impl Ledger {
    pub async fn create_sink(
        &self,
        invocation: &mut Invocation,
        new: &CreateSink,
        transport: &SinkTransport,
    ) -> Result<Changed<messages::Sink>, Error> {
        let permit = self.requests.authorize::<ChangeCluster>(invocation).await?;
        self.log()?;
        let put = PutSink {
            id: match &new.id {
                Some(id) => checked_id(id)?,
                None => hex::encode(self.local.seams().id()?),
            },
            replaces: None,
            destination: options::patched(new.kind, None, &new.options, transport)?,
            filter: filter::patched(SinkFilter::default(), &new.filter)?,
            secret: None,
            key: None,
            position: new.position,
        };
        self.put_sink(invocation, permit, put, (new.kind, &new.options), None).await
    }

    pub async fn update_sink(
        &self,
        invocation: &mut Invocation,
        id: &str,
        patch: &UpdateSink,
        transport: &SinkTransport,
    ) -> Result<Changed<messages::Sink>, Error> {
        let (permit, Seen { value: old, .. }) =
            self.requests.decide(invocation, |view| find(view, id)).await?;
        let (kind, _) = options::shown(old.destination.clone());
        let put = PutSink {
            id: old.id.clone(),
            replaces: Some(old.revision),
            destination: options::patched(kind, Some(&old), &patch.options, transport)?,
            filter: filter::patched(old.filter.clone(), &patch.filter)?,
            secret: old.secret.clone(),
            key: None,
            position: patch.position,
        };
        self.put_sink(invocation, permit, put, (kind, &patch.options), Some(&old)).await
    }

    fn put_sink<'a>(
        &'a self,
        invocation: &'a mut Invocation,
        permit: Permit<ChangeCluster>,
        mut put: PutSink,
        (kind, given): (SinkKind, &'a SinkOptionsPatch),
        old: Option<&'a Sink>,
    ) -> Putting<'a> {
        Box::pin(async move {
            let secret = self.patch_secrets(kind, old, &put.destination, given).await?;
            put.secret.take_if(|_| !secret.is_keep());
            let has_secret = put.secret.is_some() || secret.value().is_some();
            options::outlet(&self.options, &put.destination, has_secret, Revision::default())
                .map_err(|why| options::invalid(options::names(kind)[0], why))?;
            if let Some(secret) = secret.value() {
                (put.secret, put.key) = Some(self.seal_secret(&put.id, secret).await?).unzip();
            }
            match self.requests.propose(invocation, permit, put).await? {
                Err(Reject::StaleEpoch { .. }) => Err(invocation.retry_or(Error::WrongState(
                    "the KEK changed at the same time, try again".into(),
                ))),
                // Report no delivery failure, because the new configuration has not been tried yet.
                done => {
                    Ok(done?.map(|sink| messages::Sink { failure: None, ..self.shown_sink(sink) }))
                }
            }
        })
    }

    pub async fn delete_sink(
        &self,
        invocation: &mut Invocation,
        id: &str,
    ) -> Result<Changed<()>, Error> {
        let permit = self.requests.authorize::<ChangeCluster>(invocation).await?;
        self.log()?;
        let id = checked_id(id).map_err(|_| no_such_sink())?;
        self.requests.commit(invocation, permit, DeleteSink { id }).await
    }

    pub async fn sink(
        &self,
        invocation: &mut Invocation,
        id: &str,
    ) -> Result<Seen<messages::Sink>, Error> {
        let Seen { value, index } =
            self.requests.read::<ReadSinks, _>(invocation, |view| find(view, id)).await?;
        Ok(Seen { value: self.shown_sink(value), index })
    }

    pub async fn sinks(
        &self,
        invocation: &mut Invocation,
        page: &Page,
    ) -> Result<Seen<(Vec<messages::Sink>, Option<String>)>, Error> {
        let Seen { value, index } =
            self.requests.read::<ReadSinks, _>(invocation, |view| Ok(view::sinks(view)?)).await?;
        self.log()?;
        let mut rest = value.into_iter().filter(|sink| Some(&sink.id) > page.after.as_ref());
        let sinks: Vec<_> =
            rest.by_ref().take(page.size).map(|sink| self.shown_sink(sink)).collect();
        let last = rest.next().and(sinks.last()).map(|sink| sink.id.clone());
        Ok(Seen { value: (sinks, last), index })
    }

    fn shown_sink(&self, sink: Sink) -> messages::Sink {
        let transport = options::shown_transport(&sink.destination);
        let (position, (kind, options)) = (sink.position(), options::shown(sink.destination));
        let lag = self.log().map_or(0, |(_, head)| head.tree.size().saturating_sub(position));
        let failure = Outside::Sink(sink.id.clone()).failure(&lock(&self.shared.reports));
        messages::Sink {
            id: sink.id,
            kind,
            options,
            transport,
            filter: filter::shown(&sink.filter),
            position,
            lag,
            failure,
        }
    }
}

fn find(view: &Sight<'_>, id: &str) -> Result<Sink, Error> {
    view::sink(view, id)?.ok_or_else(no_such_sink)
}

fn no_such_sink() -> Error {
    Error::not_found(EntityKind::Sink, "a sink with this id")
}

fn checked_id(id: &str) -> Result<String, Error> {
    let is_plain = id.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'));
    if !is_plain || !(1..=ID_MAX).contains(&id.len()) || id.starts_with('-') {
        return Err(Error::invalid_field(
            "id",
            format!(
                "`id` must be 1 to {ID_MAX} lowercase letters, digits or `-`, and not begin with \
                 `-`"
            ),
        ));
    }
    Ok(id.to_owned())
}
