//! Tests that the KEK cannot be extracted through PKCS#11, even by an attacker with the HSM token
//! and its PIN.
//!
//! A PKCS#11 library reads its environment only once, so each token is inspected in a child process
//! that runs the ignored test below.

use std::fs;
use std::path::Path;
use std::process::Command;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, Hsm, SoftHsm};
use cryptoki::context::{CInitializeArgs, CInitializeFlags, Pkcs11};
use cryptoki::mechanism::Mechanism;
use cryptoki::object::{Attribute, AttributeType, KeyType, ObjectClass, ObjectHandle};
use cryptoki::session::{Session, UserType};
use cryptoki::types::AuthPin;

use crate::e2e::support::{figure, test_path};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_kek_is_locked_into_every_token() {
    let options = ClusterOptions { hsm: Hsm::SoftHsm, ..ClusterOptions::three_nodes() };
    let cluster = DevCluster::start(&options).await;
    for node in &cluster.nodes {
        let hsm = node.hsm.as_ref().expect("the node uses SoftHSM");
        run_with_token(hsm, &test_path(module_path!(), "look_into_a_token"), &[]);
    }
    figure("tokens looked into", cluster.nodes.len());
}

/// Runs the ignored test `test` in a child process with access to this HSM token, and returns its
/// stdout.
pub(crate) fn run_with_token(hsm: &SoftHsm, test: &str, files: &[(&str, &Path)]) -> String {
    let output = Command::new(std::env::current_exe().expect("a test has a path"))
        .args(["--exact", test, "--ignored", "--nocapture"])
        .env("SOFTHSM2_CONF", &hsm.softhsm2_conf)
        .env("TOKEN_MODULE", &hsm.module)
        .env("TOKEN_LABEL", &hsm.token_label)
        .env("TOKEN_PIN", fs::read_to_string(&hsm.pin_file).expect("a PIN").trim())
        .envs(files.iter().copied())
        .output()
        .expect("this binary can be started");
    let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
    let stderr = String::from_utf8_lossy(&output.stderr);
    let label = &hsm.token_label;
    assert!(output.status.success(), "{label}:\n{stdout}\n{stderr}");
    assert!(stdout.contains("1 passed"), "{label}: the child test did not run: {stdout}");
    stdout
}

/// Logs in to the PKCS#11 token named by the `TOKEN_*` environment variables. The returned library
/// must outlive the session.
pub(crate) fn log_in() -> (Pkcs11, Session) {
    let variable = |name| std::env::var(name).unwrap_or_else(|_| panic!("{name} must be set"));
    let library = Pkcs11::new(variable("TOKEN_MODULE")).expect("a PKCS#11 library");
    library.initialize(CInitializeArgs::new(CInitializeFlags::OS_LOCKING_OK)).expect("initialised");
    let label = variable("TOKEN_LABEL");
    let slots = library.get_slots_with_token().expect("slots");
    let slot = slots
        .into_iter()
        .find(|slot| library.get_token_info(*slot).is_ok_and(|token| token.label().trim() == label))
        .expect("the token");
    let session = library.open_rw_session(slot).expect("a session");
    let pin = AuthPin::new(variable("TOKEN_PIN").into_boxed_str());
    session.login(UserType::User, Some(&pin)).expect("the PIN is right");
    (library, session)
}

#[test]
#[ignore = "started by the test above as a child process"]
fn look_into_a_token() {
    let (_library, session) = log_in();
    let secret = [Attribute::Class(ObjectClass::SECRET_KEY), Attribute::KeyType(KeyType::AES)];
    let mut keks = session.find_objects(&secret).expect("a search");
    keks.retain(|object| !is_blank(&session, *object));
    assert!(!keks.is_empty(), "a token without a KEK");
    for kek in keks {
        assert_locked_down(&session, kek);
    }
    let private = session.find_objects(&[Attribute::Class(ObjectClass::PRIVATE_KEY)]);
    for key in private.expect("a search") {
        assert_attributes(
            &session,
            key,
            &[Attribute::Sensitive(true), Attribute::Extractable(false)],
        );
        assert_attributes(&session, key, &[Attribute::Decrypt(false), Attribute::Derive(false)]);
        assert!(
            session
                .get_attributes(key, &[AttributeType::PrivateExponent])
                .map_or(true, |it| it.is_empty())
        );
    }
}

/// Whether `object` is a key that SoftHSM has only begun to create. Such an object still has
/// SoftHSM's default attributes and no key material, so encrypting with it fails even though its
/// attributes allow encryption.
fn is_blank(session: &Session, object: ObjectHandle) -> bool {
    let defaults =
        [Attribute::Id(Vec::new()), Attribute::Label(Vec::new()), Attribute::Encrypt(true)];
    let kinds = defaults.each_ref().map(Attribute::attribute_type);
    session.get_attributes(object, &kinds).is_ok_and(|actual| actual == defaults)
        && session.encrypt(&Mechanism::AesEcb, object, &[0; 16]).is_err()
}

fn assert_locked_down(session: &Session, kek: ObjectHandle) {
    assert_attributes(session, kek, &[Attribute::Sensitive(true), Attribute::Extractable(false)]);
    assert_attributes(
        session,
        kek,
        &[Attribute::Wrap(false), Attribute::Unwrap(false), Attribute::Derive(false)],
    );
    let value = session.get_attributes(kek, &[AttributeType::Value]);
    assert!(value.map_or(true, |attributes| attributes.is_empty()), "the value can be read");
    for loosened in [Attribute::Sensitive(false), Attribute::Extractable(true)] {
        let outcome = session.update_attributes(kek, std::slice::from_ref(&loosened));
        assert!(outcome.is_err(), "{loosened:?} was accepted");
    }
    assert!(session.encrypt(&Mechanism::AesEcb, kek, &[0; 16]).is_err(), "ECB works");
    assert!(session.decrypt(&Mechanism::AesEcb, kek, &[0; 16]).is_err(), "ECB works backwards");

    // Generate a session key, to check that the KEK can neither be wrapped nor wrap another key.
    let ours = session
        .generate_key(
            &Mechanism::AesKeyGen,
            &[
                Attribute::Token(false),
                Attribute::ValueLen(32.into()),
                Attribute::Extractable(true),
                Attribute::Wrap(true),
            ],
        )
        .expect("a session key");
    assert!(session.wrap_key(&Mechanism::AesKeyWrap, ours, kek).is_err(), "the KEK can be wrapped");
    assert!(session.wrap_key(&Mechanism::AesKeyWrap, kek, ours).is_err(), "the KEK wraps");
    let template = [Attribute::Class(ObjectClass::SECRET_KEY), Attribute::KeyType(KeyType::AES)];
    let unwrapped = session.unwrap_key(&Mechanism::AesKeyWrap, kek, &[0; 40], &template);
    assert!(unwrapped.is_err(), "the KEK unwraps");
}

fn assert_attributes(session: &Session, object: ObjectHandle, expected: &[Attribute]) {
    for attribute in expected {
        let kind = attribute.attribute_type();
        let actual = session.get_attributes(object, &[kind]).expect("the attribute can be read");
        assert_eq!(actual, std::slice::from_ref(attribute));
    }
}
