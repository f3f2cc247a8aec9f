//! Requests that list key versions and change their state.

use access_service::ListPage;
use key_service::{CompromiseReport, VersionDetails};
use model::LifecycleStep;
use model_types::{KeyName, Span, Version};
use pipeline::{ChangeResponse, Page};

use super::declare::requests;

requests! {
    |request, services, context|

    /// Lists the key versions.
    ListVersions { name: KeyName, page: Page } -> ListPage<VersionDetails>,
        on &request.name, services.keys.list_versions(context, &request.name, &request.page);

    /// Activates a key version.
    ActivateVersion { name: KeyName, version: Version } -> ChangeResponse<VersionDetails>,
        on &request.name,
        services.keys.transition_version(context, &request.name, request.version,
            LifecycleStep::Activate);

    /// Suspends a key version.
    SuspendVersion { name: KeyName, version: Version } -> ChangeResponse<VersionDetails>,
        on &request.name,
        services.keys.transition_version(context, &request.name, request.version,
            LifecycleStep::Suspend);

    /// Disables a key version.
    DisableVersion { name: KeyName, version: Version } -> ChangeResponse<VersionDetails>,
        on &request.name,
        services.keys.transition_version(context, &request.name, request.version,
            LifecycleStep::Disable);

    /// Enables a key version.
    EnableVersion { name: KeyName, version: Version } -> ChangeResponse<VersionDetails>,
        on &request.name,
        services.keys.transition_version(context, &request.name, request.version,
            LifecycleStep::Enable);

    /// Deactivates a key version.
    DeactivateVersion { name: KeyName, version: Version } -> ChangeResponse<VersionDetails>,
        on &request.name,
        services.keys.transition_version(context, &request.name, request.version,
            LifecycleStep::Deactivate);

    /// Cancels the scheduled destruction of a key version.
    CancelVersionDestruction { name: KeyName, version: Version } -> ChangeResponse<VersionDetails>,
        on &request.name,
        services.keys.transition_version(context, &request.name, request.version,
            LifecycleStep::CancelDestruction);

    /// Marks a key version as compromised.
    CompromiseVersion {
        name: KeyName,
        version: Version,
        report: CompromiseReport,
    } -> ChangeResponse<VersionDetails>,
        on &request.name,
        services.keys.transition_version(context, &request.name, request.version,
            request.report.step());

    /// Schedules a key version for destruction after a waiting period.
    ScheduleVersionDestruction {
        name: KeyName,
        version: Version,
        after: Option<Span>,
        force: bool,
    } -> ChangeResponse<VersionDetails>,
        on &request.name,
        services.keys.schedule_version_destruction(context, (&request.name, request.version),
            request.after, request.force);
}
