//! Runs a test of a PKCS#11 module in a child process, with new tokens.

use std::path::{Path, PathBuf};
use std::process::Command;

use cryptoki::context::{CInitializeArgs, CInitializeFlags, Pkcs11};
use cryptoki::mechanism::{Mechanism, MechanismType};
use cryptoki::object::Attribute;
use cryptoki::session::{Session, UserType};
use cryptoki::types::AuthPin;

use super::support::{PIN, Result};

const SOFTHSM: &str = "/usr/lib/softhsm/libsofthsm2.so";
const SO_PIN: &str = "security officer";
const LABELS: [&str; 2] = ["one", "two"];

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Module {
    SoftHsm,
    /// The Kryoptic module at the path in `KRYOPTIC_MODULE`. `cargo xtask test --full` builds it.
    Kryoptic,
    /// SoftHSM behind the `quirks.c` shim, which imitates the listed quirks of other devices.
    Quirks(&'static str),
}

/// Runs an `#[ignore]` test in a child process once for each real PKCS#11 module: SoftHSM and
/// Kryoptic.
macro_rules! on_every_module {
    ($test:literal, $softhsm:ident, $kryoptic:ident) => {
        #[test]
        fn $softhsm() {
            $crate::child::run($crate::child::Module::SoftHsm, $test);
        }

        #[test]
        fn $kryoptic() {
            $crate::child::run($crate::child::Module::Kryoptic, $test);
        }
    };
}
pub(crate) use on_every_module;

/// Runs an ignored test of this binary in a child process with two new tokens, `one` and `two`.
pub(crate) fn run(module: Module, test: &str) {
    let path = library(module);
    let folder = tempfile::tempdir().unwrap();
    let tokens = folder.path().join("tokens");
    std::fs::create_dir(&tokens).unwrap();
    let softhsm2_conf = folder.path().join("softhsm2.conf");
    let text = format!("directories.tokendir = {}\nlog.level = ERROR\n", tokens.display());
    std::fs::write(&softhsm2_conf, text).unwrap();
    let kryoptic_conf = folder.path().join("kryoptic.conf");
    let slots = LABELS.iter().enumerate().map(|(slot, label)| {
        let file = tokens.join(format!("{label}.sql"));
        let file = file.display();
        format!("[[slots]]\nslot = {slot}\ndbtype = \"sqlite\"\ndbargs = \"{file}\"\n")
    });
    std::fs::write(&kryoptic_conf, slots.collect::<String>()).unwrap();
    let child = |test: &str| {
        let mut child = Command::new(std::env::current_exe().unwrap());
        child.args(["--exact", "--ignored", "--nocapture", test]);
        child.env("SOFTHSM2_CONF", &softhsm2_conf).env("KRYOPTIC_CONF", &kryoptic_conf);
        child.env("STRONGROOM_TEST_MODULE", &path).env("STRONGROOM_TEST_FOLDER", folder.path());
        child.env("QUIRKS", folder.path().join("quirks")).env("QUIRKS_PIN", PIN);
        child.env("QUIRKS_LOG", folder.path().join("quirks.log")).env("QUIRKS_MODULE", SOFTHSM);
        child
    };
    assert_passes(&mut child("child::make_tokens"));
    if let Module::Quirks(quirks) = module {
        std::fs::write(folder.path().join("quirks"), quirks).unwrap();
    }
    assert_passes(&mut child(test));
}

fn assert_passes(child: &mut Command) {
    let output = child.output().unwrap();
    let stdout = String::from_utf8_lossy(&output.stdout);
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && stdout.contains("1 passed"), "{stdout}\n{stderr}");
    for line in stdout.lines().chain(stderr.lines()).filter(|line| line.contains("FIGURE ")) {
        println!("{line}");
    }
}

fn library(module: Module) -> PathBuf {
    assert!(Path::new(SOFTHSM).exists(), "this test needs SoftHSM 2 (Debian: softhsm2)");
    match module {
        Module::Kryoptic => std::env::var_os("KRYOPTIC_MODULE")
            .expect("this test needs KRYOPTIC_MODULE, which `cargo xtask test --full` sets")
            .into(),
        Module::SoftHsm => SOFTHSM.into(),
        Module::Quirks(_) => build_quirks(),
    }
}

