//! Tests the PKCS#11 library. The tests in `chaos-tests/pkcs11` load it into real programs.

use std::fs;
use std::process::Command;

use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED, UnparsedPublicKey};
use chaos_tests::joining_node::output_text;
use chaos_tests::requirements::tool;
use cryptoki::context::{CInitializeArgs, CInitializeFlags, Pkcs11};
use cryptoki::mechanism::Mechanism;
use cryptoki::object::{Attribute, ObjectClass};
use cryptoki::session::UserType;
use serde_json::json;

use crate::e2e::support::keys::create;
use crate::e2e::support::pytest::python_tests;
use crate::e2e::support::{start_with_follower, test_path};

python_tests! {
    "STRONGROOM_PKCS11_PYTHON", "pkcs11";
    versions_permissions_and_credentials: "test_cluster.py", 1;
    mechanisms_work_as_in_softhsm: "test_mechanisms.py", 1;
    the_library_is_a_good_guest_in_a_c_program: "test_process.py", 1;
    programs_follow_the_recipes: "test_programs.py", 3;
    a_setgid_program_ignores_the_environment: "test_setuid.py", 1;
}

const KEY: &str = "releases";
const MESSAGE: &[u8] = b"version 1.0";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_library_signs_through_a_follower() {
    let (cluster, follower) = start_with_follower().await;
    let client = cluster.client();
    create(&client, json!({"name": KEY, "algorithm": "ecdsa-p256"})).await;

    // The library reads its settings from the environment, which a test cannot safely change in its
    // own process.
    let signature_file = cluster.folder().join("signature");
    let output = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", &test_path(module_path!(), "sign_with_the_library"), "--ignored"])
        .env_clear()
        .env("STRONGROOM_PKCS11_MODULE", tool("STRONGROOM_PKCS11_MODULE"))
        .env("STRONGROOM_ADDR", &cluster.nodes[follower].address)
        .env("STRONGROOM_CACERT", &cluster.ca)
        .env("STRONGROOM_TOKEN", &cluster.token)
        .env("STRONGROOM_PKCS11_LOG", cluster.folder().join("pkcs11.log"))
        .env("SIGNATURE_FILE", &signature_file)
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", output_text(&output));

    let public_key = client.public_key(KEY, None).await.unwrap().raw.0;
    UnparsedPublicKey::new(&ECDSA_P256_SHA256_FIXED, public_key)
        .verify(MESSAGE, &fs::read(signature_file).unwrap())
        .expect("the signature is valid");
}

#[test]
#[ignore = "started by the test above as a child process"]
fn sign_with_the_library() {
    let library = Pkcs11::new(tool("STRONGROOM_PKCS11_MODULE")).unwrap();
    library.initialize(CInitializeArgs::new(CInitializeFlags::OS_LOCKING_OK)).unwrap();
    let slot = library.get_slots_with_token().unwrap()[0];
    let session = library.open_ro_session(slot).unwrap();
    session.login(UserType::User, None).unwrap();
    let template = [Attribute::Class(ObjectClass::PRIVATE_KEY), Attribute::Label(KEY.into())];
    let key = session.find_objects(&template).unwrap()[0];
    let signature = session.sign(&Mechanism::EcdsaSha256, key, MESSAGE).unwrap();
    fs::write(std::env::var("SIGNATURE_FILE").unwrap(), signature).unwrap();
}
