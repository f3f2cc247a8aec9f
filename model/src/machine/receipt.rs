//! What a command did. Receipts are remembered, so they hold no wrapped bytes and no secret.

use model_types::{KeyId, Revision, TokenId};
use serde::{Deserialize, Serialize};

use crate::access::{Binding, Machine, Put, Token};
use crate::cluster::{KekPolicy, Settings};
use crate::joins::{Join, JoinToken};
use crate::kek::KekEpoch;
use crate::keys::{Key, KeyVersion};
use crate::kits::Kit;
use crate::members::Member;
use crate::namespaces::NamespaceRecord;
use crate::sinks::Sink;
use crate::uses::Verdicts;

/// The places of its variants are stored: new ones come last.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub enum Receipt {
    Done,
    Key(Box<Key>),
    /// The version without its wrapped bytes.
    Version {
        key: KeyId,
        version: Box<KeyVersion>,
    },
    Token(Box<Token>),
    JoinToken(Box<JoinToken>),
    Join(Box<Join>),
    Member(Box<Member>),
    /// The epoch without its shares.
    Epoch(Box<KekEpoch>),
    /// How many versions changed their epoch; the others had moved on.
    Rewrapped(u32),
    Settings(Box<Settings>, Revision),
    Kit(Box<Kit>),
    KekPolicy(Box<Settings>, Box<KekPolicy>, Revision),
    Verdicts(Verdicts),
    /// Without its secret.
    Sink(Box<Sink>),
    Binding(Box<Binding>),
    Machine(Box<Machine>),
    /// Of a machine.
    Secret(TokenId),
    Namespace(Box<NamespaceRecord>),
    Put(Put),
}

/// What one kind of change is answered, out of any receipt.
pub trait ReceiptOf: Sized {
    /// The receipt itself where it is another change's.
    fn read(receipt: Receipt) -> Result<Self, Receipt>;
}

/// For changes of which only the kind is known.
impl ReceiptOf for Receipt {
    fn read(receipt: Receipt) -> Result<Self, Receipt> {
        Ok(receipt)
    }
}

macro_rules! receipts {
    ($($receipt:pat => $type:ty: $value:expr,)+) => {
        $(
            impl ReceiptOf for $type {
                fn read(receipt: Receipt) -> Result<Self, Receipt> {
                    match receipt {
                        $receipt => Ok($value),
                        other => Err(other),
                    }
                }
            }
        )+
    };
}

receipts! {
    Receipt::Done => (): (),
    Receipt::Key(key) => Key: *key,
    Receipt::Version { key, version } => (KeyId, KeyVersion): (key, *version),
    Receipt::Token(token) => Token: *token,
    Receipt::JoinToken(token) => JoinToken: *token,
    Receipt::Join(join) => Join: *join,
    Receipt::Member(member) => Member: *member,
    Receipt::Epoch(epoch) => KekEpoch: *epoch,
    Receipt::Rewrapped(count) => u32: count,
    Receipt::Settings(settings, revision) => (Settings, Revision): (*settings, revision),
    Receipt::Verdicts(verdicts) => Verdicts: verdicts,
    Receipt::Sink(sink) => Sink: *sink,
    Receipt::Kit(kit) => Kit: *kit,
    Receipt::Binding(binding) => Binding: *binding,
    Receipt::Machine(machine) => Machine: *machine,
    Receipt::Secret(id) => TokenId: id,
    Receipt::Namespace(namespace) => NamespaceRecord: *namespace,
    Receipt::Put(put) => Put: put,
    Receipt::KekPolicy(settings, policy, revision) =>
        (Settings, KekPolicy, Revision): (*settings, *policy, revision),
}
