//! Keys and their versions.

mod amend;
mod apply;
mod bring;
mod chain;
mod change;
mod create;
mod dates;
mod destroy;
pub(crate) mod follow_up;
mod given;
mod import_key;
mod life;
pub(crate) mod place;
mod progress;
mod remains;
mod renewal;
mod settings;
mod state;
mod step;
mod stored;
mod take_step;
mod target;
mod touched;
pub(crate) mod view;
mod wear;
mod write;

pub use change::{
    AcceptExposure, AmendKey, BeginImport, CancelKeyDestruction, CancelVersionDestruction,
    CreateKey, CreateKeyWith, DisableKey, DisableVersion, EnableKey, EnableVersion, ImportMaterial,
    KeyChange, KeyPatch, RestoreKey, RotateKey, ScheduleKeyDestruction, ScheduleVersionDestruction,
    SetPrimary, StageVersion, StoreChain, TakeStep, Target, UpdateKey,
};
pub use follow_up::FollowUp;
pub use life::{
    Compromise, Edit, Imported, KeyRules, LIFE_FORMAT, Life, LifePatch, Limits, Phase, Retirement,
    STAGING_FORMAT, Transition,
};
#[cfg(test)]
pub(crate) use life::{Staging, Sweep};
pub use progress::Progress;
pub use remains::{Deletion, Remains};
pub use renewal::NextVersion;
pub use settings::{KeySettings, KeySettingsPatch};
pub use state::{Key, KeyState, KeyVersion, Rotation, Traits, Wrapped};
pub use step::Step;
pub use touched::Touched;
