//! The table of what can be asked of the node that leads: one entry an action, of whatever protocol.
//!
//! An entry says what is asked, what may be done when an attempt fails, the answer, and which service gives
//! it. A new field of an ask is left out where it says nothing (`serde(default, skip_serializing_if)`), so
//! that a leader of an older release serves all that it knows; what is new in an answer has a default.

use std::collections::BTreeSet;

use cluster::{
    AuthorityView, ClusterSettings, ClusterSettingsPatch, ClusterStatus, ExposedVersion,
    Forbidding, KitView, NewJoinToken, OperatorsView,
};
use custody::{DecryptItem, EncryptItem, Encrypted, KeyFilter, NewKey, ReencryptItem, SeenVersion};
use decision::{Changed, Error, Invocation, Page, Seen};
use domain::{Enrolment, Join, JoinToken, KekEpoch, Key, KeyPatch, KeyVersion, Member, Token};
use ledger::{Prune, Sink, Witness, WitnessConfig};
use serde::{Deserialize, Serialize};
use terms::{Action, KeyName, KitId, NodeId, Span, TokenId, TokenRole, Version};
use trust::KitStatement;
use zeroize::Zeroizing;

use crate::forwarded;
use crate::node::{Answering, Ask, Kind, Serving};
use crate::recipient::{self, DataKey, Opened, Recipient, Secret, apart};
use crate::services::Services;

/// A page of a list, and where the next one begins.
type Listed<T> = Seen<(Vec<T>, Option<String>)>;

/// No answer to a known caller goes around the audit log. `key` is what an entry has in parentheses.
fn account<'a>(
    services: &'a Services,
    invocation: &'a Invocation,
    key: Option<&'a KeyName>,
    refusal: Option<&'a Error>,
) -> Serving<'a, ()> {
    let nature = kind(invocation.action).nature(invocation.action);
    Box::pin(services.lane.account(invocation, nature, key, refusal))
}

