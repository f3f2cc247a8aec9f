//! Runs the Project Wycheproof vectors through the functions that the service calls.
//!
//! Vectors with unsupported parameters (other nonce lengths, salts or labels) are skipped. Each
//! test asserts how many vectors it accepted and rejected, so that a filter cannot silently skip
//! them all.

mod agreement;
mod lattice;
mod rsa;
mod signatures;
mod symmetric;

use std::fmt::Debug;

use model_types::{Encoding, Scheme};
use wycheproof::TestResult;

use crate::digest::hash;
use crate::key::{PublicKey, SigningInput};

/// Wycheproof marks some test vectors as "acceptable", which lets implementations accept or reject
/// them. This table gives our choice and its reason for each vector flag. The first matching row
/// applies.
const ACCEPTABLE: [(&str, Verdict, &str); 7] = [
    ("ZeroSharedSecret", Verdict::Reject, "a peer could force the secret (RFC 7748, 6.1)"),
    ("Twist", Verdict::Accept, "X25519 is defined and safe on the twist (RFC 7748, 7)"),
    ("NonCanonicalPublic", Verdict::Accept, "RFC 7748, 5 demands it"),
    ("CompressedPoint", Verdict::Accept, "it is the same point, and is checked like any"),
    ("UnnamedCurve", Verdict::Reject, "RFC 5480 allows only named curves"),
    ("InvalidAsn", Verdict::Reject, "only DER is read"),
    ("MissingNull", Verdict::Reject, "a digest has one encoding (RFC 8017, 9.2)"),
];

#[derive(Clone, Copy, Debug, PartialEq)]
enum Verdict {
    Accept,
    Reject,
}

/// The numbers of Wycheproof test vectors that were accepted and rejected.
#[derive(Debug, Default, PartialEq)]
struct Tally(usize, usize);

impl Tally {
    /// Asserts that our result for one Wycheproof test vector is as expected, and counts it. `ours`
    /// is `None` if our code rejected the input. `vector` is the name to print on failure.
    fn check<T: Debug + PartialEq>(
        &mut self,
        (vector, result, flags): (String, TestResult, &[impl Debug]),
        ours: Option<T>,
        expected: T,
    ) {
        let flags: Vec<_> = flags.iter().map(|flag| format!("{flag:?}")).collect();
        let (verdict, reason) = match result {
            TestResult::Valid => (Verdict::Accept, "valid"),
            TestResult::Invalid => (Verdict::Reject, "invalid"),
            TestResult::Acceptable => ACCEPTABLE
                .iter()
                .find(|(flag, ..)| flags.iter().any(|has| has == flag))
                .map_or_else(|| panic!("{vector}: {flags:?} is undecided"), |row| (row.1, row.2)),
        };
        let expected = (verdict == Verdict::Accept).then_some(expected);
        assert_eq!(ours, expected, "{vector} {flags:?}: {reason}");
        *ours.map_or(&mut self.1, |_| &mut self.0) += 1;
    }
}

/// Extracts a test vector's name, expected result and flags. This is a macro because each
/// Wycheproof file has its own test type.
macro_rules! vector {
    ($file:expr, $test:expr) => {
        (format!("{:?} {}", $file, $test.tc_id), $test.result, &$test.flags[..])
    };
}
use vector;

/// Verifies a signature over the message, and asserts that verifying its digest gives the same
/// result.
fn verify(
    public: &PublicKey,
    (scheme, encoding): (Scheme, Encoding),
    message: &[u8],
    signature: &[u8],
) -> Option<()> {
    let is_valid = public.verify(scheme, SigningInput::Message(message), b"", encoding, signature);
    if let Some(digest) = scheme.digest().map(|function| hash(function, message)) {
        assert_eq!(
            public.verify(scheme, SigningInput::Digest(&digest), b"", encoding, signature),
            is_valid
        );
    }
    is_valid.then_some(())
}

fn base64url(bytes: &[u8]) -> String {
    base64::Engine::encode(&base64::engine::general_purpose::URL_SAFE_NO_PAD, bytes)
}
