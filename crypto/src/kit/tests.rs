use aes_gcm::Aes256Gcm;
use aes_gcm::aead::{AeadInOut, KeyInit};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::*;

const NONCE: usize = 12;

fn kit() -> (KitPrivateKey, Vec<KitShare>) {
    let kit = KitPrivateKey::generate().unwrap();
    let shares = kit.split("offsite", 2, 3).unwrap();
    (kit, shares)
}

fn reparse(share: &KitShare) -> KitShare {
    KitShare::parse(&share.to_text()).unwrap()
}

#[test]
fn kit_reconstructed_from_share_files_rewraps_a_kek() {
    let (kit, shares) = kit();
    let slot = PrivateKey::generate().unwrap();
    let kek = SecretBytes::random(32).unwrap();
    let escrowed = kek_wrap::wrap(kit.public(), &kek).unwrap();
    for chosen in [[0, 1], [1, 2], [2, 0]] {
        let shares = chosen.map(|index| reparse(&shares[index]));
        let back = KitPrivateKey::combine(&shares).unwrap();
        assert_eq!((back.id(), back.public()), (kit.id(), kit.public()));
        let share = back.rewrap(&escrowed, slot.public()).unwrap();
        assert!(slot.open(&share).unwrap().ct_eq(&kek));
    }
    let other = KitPrivateKey::generate().unwrap();
    assert_eq!(other.rewrap(&escrowed, slot.public()), Err(KitError::WrongKit));
    assert!(kit.rewrap(&escrowed, b"no key").is_err());
}

#[test]
fn single_share_kit_works_and_invalid_splits_fail() {
    let kit = KitPrivateKey::generate().unwrap();
    let shares = kit.split("safe", 1, 1).unwrap();
    assert_eq!(KitPrivateKey::combine(&[reparse(&shares[0])]).unwrap().public(), kit.public());
    assert!(kit.split("safe", 2, 1).is_err());
    assert!(kit.split("safe", 1, SHARES_MAX + 1).is_err());
    assert!(kit.split("two\nlines", 1, 1).is_err());
    assert!(kit.split("", 1, 1).is_err());
}

#[test]
fn invalid_share_sets_have_distinct_errors() {
    let (kit, shares) = kit();
    let (_, other_kit_shares) = self::kit();
    let few = |found| KitError::TooFew { needed: 2, found };
    let one = || reparse(&shares[0]);
    assert_eq!(KitPrivateKey::combine(&[one()]).unwrap_err(), few(1));
    assert_eq!(
        KitPrivateKey::combine(&[one(), one()]).unwrap_err(),
        few(1),
        "duplicates count once"
    );
    assert!(matches!(KitPrivateKey::combine(&[]), Err(KitError::TooFew { .. })));
    let mixed = KitPrivateKey::combine(&[one(), reparse(&other_kit_shares[1])]).unwrap_err();
    assert!(matches!(mixed, KitError::Mixed { .. }), "{mixed}");
    // Shares from two different splits of the same kit cannot be combined.
    let resplit = kit.split("offsite", 2, 3).unwrap();
    let mixed = KitPrivateKey::combine(&[one(), reparse(&resplit[1])]).unwrap_err();
    assert!(matches!(mixed, KitError::Mixed { .. }), "{mixed}");
    let forged = KitShare { point: Point { x: 1, y: SecretBytes::random(32).unwrap() }, ..one() };
    let contradiction = KitPrivateKey::combine(&[one(), forged]).unwrap_err();
    assert_eq!(contradiction, KitError::ConflictingShares(1));
    let forged = KitShare { point: Point { x: 2, y: SecretBytes::random(32).unwrap() }, ..one() };
    assert_eq!(KitPrivateKey::combine(&[one(), forged]).unwrap_err(), KitError::DecryptionFailed);
}

#[test]
fn corrupt_share_file_is_rejected() {
    let (_, shares) = kit();
    let text = shares[1].to_text();
    let begin = text.find("strongroom-recovery-share").unwrap();
    assert!(text.starts_with("# Share 2 of 3"));
    for at in begin..text.len() {
        if text.as_bytes()[at].is_ascii_whitespace() {
            continue;
        }
        let mut damaged = text.as_bytes().to_vec();
        damaged[at] = if damaged[at] == b'7' { b'3' } else { b'7' };
        let damaged = String::from_utf8(damaged).unwrap();
        assert!(KitShare::parse(&damaged).is_err(), "byte {at}");
    }
    for line in text[begin..].lines() {
        let without = text.replace(line, "");
        assert!(KitShare::parse(&without).is_err(), "without {line}");
        assert!(KitShare::parse(&format!("{}\n{line}", *text)).is_err(), "twice: {line}");
    }
    assert!(KitShare::parse(&format!("{}\nmore: 1", *text)).is_err());
    assert!(KitShare::parse(&text.replace("share: 1\n", "share: 2\n")).is_err());
    // Changed line endings and indentation must not invalidate a share.
    let indented = text.replace('\n', "\r\n   ");
    assert_eq!(KitShare::parse(&indented).unwrap().index(), 2);
}

#[test]
fn debug_output_hides_the_secret() {
    let (kit, shares) = kit();
    let debug_output = format!("{:?} {kit:?}", shares[0]);
    let secret = shares[0].point.y.expose(|secret| STANDARD.encode(secret));
    assert!(!debug_output.contains(&secret) && debug_output.contains("offsite"), "{debug_output}");
}

/// The software check of a recovery kit must accept a KEK test ciphertext (canary) in the format
/// that an HSM produces.
#[test]
fn check_accepts_only_the_matching_kek() {
    let (kit, _) = kit();
    let kek = SecretBytes::random(32).unwrap();
    let sealed_canary = |id: &[u8; 16]| {
        let cipher = kek.expose(Aes256Gcm::new_from_slice).unwrap();
        let mut sealed = vec![0; NONCE];
        canary::plaintext().expose(|bytes| sealed.extend_from_slice(bytes));
        let tag = cipher
            .encrypt_inout_detached(
                (&[0; NONCE]).into(),
                &canary::aad(id),
                (&mut sealed[NONCE..]).into(),
            )
            .unwrap();
        sealed.extend_from_slice(&tag);
        sealed
    };
    let escrowed = kek_wrap::wrap(kit.public(), &kek).unwrap();
    let canary = sealed_canary(&[7; 16]);
    assert_eq!(kit.check(&escrowed, &[7; 16], &canary), Ok(()));
    assert_eq!(kit.check(&escrowed, &[8; 16], &canary), Err(KitError::WrongKit));
    assert_eq!(kit.check(&escrowed, &[7; 16], &canary[1..]), Err(KitError::WrongKit));
    let other = kek_wrap::wrap(kit.public(), &SecretBytes::random(32).unwrap()).unwrap();
    assert_eq!(kit.check(&other, &[7; 16], &canary), Err(KitError::WrongKit));
}