macro_rules! asks {
    (
        not_forwarded { $($local:ident: $local_kind:ident,)* }

        $(
            $(#[$doc:meta])*
            $name:ident { $($(#[$of_field:meta])* $field:ident: $type:ty),* } $kind:ident $(($key:expr))? -> $answer:ty =
                |$services:ident, $invocation:ident| $serve:expr;
        )*
    ) => {
        $(
            $(#[$doc])*
            #[derive(Debug, Deserialize, Serialize)]
            #[serde(deny_unknown_fields)]
            pub struct $name { $($(#[$of_field])* pub $field: $type),* }

            impl Ask<Services> for $name {
                const ACTION: Action = Action::$name;
                const KIND: Kind = Kind::$kind;
                type Answer = $answer;

                fn serve<'a>(
                    &'a self,
                    $services: &'a Services,
                    $invocation: &'a Invocation,
                ) -> Serving<'a, $answer> {
                    let Self { $($field),* } = self;
                    Box::pin(async move {
                        let answer: Result<$answer, Error> = $serve.await;
                        let key = None$(.or(Some($key)))?;
                        account($services, $invocation, key, answer.as_ref().err()).await?;
                        answer
                    })
                }
            }
        )*

        /// What may be done with a request for this action when an attempt fails.
        pub const fn kind(action: Action) -> Kind {
            match action {
                $(Action::$name => Kind::$kind,)*
                $(Action::$local => Kind::$local_kind,)*
            }
        }

        pub(crate) fn serve<'a>(
            services: &'a Services,
            action: Action,
            body: &'a [u8],
            invocation: &'a Invocation,
        ) -> Answering<'a> {
            match action {
                $(Action::$name => {
                    Box::pin(forwarded::serve::<_, $name>(services, body, invocation))
                })*
                $(Action::$local)|* => Box::pin(async { None }),
            }
        }
    };
}

asks! {
    not_forwarded {
        Live: Node,
        Ready: Node,
        Settled: Node,
        Health: Node,
        Openapi: Node,
        MakeBackup: Here,
        ShowAudit: Here,
        SearchAudit: Here,
        ShowAuditEntry: Here,
        ProveAuditEntry: Here,
        TailAudit: Here,
        ShowCheckpoint: Here,
        ShowTile: Here,
        ProveConsistency: Here,
        ShowAuditSigners: Here,
        TagText: Here,
        // Forwarded by every kind of node, so not by this table.
        Record: Read,
    }

    /// Who is that? For a request that could not be read.
    Authenticate {} Read -> () = |services, invocation| services.tokens.authenticate(invocation);

    // Keys
    CreateKey { new: NewKey } Change(&new.name) -> Changed<Key> =
        |services, invocation| services.keys.create_key(invocation, new.clone());
    ListKeys { filter: KeyFilter, page: Page } Read -> Listed<Key> =
        |services, invocation| services.keys.keys(invocation, filter.clone(), page.clone());
    ShowKey { name: KeyName } Read(name) -> Seen<Key> =
        |services, invocation| services.keys.key(invocation, name);
    UpdateKey { name: KeyName, patch: KeyPatch } Change(name) -> Changed<Key> =
        |services, invocation| services.keys.update_key(invocation, name, patch.clone());
    RotateKey { name: KeyName } Change(name) -> Changed<Key> =
        |services, invocation| services.keys.rotate_key(invocation, name);
    DisableKey { name: KeyName } Change(name) -> Changed<Key> =
        |services, invocation| services.keys.disable_key(invocation, name);
    EnableKey { name: KeyName } Change(name) -> Changed<Key> =
        |services, invocation| services.keys.enable_key(invocation, name);
    ScheduleKeyDestruction { name: KeyName, after: Option<Span> } Change(name) -> Changed<Key> =
        |services, invocation| services.keys.schedule_key_destruction(invocation, name, *after);
    CancelKeyDestruction { name: KeyName } Change(name) -> Changed<Key> =
        |services, invocation| services.keys.cancel_key_destruction(invocation, name);

    // Versions
    ListVersions { name: KeyName, page: Page } Read(name) -> Listed<SeenVersion> =
        |services, invocation| services.keys.versions(invocation, name, page.clone());
    DisableVersion { name: KeyName, version: Version } Change(name) -> Changed<KeyVersion> =
        |services, invocation| services.keys.disable_version(invocation, name, *version);
    EnableVersion { name: KeyName, version: Version } Change(name) -> Changed<KeyVersion> =
        |services, invocation| services.keys.enable_version(invocation, name, *version);
    ScheduleVersionDestruction { name: KeyName, version: Version, after: Option<Span> }
        Change(name) -> Changed<KeyVersion> = |services, invocation| {
            services.keys.schedule_version_destruction(invocation, name, *version, *after)
        };
    CancelVersionDestruction { name: KeyName, version: Version } Change(name) -> Changed<KeyVersion> =
        |services, invocation| services.keys.cancel_version_destruction(invocation, name, *version);

    // Uses
    Encrypt { name: KeyName, items: Vec<EncryptItem> } Use(name) -> Vec<Result<Encrypted, Error>> =
        |services, invocation| async {
            apart(services.keys.encrypt(invocation, name, items).await?)
        };
    Decrypt { name: KeyName, items: Vec<DecryptItem>, recipients: Vec<Option<Recipient>> }
        Use(name) -> Vec<Result<Opened, Error>> = |services, invocation| {
            recipient::decrypt(&services.keys, invocation, Some(name), items, recipients)
        };
    /// The key is found from the ciphertext.
    DecryptAny { items: Vec<DecryptItem>, recipients: Vec<Option<Recipient>> }
        Use -> Vec<Result<Opened, Error>> = |services, invocation| {
            recipient::decrypt(&services.keys, invocation, None, items, recipients)
        };
    Reencrypt { name: KeyName, items: Vec<ReencryptItem> } Use(name) -> Vec<Result<Encrypted, Error>> =
        |services, invocation| async {
            apart(services.keys.reencrypt(invocation, name, items).await?)
        };
    MakeDataKey {
        name: KeyName, bits: u16, aad: Vec<u8>, recipient: Option<Recipient>, wrapped_only: bool
    } Use(name) -> DataKey = |services, invocation| {
        let recipient = recipient.as_ref();
        recipient::data_key(&services.keys, invocation, name, *bits, aad, recipient, *wrapped_only)
    };
    DrawRandom { bytes: usize, recipient: Option<Recipient> } Use -> Secret =
        |services, invocation| {
            recipient::random(&services.keys, invocation, *bytes, recipient.as_ref())
        };

    // Tokens
    CreateToken { name: String, ttl: Option<Span>, roles: BTreeSet<TokenRole> }
        Change -> Changed<(Token, Zeroizing<String>)> = |services, invocation| {
            services.tokens.create_token(invocation, name, *ttl, roles.clone())
        };
    ListTokens { page: Page } Read -> Listed<Token> =
        |services, invocation| services.tokens.tokens(invocation, page.clone());
    ListSeenTokens { node: NodeId } Read -> Seen<Vec<Token>> =
        |services, invocation| services.tokens.seen_by(invocation, *node);
    RevokeToken { id: TokenId } Change -> Changed<()> =
        |services, invocation| services.tokens.revoke_token(invocation, *id);

    // Members
    ShowCluster {} Read -> Seen<ClusterStatus> =
        |services, invocation| async {
            let Seen { value, index } = services.cluster.overview.show(invocation).await?;
            Ok(Seen { value: ClusterStatus { audit: services.ledger.copies(), ..value }, index })
        };
    CreateJoinToken { new: NewJoinToken } Change -> Changed<(JoinToken, Zeroizing<String>)> =
        |services, invocation| services.cluster.join_tokens.create(invocation, new.clone());
    ListJoinTokens {} Read -> Seen<Vec<(JoinToken, bool)>> =
        |services, invocation| services.cluster.join_tokens.list(invocation);
    RevokeJoinToken { id: TokenId } Change -> Changed<()> =
        |services, invocation| services.cluster.join_tokens.revoke(invocation, *id);
    /// `signatures` are those of operators, 64 bytes each, one after another; here and below.
    GrantJoins { token: TokenId, statement: Vec<u8>, signatures: Vec<u8> } Change -> Changed<()> =
        |services, invocation| {
            let tokens = &services.cluster.join_tokens;
            tokens.grant(invocation, *token, statement.clone(), signatures)
        };
    ListJoins {} Read -> Seen<Vec<(Join, Option<Enrolment>)>> =
        |services, invocation| services.cluster.approvals.list(invocation);
    ApproveJoin { node: NodeId, statement: Vec<u8>, signatures: Vec<u8> }
        Change -> Changed<Member> = |services, invocation| {
            let approvals = &services.cluster.approvals;
            approvals.approve(invocation, *node, statement.clone(), signatures)
        };
    /// `lost`: its slot is in other hands.
    RemoveNode { node: NodeId, force: bool, lost: bool } Change -> Changed<Member> =
        |services, invocation| async {
            let members = &services.cluster.members;
            if !*force {
                services.ledger.check_spared(invocation, *node).await?;
            }
            if *lost {
                members.evict_lost(invocation, *node, *force).await
            } else {
                members.remove(invocation, *node, *force).await
            }
        };
    ListExposedVersions { node: NodeId, page: Page } Read -> Listed<ExposedVersion> =
        |services, invocation| services.cluster.exposures.versions(invocation, *node, page.clone());
    CordonNode { node: NodeId } Change -> Changed<Member> =
        |services, invocation| services.cluster.members.cordon(invocation, *node);
    UncordonNode { node: NodeId } Change -> Changed<Member> =
        |services, invocation| services.cluster.members.uncordon(invocation, *node);
    /// To the voter that can do it best where none is named.
    TransferLeader { to: Option<NodeId> } Once -> Seen<NodeId> =
        |services, invocation| services.cluster.leadership.transfer(invocation, *to);

    // What the cluster stands on
    RotateKek {} Change -> Changed<KekEpoch> =
        |services, invocation| services.cluster.kek.rotate(invocation);
    ShowCa {} Read -> Seen<AuthorityView> =
        |services, invocation| services.cluster.authorities.show(invocation);
    RotateCa { after: Span } Change -> Changed<()> =
        |services, invocation| services.cluster.authorities.rotate(invocation, *after);
    DropFormerCa {} Change -> Changed<()> =
        |services, invocation| services.cluster.authorities.drop_former(invocation);
    ShowOperators {} Read -> Seen<OperatorsView> =
        |services, invocation| services.cluster.operators.show(invocation);
    RotateOperators { statement: Vec<u8>, signatures: Vec<u8> } Change -> Changed<()> =
        |services, invocation| {
            services.cluster.operators.rotate(invocation, statement.clone(), signatures)
        };
    ListRecoveryKits {} Read -> Seen<Vec<KitView>> =
        |services, invocation| services.cluster.kits.list(invocation);
    PinRecoveryKit { statement: Vec<u8>, signatures: Vec<u8> } Change -> Changed<KitStatement> =
        |services, invocation| {
            services.cluster.kits.pin(invocation, statement.clone(), signatures)
        };
    DropRecoveryKit { id: KitId } Change -> Changed<KitStatement> =
        |services, invocation| services.cluster.kits.unpin(invocation, *id);
    MakeSnapshot {} Once -> Seen<u64> =
        |services, invocation| services.cluster.state.snapshot(invocation);
    ListTombstones { page: Page } Read -> Seen<Forbidding> =
        |services, invocation| services.cluster.state.tombstones(invocation, page.clone());
    ShowSettings {} Read -> Seen<ClusterSettings> =
        |services, invocation| services.cluster.settings.show(invocation);
    UpdateSettings { patch: ClusterSettingsPatch } Change -> Changed<ClusterSettings> =
        |services, invocation| services.cluster.settings.patch(invocation, patch.clone());

    // The audit log
    CreateSink { new: ledger::CreateSink } Change -> Changed<Sink> =
        |services, invocation| services.ledger.create_sink(invocation, new);
    ListSinks { page: Page } Read -> Listed<Sink> =
        |services, invocation| services.ledger.sinks(invocation, page);
    ShowSink { id: String } Read -> Seen<Sink> =
        |services, invocation| services.ledger.sink(invocation, id);
    UpdateSink { id: String, patch: ledger::UpdateSink } Change -> Changed<Sink> =
        |services, invocation| services.ledger.update_sink(invocation, id, patch);
    DeleteSink { id: String } Change -> Changed<()> =
        |services, invocation| services.ledger.delete_sink(invocation, id);
    ListWitnesses {} Read -> Seen<Vec<Witness>> =
        |services, invocation| services.ledger.witnesses(invocation);
    UpdateWitnesses { witnesses: Vec<WitnessConfig> } Change -> Changed<Vec<Witness>> =
        |services, invocation| services.ledger.set_witnesses(invocation, witnesses);
    PruneAudit { prune: Prune } Change -> Changed<u64> =
        |services, invocation| services.ledger.prune(invocation, prune);
}

#[cfg(test)]
mod tests;