/// Compiles the `quirks.c` shim. Concurrent builds are safe, because each atomically installs
/// identical bytes.
fn build_quirks() -> PathBuf {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR"));
    let module = folder.join("quirks.so");
    let fresh = tempfile::NamedTempFile::new_in(folder);
    let fresh = fresh.unwrap().into_temp_path();
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/quirks/quirks.c");
    let built = Command::new("cc")
        .args(["-O1", "-Wall", "-Werror", "-shared", "-fPIC", "-o"])
        .args([&*fresh, &source])
        .args(["-ldl", "-lpthread"])
        .output()
        .expect("there is a C compiler");
    assert!(built.status.success(), "{}", String::from_utf8_lossy(&built.stderr));
    fresh.persist(&module).unwrap();
    module
}

/// Returns the path of the PKCS#11 module under test. This function and those below it are called
/// in the child process.
pub(crate) fn module() -> PathBuf {
    std::env::var_os("STRONGROOM_TEST_MODULE").expect("set by the parent").into()
}

pub(crate) fn folder() -> PathBuf {
    std::env::var_os("STRONGROOM_TEST_FOLDER").expect("set by the parent").into()
}

pub(crate) fn set_quirks(quirks: &str) {
    // Replace the list of simulated HSM quirks atomically, because the `quirks.c` wrapper rereads
    // this file on every PKCS#11 call.
    let fresh = folder().join("quirks.fresh");
    std::fs::write(&fresh, quirks).expect("written");
    std::fs::rename(fresh, folder().join("quirks")).expect("renamed");
}

/// The return codes of all logins since the last call of this function.
pub(crate) fn logins() -> Vec<String> {
    let log = folder().join("quirks.log");
    let text = std::fs::read_to_string(&log).unwrap_or_default();
    let _ = std::fs::remove_file(log);
    text.lines().map(str::to_owned).collect()
}

/// Opens a raw PKCS#11 user session, bypassing `Slot`. The caller must finalize the library.
pub(crate) fn log_in(label: &str, pin: &AuthPin) -> Result<(Pkcs11, Session)> {
    let context = Pkcs11::new(module())?;
    context.initialize(CInitializeArgs::new(CInitializeFlags::OS_LOCKING_OK))?;
    let slots = context.get_slots_with_initialized_token()?;
    let has_label =
        |slot: &_| context.get_token_info(*slot).is_ok_and(|token| token.label() == label);
    let slot = slots.into_iter().find(has_label).expect("the token is there");
    let session = context.open_rw_session(slot)?;
    session.login(UserType::User, Some(pin))?;
    Ok((context, session))
}

/// Initializes the tokens through PKCS#11, as `softhsm2-util` does.
#[test]
#[ignore = "runs in a child"]
fn make_tokens() -> Result {
    let context = Pkcs11::new(module())?;
    for label in LABELS {
        // SoftHSM offers a new empty slot after each token is created, but only once the module is
        // reinitialized.
        context.initialize(CInitializeArgs::new(CInitializeFlags::OS_LOCKING_OK))?;
        let slots = context.get_all_slots()?;
        let empty = slots.into_iter().find(|slot| {
            context.get_token_info(*slot).is_ok_and(|token| !token.token_initialized())
        });
        let slot = empty.expect("a slot without a token");
        let so_pin: AuthPin = SO_PIN.to_owned().into();
        context.init_token(slot, &so_pin, label)?;
        let session = context.open_rw_session(slot)?;
        session.login(UserType::So, Some(&so_pin))?;
        session.init_pin(&PIN.to_owned().into())?;
        drop(session);
        context.clone().finalize()?;
    }
    Ok(())
}

/// Creates a different key with the same ID and attributes as this KEK.
pub(crate) fn plant_key(label: &str, kek: hsm::KekId) -> Result {
    let (context, session) = log_in(label, &PIN.to_owned().into())?;
    let template = [
        Attribute::Token(true),
        Attribute::Private(true),
        Attribute::Sensitive(true),
        Attribute::Extractable(false),
        Attribute::ValueLen(32.into()),
        Attribute::Id(kek.0.to_vec()),
        Attribute::Encrypt(true),
        Attribute::Decrypt(true),
        Attribute::Wrap(false),
        Attribute::Unwrap(false),
        Attribute::Derive(false),
        Attribute::AllowedMechanisms(vec![MechanismType::AES_GCM]),
    ];
    session.generate_key(&Mechanism::AesKeyGen, &template)?;
    drop(session);
    context.finalize()?;
    Ok(())
}
