//! Cluster-wide state: initialization, the state format and settings.

mod apply;
mod change;
pub(crate) mod migration;
pub(crate) mod record_keys;
mod settings;
mod state;
pub(crate) mod view;

pub use change::{
    BeginCertificateNames, ClusterChange, Initialise, PatchAuditSettings, PatchBackupBeforeUse,
    PatchKekPolicy, PatchKeyProtection, PatchKeySettings, PatchMinting, PatchPreferredZone,
    PatchProtocolSettings, PatchSafeguards, PatchServeOn, PatchSettings, SwitchFormat, Tick,
};
pub use migration::MigrationStep;
pub use settings::{
    CertificateNames, KEK_POLICY_FORMAT, KekPolicy, KekPolicyPatch, ProtocolSettings,
    ProtocolSettingsPatch, SAFEGUARDS_FORMAT, SafeguardsPatch, Settings, SettingsPatch,
};
pub use state::{
    Cluster, FORMAT, FORMAT_6, FORMAT_7, FORMAT_8, FORMAT_OLDEST, FORMAT_SERVED, NewerFormat,
    check_format_supported,
};
