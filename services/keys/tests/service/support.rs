//! Shorthands for the requests of the key service.

use gateway::{CompromiseReport, KeyDetails, NewKey, requests};
use model::{KeyPatch, LifecyclePatch};
use model_types::{Operation, Span, State, Version};
use pipeline::Error;
use service_fixture::{Caller, TestNode, first_page, key_name, new_key};

pub(crate) const HOUR: Span = Span::from_hours(1);
/// One day, which is also the default of the setting `min_destruction_after`.
pub(crate) const DAY: Span = Span::from_hours(24);

pub(crate) fn start_node() -> TestNode {
    let node = TestNode::start();
    node.start_key_maintenance();
    node
}

pub(crate) trait KeyRequests {
    fn create_with(&self, key: &str, lifecycle: LifecyclePatch) -> Result<KeyDetails, Error>;
    fn update(&self, key: &str, lifecycle: LifecyclePatch) -> Result<KeyDetails, Error>;
    fn state(&self, key: &str) -> State;
    fn version_states(&self, key: &str) -> Vec<State>;
    /// Requests a change of the key's state, and returns the new state.
    fn transition(&self, key: &str, operation: Operation) -> Result<State, Error>;
    /// Requests a change of one key version's state, and returns the new state.
    fn transition_version(
        &self,
        key: &str,
        version: u32,
        operation: Operation,
    ) -> Result<State, Error>;
}

impl KeyRequests for Caller<'_> {
    fn create_with(&self, key: &str, lifecycle: LifecyclePatch) -> Result<KeyDetails, Error> {
        self.create_key(NewKey { life: lifecycle, ..new_key(key) })
    }

    fn update(&self, key: &str, lifecycle: LifecyclePatch) -> Result<KeyDetails, Error> {
        let request = requests::UpdateKey {
            name: key_name(key),
            patch: KeyPatch::default(),
            life: lifecycle,
            accept_exposure: None,
        };
        self.send(&request).map(|updated| updated.value)
    }

    fn state(&self, key: &str) -> State {
        self.show_key(key).unwrap().key.state.kind()
    }

    fn version_states(&self, key: &str) -> Vec<State> {
        let request = requests::ListVersions { name: key_name(key), page: first_page(100) };
        self.send(&request).unwrap().value.0.iter().map(|it| it.version.state.kind()).collect()
    }

    fn transition(&self, key: &str, operation: Operation) -> Result<State, Error> {
        let name = key_name(key);
        let changed = match operation {
            Operation::Activate => self.send(&requests::ActivateKey { name }),
            Operation::Suspend => self.send(&requests::SuspendKey { name }),
            Operation::Enable => self.send(&requests::EnableKey { name }),
            Operation::Disable => self.send(&requests::DisableKey { name }),
            Operation::Deactivate => self.send(&requests::DeactivateKey { name }),
            Operation::Compromise => self.send(&requests::CompromiseKey { name, report: report() }),
            Operation::ScheduleDestruction => self.send(&requests::ScheduleKeyDestruction {
                name,
                after: Some(DAY),
                force: false,
            }),
            Operation::CancelDestruction => self.send(&requests::CancelKeyDestruction { name }),
            Operation::Protect
            | Operation::Process
            | Operation::ShowPublicKey
            | Operation::Rotate
            | Operation::Maintain
            | Operation::Update => panic!("{operation} is not a transition"),
        };
        changed.map(|changed| changed.value.key.state.kind())
    }

    fn transition_version(
        &self,
        key: &str,
        version: u32,
        operation: Operation,
    ) -> Result<State, Error> {
        let name = key_name(key);
        let version = Version(version);
        let changed = match operation {
            Operation::Activate => self.send(&requests::ActivateVersion { name, version }),
            Operation::Suspend => self.send(&requests::SuspendVersion { name, version }),
            Operation::Enable => self.send(&requests::EnableVersion { name, version }),
            Operation::Disable => self.send(&requests::DisableVersion { name, version }),
            Operation::Deactivate => self.send(&requests::DeactivateVersion { name, version }),
            Operation::Compromise => {
                self.send(&requests::CompromiseVersion { name, version, report: report() })
            }
            Operation::ScheduleDestruction => {
                let after = Some(DAY);
                self.send(&requests::ScheduleVersionDestruction {
                    name,
                    version,
                    after,
                    force: false,
                })
            }
            Operation::CancelDestruction => {
                self.send(&requests::CancelVersionDestruction { name, version })
            }
            Operation::Protect
            | Operation::Process
            | Operation::ShowPublicKey
            | Operation::Rotate
            | Operation::Maintain
            | Operation::Update => panic!("{operation} is not a transition"),
        };
        changed.map(|changed| changed.value.version.state.kind())
    }
}

fn report() -> CompromiseReport {
    CompromiseReport { reason: "leaked".into(), occurred_at: None }
}
