//! Creates, updates and deletes audit sinks, and advances their delivery positions.

use std::collections::BTreeSet;

use model_types::limits::SINKS_MAX;
use sha2::{Digest, Sha256};

use super::change::{EncryptAuditUrl, MoveSinks, PutSink, SinkChange};
use super::state::{Destination, Sender, Sink};
use super::view;
use crate::machine::{ApplyContext, ApplyError, Noun, Receipt, Reject};
use crate::{audit, members};

impl ApplyContext<'_> {
    pub(crate) fn change_sinks(&mut self, change: &SinkChange) -> Result<Receipt, ApplyError> {
        match change {
            SinkChange::PutSink(it) => self.put_sink(it),
            SinkChange::DeleteSink(it) => self.delete_sink(&it.id),
            SinkChange::MoveSinks(it) => self.move_sinks(it),
            SinkChange::EncryptAuditUrl(it) => self.encrypt_audit_url(it),
        }
    }

    /// The sinks keep their revisions, because their destinations are the same.
    fn encrypt_audit_url(&mut self, change: &EncryptAuditUrl) -> Result<Receipt, ApplyError> {
        let replace = |url: &mut String| {
            if Sha256::digest(&url)[..] == change.plaintext_sha256 {
                url.clone_from(&change.encrypted);
            }
        };
        for mut sink in view::sinks(&self.draft)? {
            sink.destination.url_mut().map(replace);
            self.draft.put(view::sink_record_key(&sink.id), &sink);
        }
        let witnesses = crate::view::witnesses(&self.draft)?.into_iter();
        let mut witnesses: Vec<_> = witnesses.map(|(witness, _)| witness).collect();
        for witness in &mut witnesses {
            replace(&mut witness.url);
        }
        self.change_witnesses(&crate::SetWitnesses(witnesses).into())
    }

    fn put_sink(&mut self, put: &PutSink) -> Result<Receipt, ApplyError> {
        let PutSink { id, destination, filter, secret, key, position, .. } = put.clone();
        let old = self.replaced_sink(put)?;
        let size = self.audit_head()?.tree.size();
        let minimum = audit::view::audit_log(&self.draft)?.map_or(0, |log| log.minimum);
        if position.is_some_and(|position| !(minimum..=size).contains(&position)) {
            return Err(
                Reject::Invalid(format!("`position` must be from {minimum} to {size}")).into()
            );
        }
        if let Some(former) =
            old.as_ref().filter(|old| old.secret != secret).and_then(|old| old.secret.as_ref())
        {
            self.destroy_key(former.key)?;
        }
        if let Some(key) = &key {
            self.create_key(key)?;
        }
        let (positions, positioned) = match (old, position) {
            (Some(old), None) => (old.positions, old.positioned),
            (_, position) => {
                let senders = self.senders(&destination)?.into_iter();
                (senders.map(|sender| (sender, position.unwrap_or(size))).collect(), self.revision)
            }
        };
        let sink = Sink {
            id,
            destination,
            filter,
            secret,
            positions,
            positioned,
            revision: self.revision,
        };
        self.draft.put(view::sink_record_key(&sink.id), &sink);
        Ok(Receipt::Sink(Box::new(Sink { secret: None, ..sink })))
    }

    /// Returns the existing sink that `put` replaces, if any. Fails on a conflict or if there are
    /// too many sinks.
    fn replaced_sink(&self, put: &PutSink) -> Result<Option<Sink>, ApplyError> {
        let (mut same, others): (Vec<_>, Vec<_>) =
            view::sinks(&self.draft)?.into_iter().partition(|it| it.id == put.id);
        let shares_file = others.iter().any(|it| shares_file(&it.destination, &put.destination));
        let reject = match (same.pop(), put.replaces) {
            (Some(_), None) => Reject::already_exists(Noun::SINK, &put.id),
            (None, Some(_)) => not_found(&put.id),
            (Some(old), Some(seen)) if old.revision != seen => {
                Reject::WrongState("the sink changed at the same time, try again".into())
            }
            _ if shares_file => Reject::already_exists(Noun::SOME_SINK, "with this path"),
            _ if others.len() >= SINKS_MAX => {
                Reject::Invalid(format!("a cluster has at most {SINKS_MAX} sinks"))
            }
            (old, _) => return Ok(old),
        };
        Err(reject.into())
    }

    fn delete_sink(&mut self, id: &str) -> Result<Receipt, ApplyError> {
        if let Some(secret) = view::sink(&self.draft, id)?.ok_or_else(|| not_found(id))?.secret {
            self.destroy_key(secret.key)?;
        }
        self.draft.remove(view::sink_record_key(id));
        Ok(Receipt::Done)
    }

    fn move_sinks(&mut self, MoveSinks(moves): &MoveSinks) -> Result<Receipt, ApplyError> {
        let size = self.audit_head()?.tree.size();
        for moved in moves {
            let Some(mut sink) = view::sink(&self.draft, &moved.id)? else { continue };
            let senders = self.senders(&sink.destination)?;
            if sink.positioned == moved.positioned && senders.contains(&moved.sender) {
                let position = sink.positions.entry(moved.sender).or_default();
                *position = moved.position.min(size).max(*position);
                sink.positions.retain(|sender, _| senders.contains(sender));
                self.draft.put(view::sink_record_key(&sink.id), &sink);
            }
        }
        Ok(Receipt::Done)
    }

    fn senders(&self, destination: &Destination) -> Result<BTreeSet<Sender>, ApplyError> {
        let members = members::view::present_members(&self.draft)?;
        Ok(members
            .iter()
            .filter(|member| member.role.serves_clients())
            .map(|member| destination.sender(member.node))
            .collect())
    }
}

fn not_found(id: &str) -> Reject {
    Reject::not_found(Noun::SINK, id)
}

/// Whether two sinks would write to the same file, including through a rotated name such as
/// `audit.log.1`.
fn shares_file(one: &Destination, other: &Destination) -> bool {
    let (Destination::File { path: one, .. }, Destination::File { path: other, .. }) = (one, other)
    else {
        return false;
    };
    let [one, other] = [one, other].map(|path| {
        let rotated = path.rsplit_once('.').filter(|(_, age)| age.parse::<u16>().is_ok());
        rotated
            .map_or(&**path, |(live, _)| live)
            .split('/')
            .filter(|part| !["", "."].contains(part))
    });
    one.eq(other)
}
