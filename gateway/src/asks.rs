//! The table of what can be asked of the node that leads: one entry an action, of whatever protocol.
//!
//! An entry says what is asked, what may be done when an attempt fails, the answer, and which service gives
//! it. A new field of an ask is left out where it says nothing (`serde(default, skip_serializing_if)`), so
//! that a leader of an older release serves all that it knows; what is new in an answer has a default.

mod about;
mod table;

use access_service::{Access, Listed, Shown};
use audit_service::{Prune, Sink, Witness, WitnessConfig};
use cluster_service::{
    AuthorityView, ClusterSettings, ClusterSettingsPatch, ClusterStatus, ExposedVersion,
    Forbidding, KitView, NewJoinToken, OperatorsView,
};
use key_service::{
    AgreeItem, CertificateItem, CsrItem, DecapsulateItem, DecryptItem, DeriveItem, EncapsulateItem,
    EncryptItem, ExportItem, ImportItem, ImportParameters, KeyFilter, MacItem, NewKey,
    PublicVersion, ReencryptItem, Report, SeenKey, SeenVersion, SignItem, StoredChain, UnwrapItem,
    VerifyItem, VerifyMacItem, Way, WrapItem,
};
use model::{Enrolment, Join, JoinToken, KekEpoch, KeyPatch, LifePatch, Member, Step};
use model_types::{
    Action, Algorithm, BindingId, HashAlgorithm, KeyName, KitId, Name, NodeId, Scheme, Span,
    TokenId, TokenRole, Version,
};
use pipeline::{About, Changed, Error, Invocation, Page, Place, Seen};
use serde::{Deserialize, Serialize};
use trust::KitStatement;
use zeroize::Zeroizing;

use self::about::{giving, making, place_of_token};
use crate::forwarded;
use crate::node::{Answering, Ask, Kind, Serving};
use crate::recipient::{
    self, AllUsed, Recipient, Secret, Used, all_sealed, all_used, batch, for_recipient, jobs, one,
    used,
};
use crate::services::Services;

