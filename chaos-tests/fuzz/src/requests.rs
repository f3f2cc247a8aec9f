//! Fuzz target for REST request bodies.

use serde::Serialize;
use serde::de::DeserializeOwned;
use wire::Input;
use wire::body::{parse, parse_items};

const BODIES: &[fn(&[u8]) -> bool] = &[
    one::<wire::AcceptExposure>,
    one::<wire::Agree>,
    one::<wire::Approve>,
    one::<wire::AuditText>,
    one::<wire::CertificateRequest>,
    one::<wire::CompromiseRequest>,
    one::<wire::CreateBinding>,
    one::<wire::CreateJoinToken>,
    one::<wire::CreateKey>,
    one::<wire::CreateMachine>,
    one::<wire::CreateMachineSecret>,
    one::<wire::CreateNamespace>,
    one::<wire::Extended<wire::CreateSink, wire::SinkTransport>>,
    one::<wire::CreateToken>,
    one::<wire::CsrRequest>,
    one::<wire::DataKeyPairRequest>,
    one::<wire::Decapsulate>,
    one::<wire::Derive>,
    one::<wire::Encapsulate>,
    one::<wire::Explain>,
    one::<wire::ExportRequest>,
    one::<wire::GrantJoins>,
    one::<wire::HashRequest>,
    one::<wire::Import>,
    one::<wire::ImportParametersRequest>,
    one::<wire::KeyBackupRequest>,
    one::<wire::Login>,
    one::<wire::MakeBackup>,
    one::<wire::PinRecoveryKit>,
    one::<wire::PruneAudit>,
    one::<wire::Extended<wire::PutIssuer, wire::IssuerOptions>>,
    one::<wire::PutPolicy>,
    one::<wire::RefuseCredential>,
    one::<wire::RenewToken>,
    one::<wire::RestoreKey>,
    one::<wire::RevokePrincipal>,
    one::<wire::RotateCa>,
    one::<wire::RotateKey>,
    one::<wire::RotateOperators>,
    one::<wire::ScheduleDestruction>,
    one::<wire::SetPrimary>,
    one::<wire::SettingsPatch>,
    one::<wire::TestPolicy>,
    one::<wire::TransferLeader>,
    one::<wire::Unwrap>,
    one::<wire::UpdateKey>,
    one::<wire::UpdateNamespace>,
    one::<wire::Extended<wire::UpdateSink, wire::SinkTransport>>,
    one::<wire::UpdateWitnesses>,
    one::<wire::WhoCan>,
    one::<wire::Wrap>,
    one::<wire::recipient::DataKeyRequest>,
    one::<wire::recipient::RandomRequest>,
    many::<wire::Encrypt>,
    many::<wire::MakeMac>,
    many::<wire::Reencrypt>,
    many::<wire::Sign>,
    many::<wire::SignRequest>,
    many::<wire::Verify>,
    many::<wire::VerifyMac>,
    many::<wire::recipient::Decrypt>,
    one::<wire::CheckCredential>,
];

/// Parses the input as the request body of every route.
pub(crate) fn request(bytes: &[u8]) -> bool {
    BODIES.iter().filter(|read| read(bytes)).count() > 0
}

fn one<T: DeserializeOwned + Serialize>(bytes: &[u8]) -> bool {
    parse::<T>(bytes).inspect(assert_round_trip).is_ok()
}

fn many<T: DeserializeOwned + Serialize>(bytes: &[u8]) -> bool {
    let items = match parse_items::<T>(bytes) {
        Ok(Input::One(item)) => vec![item],
        Ok(Input::Batch { batch }) => batch,
        Err(_) => return false,
    };
    items.iter().flatten().inspect(|item| assert_round_trip(*item)).count() > 0
}

/// Asserts that a parsed request body survives a JSON round trip.
fn assert_round_trip<T: DeserializeOwned + Serialize>(read: &T) {
    let written = |value: &T| serde_json::to_string(value).expect("a parsed body serializes");
    let again = parse::<T>(written(read).as_bytes()).expect("a serialized body parses");
    assert_eq!(written(&again), written(read));
}
