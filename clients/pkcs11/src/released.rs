//! Tests that the mechanisms, settings and variables of earlier releases are still supported.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fs;

use cryptoki_sys::*;

use crate::config::Settings;
use crate::mechanism::Kind;

const LIST: &str = include_str!("../../../chaos-tests/tests/released/surface/pkcs11.txt");

/// Returns the rest of each line that starts with `prefix`.
fn released(prefix: &str) -> Vec<&'static str> {
    let lines: Vec<_> = LIST.lines().filter_map(|line| line.strip_prefix(prefix)).collect();
    assert!(!lines.is_empty(), "no line starts with {prefix:?}");
    lines
}

#[test]
fn no_released_mechanism_is_gone() {
    for line in released("mechanism ") {
        let (name, rest) = line.split_once(" 0x").unwrap();
        let (number, functions) = rest.split_once(' ').unwrap();
        let number = CK_MECHANISM_TYPE::from_str_radix(number, 16).unwrap();
        let kind = Kind::of(number).unwrap_or_else(|error| panic!("{name}: {}", error.cause));
        for function in functions.split(' ') {
            let flag = match function {
                "decrypt" => CKF_DECRYPT,
                "digest" => CKF_DIGEST,
                "encrypt" => CKF_ENCRYPT,
                "generate" => CKF_GENERATE,
                "generate-pair" => CKF_GENERATE_KEY_PAIR,
                "sign" => CKF_SIGN,
                "verify" => CKF_VERIFY,
                other => panic!("{other} is not a function"),
            };
            assert_ne!(kind.info().flags & flag, 0, "{name} no longer supports {function}");
        }
    }
}

#[test]
fn no_released_setting_is_gone() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let environment = |name: &str| {
        (name == "STRONGROOM_PKCS11_CONFIG").then(|| file.path().display().to_string())
    };
    for line in released("setting ") {
        fs::write(&file, line.replace("; ", "\n")).unwrap();
        let config = Settings::load(&environment).and_then(|settings| settings.unwrap().validate());
        assert_eq!(config.err().map(|error| error.cause), None, "{line}");
    }
}

#[test]
fn no_released_variable_is_gone() {
    let read = RefCell::new(BTreeSet::new());
    let environment = |name: &str| {
        read.borrow_mut().insert(name.to_owned());
        (name == "STRONGROOM_ADDR").then(|| "kms.example".to_owned())
    };
    Settings::load(&environment).unwrap();
    for name in released("variable ") {
        assert!(read.borrow().contains(name), "{name} is no longer read");
    }
}