table::asks! {
    not_forwarded {
        ListLoginIssuers: Node,
        Live: Node,
        Ready: Node,
        Settled: Node,
        Health: Node,
        Openapi: Node,
        ShowJwks: Node,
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
        CatchUp: Read,
        RecoverAccess: Once,
    }

    /// Who is that? For a request that could not be read.
    Authenticate {} Read -> () = |services, invocation| services.access.authenticate(invocation);

    // Keys
    CreateKey { new: NewKey } Change(making(new)) -> Changed<SeenKey> =
        |services, invocation| services.keys.create_key(invocation, new);
    ListKeys { filter: KeyFilter, page: Page } Read -> Listed<SeenKey> =
        |services, invocation| services.keys.keys(invocation, filter, page);
    ShowKey { name: KeyName } Read(name) -> Seen<SeenKey> =
        |services, invocation| async {
            let mut seen = services.keys.key(invocation, name).await?;
            seen.value.remains = services.cluster.overview.remains(&seen.value.key).await;
            Ok(seen)
        };
    /// `accept_exposure` replaces the patches. It has no action of its own, which 0.2.0 could not read in the log.
    UpdateKey {
        name: KeyName, patch: KeyPatch, life: LifePatch,
        #[serde(default, skip_serializing_if = "Option::is_none")] accept_exposure: Option<String>
    } Change(name) -> Changed<SeenKey> = |services, invocation| async {
        match accept_exposure {
            Some(reason) => services.keys.accept_exposure(invocation, name, reason).await,
            None => services.keys.update_key(invocation, name, patch, *life).await,
        }
    };
    RotateKey { name: KeyName, #[serde(default, skip_serializing_if = "std::ops::Not::not")] stage: bool }
        Change(name) -> Changed<SeenKey> = |services, invocation| async {
            let keys = &services.keys;
            if *stage { keys.stage_version(invocation, name).await } else { keys.rotate_key(invocation, name).await }
        };
    SetPrimary { name: KeyName, version: Version } Change(name) -> Changed<SeenKey> =
        |services, invocation| services.keys.set_primary(invocation, name, *version);
    ActivateKey { name: KeyName } Change(name) -> Changed<SeenKey> =
        |services, invocation| services.keys.step_key(invocation, name, Step::Activate);
    SuspendKey { name: KeyName } Change(name) -> Changed<SeenKey> =
        |services, invocation| services.keys.step_key(invocation, name, Step::Suspend);
    DisableKey { name: KeyName } Change(name) -> Changed<SeenKey> =
        |services, invocation| services.keys.step_key(invocation, name, Step::Disable);
    EnableKey { name: KeyName } Change(name) -> Changed<SeenKey> =
        |services, invocation| services.keys.step_key(invocation, name, Step::Enable);
    DeactivateKey { name: KeyName } Change(name) -> Changed<SeenKey> =
        |services, invocation| services.keys.step_key(invocation, name, Step::Deactivate);
    CancelKeyDestruction { name: KeyName } Change(name) -> Changed<SeenKey> =
        |services, invocation| services.keys.step_key(invocation, name, Step::CancelDestruction);
    CompromiseKey { name: KeyName, report: Report } Change(name) -> Changed<SeenKey> =
        |services, invocation| services.keys.step_key(invocation, name, report.step());
    ScheduleKeyDestruction { name: KeyName, after: Option<Span>, force: bool }
        Change(name) -> Changed<SeenKey> = |services, invocation| {
            services.keys.schedule_key_destruction(invocation, name, *after, *force)
        };

    // Versions
    ListVersions { name: KeyName, page: Page } Read(name) -> Listed<SeenVersion> =
        |services, invocation| services.keys.versions(invocation, name, page);
    ActivateVersion { name: KeyName, version: Version } Change(name) -> Changed<SeenVersion> =
        |services, invocation| services.keys.step_version(invocation, name, *version, Step::Activate);
    SuspendVersion { name: KeyName, version: Version } Change(name) -> Changed<SeenVersion> =
        |services, invocation| services.keys.step_version(invocation, name, *version, Step::Suspend);
    DisableVersion { name: KeyName, version: Version } Change(name) -> Changed<SeenVersion> =
        |services, invocation| services.keys.step_version(invocation, name, *version, Step::Disable);
    EnableVersion { name: KeyName, version: Version } Change(name) -> Changed<SeenVersion> =
        |services, invocation| services.keys.step_version(invocation, name, *version, Step::Enable);
    DeactivateVersion { name: KeyName, version: Version } Change(name) -> Changed<SeenVersion> =
        |services, invocation| services.keys.step_version(invocation, name, *version, Step::Deactivate);
    CancelVersionDestruction { name: KeyName, version: Version }
        Change(name) -> Changed<SeenVersion> = |services, invocation| {
            services.keys.step_version(invocation, name, *version, Step::CancelDestruction)
        };
    CompromiseVersion { name: KeyName, version: Version, report: Report }
        Change(name) -> Changed<SeenVersion> =
        |services, invocation| services.keys.step_version(invocation, name, *version, report.step());
    ScheduleVersionDestruction { name: KeyName, version: Version, after: Option<Span>, force: bool }
        Change(name) -> Changed<SeenVersion> = |services, invocation| {
            services.keys.schedule_version_destruction(invocation, (name, *version), *after, *force)
        };

    // Uses
    Encrypt { name: KeyName, items: Vec<EncryptItem> } Use(name) -> AllUsed =
        |services, invocation| batch(&services.keys, invocation, name, jobs(items));
    Decrypt { name: KeyName, items: Vec<DecryptItem>, recipients: Vec<Option<Recipient>> }
        Use(About::from(name).sealed(all_sealed(items.len(), recipients))) -> AllUsed = |services, invocation| {
            recipient::decrypt(&services.keys, invocation, Some(name), items, recipients)
        };
    /// The key is found from the ciphertext.
    DecryptAny { items: Vec<DecryptItem>, recipients: Vec<Option<Recipient>> }
        Use(About::default().sealed(all_sealed(items.len(), recipients))) -> AllUsed = |services, invocation| {
            recipient::decrypt(&services.keys, invocation, None, items, recipients)
        };
    Reencrypt { name: KeyName, items: Vec<ReencryptItem> } Use(name) -> AllUsed =
        |services, invocation| async {
            all_used(services.keys.reencrypt(invocation, name, items).await?, &[], invocation)
        };
    MakeDataKey {
        name: KeyName, bits: u16, aad: Vec<u8>, recipient: Option<Recipient>, wrapped_only: bool
    } Use(About::from(name).sealed(*wrapped_only || recipient.is_some())) -> Used = |services, invocation| async {
        recipient::check(&services.keys, recipient.as_ref())?;
        let made = services.keys.data_key(invocation, name, *bits, aad).await?;
        recipient::data_key(made, recipient.as_ref(), *wrapped_only, invocation)
    };
    MakeDataKeyPair {
        name: KeyName, algorithm: Algorithm, aad: Vec<u8>, recipient: Option<Recipient>, wrapped_only: bool
    } Use(About::from(name).sealed(*wrapped_only || recipient.is_some())) -> Used = |services, invocation| async {
        recipient::check(&services.keys, recipient.as_ref())?;
        let made = services.keys.data_key_pair(invocation, name, *algorithm, aad).await?;
        recipient::data_key(made, recipient.as_ref(), *wrapped_only, invocation)
    };
    DrawRandom { bytes: usize, recipient: Option<Recipient> } Use -> Secret =
        |services, invocation| async {
            recipient::check(&services.keys, recipient.as_ref())?;
            let drawn = services.keys.random(invocation, *bytes).await?;
            recipient::secret(drawn, recipient.as_ref(), invocation, ("", Version(0)))
        };
    Hash { algorithm: HashAlgorithm, message: Vec<u8> } Use -> Vec<u8> =
        |services, invocation| services.keys.hash(invocation, *algorithm, message);
    Sign { name: KeyName, items: Vec<SignItem> } Use(name) -> AllUsed =
        |services, invocation| batch(&services.keys, invocation, name, jobs(items));
    Verify { name: KeyName, items: Vec<VerifyItem> } Use(name) -> AllUsed =
        |services, invocation| batch(&services.keys, invocation, name, jobs(items));
    Mac { name: KeyName, items: Vec<MacItem> } Use(name) -> AllUsed =
        |services, invocation| batch(&services.keys, invocation, name, jobs(items));
    VerifyMac { name: KeyName, items: Vec<VerifyMacItem> } Use(name) -> AllUsed =
        |services, invocation| batch(&services.keys, invocation, name, jobs(items));
    Agree { name: KeyName, item: AgreeItem, recipient: Option<Recipient> } Use(for_recipient(name, recipient.as_ref())) -> Used =
        |services, invocation| one(&services.keys, invocation, name, item, recipient.as_ref());
    Decapsulate { name: KeyName, item: DecapsulateItem, recipient: Option<Recipient> } Use(for_recipient(name, recipient.as_ref())) -> Used =
        |services, invocation| one(&services.keys, invocation, name, item, recipient.as_ref());
    Derive { name: KeyName, item: DeriveItem, recipient: Option<Recipient> } Use(for_recipient(name, recipient.as_ref())) -> Used =
        |services, invocation| one(&services.keys, invocation, name, item, recipient.as_ref());
    Unwrap { name: KeyName, item: UnwrapItem, recipient: Option<Recipient> } Use(for_recipient(name, recipient.as_ref())) -> Used =
        |services, invocation| one(&services.keys, invocation, name, item, recipient.as_ref());
    Wrap { name: KeyName, item: WrapItem } Use(name) -> Used =
        |services, invocation| one(&services.keys, invocation, name, item, None);
    Encapsulate { name: KeyName, recipient: Option<Recipient> } Use(for_recipient(name, recipient.as_ref())) -> Used =
        |services, invocation| one(&services.keys, invocation, name, &EncapsulateItem, recipient.as_ref());

    // Public keys and certificates
    ShowPublicKey { name: KeyName, version: Option<Version> } Read(name) -> Seen<PublicVersion> =
        |services, invocation| services.keys.public_key(invocation, name, *version);
    MakeCsr { name: KeyName, item: CsrItem } Use(name) -> Used =
        |services, invocation| one(&services.keys, invocation, name, item, None);
    SignCertificate { name: KeyName, item: CertificateItem } Use(name) -> Used =
        |services, invocation| async {
            used(services.keys.sign_certificate(invocation, name, item).await?, None, invocation)
        };
    StoreCertificate { name: KeyName, pem: String } Change(name) -> Changed<StoredChain> =
        |services, invocation| services.keys.store_chain(invocation, name, pem);
    ListCertificates { name: KeyName, page: Page } Read(name) -> Listed<StoredChain> =
        |services, invocation| services.keys.chains(invocation, name, page);

    // Material on its way in and out
    MakeImportParameters { name: KeyName, scheme: Scheme } Change(name) -> Changed<ImportParameters> =
        |services, invocation| services.keys.import_parameters(invocation, name, *scheme);
    ImportKey { name: KeyName, item: ImportItem } Change(name) -> Changed<SeenKey> =
        |services, invocation| services.keys.import(invocation, name, item);
    /// `under` is a key that wraps it.
    ExportKey {
        name: KeyName, item: ExportItem, recipient: Option<Recipient>, under: Option<(KeyName, Option<Scheme>)>
    } Use(About::from(name).sealed(recipient.is_some() || under.is_some())) -> Used = |services, invocation| async {
        recipient::check(&services.keys, recipient.as_ref())?;
        let way = match (under, recipient) {
            (Some((key, scheme)), _) => Way::Wrapped(key, *scheme),
            (None, Some(_)) => Way::Sealed,
            (None, None) => Way::Clear,
        };
        used(services.keys.export(invocation, name, item, way).await?, recipient.as_ref(), invocation)
    };
    BackUpKey { name: KeyName, recipient: Option<Recipient> } Use(About::from(name).sealed(true)) -> Vec<u8> =
        |services, invocation| async {
            recipient::check(&services.keys, recipient.as_ref())?;
            services.keys.back_up(invocation, name, recipient.as_ref().map(|it| &it.public[..])).await
        };
    RestoreKey { backup: Vec<u8>, name: Option<KeyName> } Change -> Changed<SeenKey> =
        |services, invocation| services.keys.restore(invocation, backup, name.as_ref());
    ShowBackupRecipient {} Read -> Seen<Vec<u8>> =
        |services, invocation| services.keys.backup_recipient(invocation);

    // Tokens and sessions
    /// `is_confined`: all its roles are bound to the namespace of the request.
    CreateToken { new: wire::CreateToken, is_confined: bool }
        Change(giving(place_of_token(new, *is_confined), &new.roles)) -> Changed<(TokenId, Zeroizing<String>)> =
        |services, invocation| services.access.create_token(invocation, new, *is_confined);
    ListTokens { kind: wire::TokenKind, page: Page } Read(Place::Namespace) -> Listed<wire::Token> =
        |services, invocation| services.access.tokens(invocation, *kind, page);
    ListSeenTokens { node: NodeId } Read -> Seen<Vec<wire::Token>> =
        |services, invocation| services.access.seen_by(invocation, *node);
    RevokeToken { id: TokenId } Change(Place::Namespace) -> Changed<()> =
        |services, invocation| services.access.revoke_token(invocation, *id);
    RenewToken { id: TokenId, ttl: Option<wire::Span> } Change(Place::Namespace) -> Changed<wire::Token> =
        |services, invocation| services.access.renew_token(invocation, *id, *ttl);
    Login { shown: Shown, recipient: Option<Recipient> } Change -> Changed<(wire::Session, Secret)> =
        |services, invocation| async {
            recipient::check(&services.keys, recipient.as_ref())?;
            recipient::made(services.access.log_in(invocation, shown).await?, recipient.as_ref(), invocation)
        };
    Logout {} Change -> Changed<()> = |services, invocation| services.access.log_out(invocation);
    ShowSelf {} Read -> Seen<wire::Caller> = |services, invocation| services.access.caller(invocation);
    RevokePrincipal { asked: wire::RevokePrincipal } Change -> Changed<()> =
        |services, invocation| services.access.revoke_principal(invocation, asked);
    RefuseCredential { asked: wire::RefuseCredential } Change -> Changed<()> =
        |services, invocation| services.access.refuse_credential(invocation, asked);

    // Issuers and machines
    PutIssuer { name: Name, asked: Box<wire::PutIssuer>, #[serde(default, skip_serializing_if = "wire::Extension::is_default")] options: wire::IssuerOptions } Change -> Changed<(wire::Issuer, bool)> =
        |services, invocation| services.access.put_issuer(invocation, name, asked, options);
    ListIssuers { page: Page } Read -> Listed<wire::Issuer> =
        |services, invocation| services.access.issuers(invocation, page);
    ShowIssuer { name: Name } Read -> Seen<wire::Issuer> =
        |services, invocation| services.access.issuer(invocation, name);
    CheckIssuer { name: Name, credential: wire::CheckCredential } Read -> Seen<wire::CredentialCheck> =
        |services, invocation| services.access.check_credential(invocation, name, credential);
    RefreshIssuer { name: Name } Change -> Changed<wire::Issuer> =
        |services, invocation| services.access.refresh_issuer(invocation, name);
    DeleteIssuer { name: Name } Change -> Changed<()> =
        |services, invocation| services.access.delete_issuer(invocation, name);
    CreateMachine { new: wire::CreateMachine } Change(Place::Namespace) -> Changed<wire::Machine> =
        |services, invocation| services.access.create_machine(invocation, new);
    ListMachines { page: Page } Read(Place::Namespace) -> Listed<wire::Machine> =
        |services, invocation| services.access.machines(invocation, page);
    ShowMachine { name: Name } Read(Place::Namespace) -> Seen<wire::Machine> =
        |services, invocation| services.access.machine(invocation, name);
    RevokeMachine { name: Name } Change(Place::Namespace) -> Changed<()> =
        |services, invocation| services.access.revoke_machine(invocation, name);
    CreateMachineSecret { name: Name, new: wire::CreateMachineSecret, recipient: Option<Recipient> }
        Change(Place::Namespace) -> Changed<(TokenId, Secret)> = |services, invocation| async {
            recipient::check(&services.keys, recipient.as_ref())?;
            let made = services.access.create_secret(invocation, name, new).await?;
            recipient::made(made, recipient.as_ref(), invocation)
        };
    RevokeMachineSecret { name: Name, id: TokenId } Change(Place::Namespace) -> Changed<()> =
        |services, invocation| services.access.revoke_secret(invocation, name, *id);

    // Bindings and policies
    CreateBinding { place: Place, new: wire::CreateBinding }
        Change(giving(place.clone(), &[new.role])) -> Changed<wire::Binding> =
        |services, invocation| services.access.create_binding(invocation, new);
    ListBindings { place: Place, subject: Option<String>, role: Option<TokenRole>, page: Page }
        Read(place) -> Listed<wire::Binding> =
        |services, invocation| services.access.bindings(invocation, (subject.as_deref(), *role), page);
    DeleteBinding { place: Place, id: BindingId } Change(place) -> Changed<()> =
        |services, invocation| services.access.delete_binding(invocation, *id);
    PutPolicy { place: Place, id: Name, new: wire::PutPolicy } Change(place) -> Changed<(wire::Policy, bool)> =
        |services, invocation| services.access.put_policy(invocation, id, new);
    ListPolicies { place: Place, page: Page } Read(place) -> Listed<wire::Policy> =
        |services, invocation| services.access.policies(invocation, page);
    ShowPolicy { place: Place, id: Name } Read(place) -> Seen<wire::Policy> =
        |services, invocation| services.access.policy(invocation, id);
    DeletePolicy { place: Place, id: Name } Change(place) -> Changed<()> =
        |services, invocation| services.access.delete_policy(invocation, id);
    ShowPolicySchema {} Read -> wire::PolicySchema =
        |services, invocation| services.access.policy_schema(invocation);
    TestPolicy { place: Place, asked: wire::TestPolicy } Read(place) -> Seen<wire::PolicyTest> =
        |services, invocation| services.access.test_policies(invocation, asked, |permit, newest| {
            services.ledger.recorded(permit, newest, Access::is_call)
        });
    Explain { place: Place, asked: Box<wire::Explain> } Read(place) -> Seen<wire::Explanation> =
        |services, invocation| services.access.explain(invocation, asked);
    WhoCan { place: Place, asked: Box<wire::WhoCan> } Read(place) -> Seen<wire::Permitted> =
        |services, invocation| services.access.who_can(invocation, asked);

    // Namespaces: each is that of its request
    CreateNamespace { new: wire::CreateNamespace } Change -> Changed<wire::Namespace> =
        |services, invocation| services.access.create_namespace(invocation, new);
    ListNamespaces { page: Page } Read -> Listed<wire::Namespace> =
        |services, invocation| services.access.namespaces(invocation, page);
    ShowNamespace {} Read(Place::Namespace) -> Seen<wire::Namespace> =
        |services, invocation| services.access.namespace(invocation);
    UpdateNamespace { patch: wire::UpdateNamespace } Change(Place::Namespace) -> Changed<wire::Namespace> =
        |services, invocation| services.access.update_namespace(invocation, patch);
    FreezeNamespace {} Change(Place::Namespace) -> Changed<wire::Namespace> =
        |services, invocation| services.access.freeze_namespace(invocation, true);
    ThawNamespace {} Change -> Changed<wire::Namespace> =
        |services, invocation| services.access.freeze_namespace(invocation, false);
    DeleteNamespace {} Change -> Changed<()> =
        |services, invocation| services.access.delete_namespace(invocation);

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
    CreateSink { new: audit_service::CreateSink, #[serde(default, skip_serializing_if = "wire::Extension::is_default")] transport: wire::SinkTransport } Change -> Changed<Sink> =
        |services, invocation| services.ledger.create_sink(invocation, new, transport);
    ListSinks { page: Page } Read -> Listed<Sink> =
        |services, invocation| services.ledger.sinks(invocation, page);
    ShowSink { id: String } Read -> Seen<Sink> =
        |services, invocation| services.ledger.sink(invocation, id);
    UpdateSink { id: String, patch: audit_service::UpdateSink, #[serde(default, skip_serializing_if = "wire::Extension::is_default")] transport: wire::SinkTransport } Change -> Changed<Sink> =
        |services, invocation| services.ledger.update_sink(invocation, id, patch, transport);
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
