//! Requests that create, read and change keys.

use access_service::ListPage;
use key_service::{CompromiseReport, KeyDetails, KeyFilter, NewKey, NewLinkedKey};
use model::{KeyPatch, LifecyclePatch, LifecycleStep};
use model_types::{KeyName, Span, Version};
use pipeline::{ChangeResponse, Page, ReadResponse, RequestTarget};
use signing_tokens::LinkSource;

use super::attributes::creation_attributes;
use super::declare::requests;

requests! {
    |request, services, context|

    /// Creates a key.
    CreateKey { new: NewKey } -> ChangeResponse<KeyDetails>,
        on creation_attributes(&request.new), services.keys.create_key(context, &request.new);

    /// Creates a key whose private key stays in a signing token.
    LinkKey { new: NewLinkedKey } -> ChangeResponse<KeyDetails>,
        on &request.new.name, services.keys.link_key(context, &request.new);

    /// Adds a version to a linked key. It becomes the primary version unless `stage` is set.
    LinkVersion { name: KeyName, source: LinkSource, stage: bool } -> ChangeResponse<KeyDetails>,
        on &request.name,
        services.keys.link_version(context, &request.name, &request.source, request.stage);

    /// Lists the keys.
    ListKeys { filter: KeyFilter, page: Page } -> ListPage<KeyDetails>,
        on RequestTarget::Cluster, services.keys.list_keys(context, &request.filter, &request.page);

    /// Makes a key version the primary version.
    SetPrimary { name: KeyName, version: Version } -> ChangeResponse<KeyDetails>,
        on &request.name, services.keys.set_primary(context, &request.name, request.version);

    /// Activates a key.
    ActivateKey { name: KeyName } -> ChangeResponse<KeyDetails>,
        on &request.name,
        services.keys.transition_key(context, &request.name, LifecycleStep::Activate);

    /// Suspends a key.
    SuspendKey { name: KeyName } -> ChangeResponse<KeyDetails>,
        on &request.name,
        services.keys.transition_key(context, &request.name, LifecycleStep::Suspend);

    /// Disables a key.
    DisableKey { name: KeyName } -> ChangeResponse<KeyDetails>,
        on &request.name,
        services.keys.transition_key(context, &request.name, LifecycleStep::Disable);

    /// Enables a key.
    EnableKey { name: KeyName } -> ChangeResponse<KeyDetails>,
        on &request.name,
        services.keys.transition_key(context, &request.name, LifecycleStep::Enable);

    /// Deactivates a key.
    DeactivateKey { name: KeyName } -> ChangeResponse<KeyDetails>,
        on &request.name,
        services.keys.transition_key(context, &request.name, LifecycleStep::Deactivate);

    /// Cancels the scheduled destruction of a key.
    CancelKeyDestruction { name: KeyName } -> ChangeResponse<KeyDetails>,
        on &request.name,
        services.keys.transition_key(context, &request.name, LifecycleStep::CancelDestruction);

    /// Marks a key as compromised.
    CompromiseKey { name: KeyName, report: CompromiseReport } -> ChangeResponse<KeyDetails>,
        on &request.name,
        services.keys.transition_key(context, &request.name, request.report.step());

    /// Lets a new key take the name of a key that is destroyed or scheduled for destruction.
    ReleaseKeyName { name: KeyName } -> ChangeResponse<KeyDetails>,
        on &request.name, services.keys.release_name(context, &request.name);

    /// Gives a key the name back that another key took from it.
    RestoreKeyName { name: KeyName } -> ChangeResponse<KeyDetails>,
        on &request.name, services.keys.restore_name(context, &request.name);

    /// Schedules a key for destruction after a waiting period.
    ScheduleKeyDestruction {
        name: KeyName,
        after: Option<Span>,
        force: bool,
    } -> ChangeResponse<KeyDetails>,
        on &request.name,
        services.keys.schedule_key_destruction(context, &request.name, request.after,
            request.force);

    /// Reads the metadata of a key.
    ShowKey { name: KeyName } -> ReadResponse<KeyDetails>,
        on &request.name,
        services.keys.show_key(context, &request.name,
            |key| async move { services.cluster.overview.residual_copies(&key).await });

    /// Changes a key's settings. If `accept_exposure` is set, it instead records that the owner accepts
    /// the risk that a lost HSM can unwrap the key.
    UpdateKey {
        name: KeyName,
        patch: KeyPatch,
        life: LifecyclePatch,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        accept_exposure: Option<String>,
    } -> ChangeResponse<KeyDetails>,
        on &request.name,
        async {
            let keys = &services.keys;
            match &request.accept_exposure {
                Some(reason) => keys.accept_exposure(context, &request.name, reason).await,
                None => keys.update_key(context, &request.name, &request.patch, request.life).await,
            }
        };

    /// Adds a key version. It becomes the primary version unless `stage` is set.
    RotateKey {
        name: KeyName,
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        stage: bool,
        /// Whether the next automatic rotation keeps its date.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        keeps_schedule: bool,
    } -> ChangeResponse<KeyDetails>,
        on &request.name,
        async {
            if request.stage {
                services.keys.stage_version(context, &request.name).await
            } else if request.keeps_schedule {
                services.keys.rotate_on_demand(context, &request.name).await
            } else {
                services.keys.rotate_key(context, &request.name).await
            }
        };
}

impl RotateKey {
    pub fn new(name: KeyName) -> Self {
        Self { name, stage: false, keeps_schedule: false }
    }
}
