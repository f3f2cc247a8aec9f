//! Reads OpenSSL's `TRUSTED CERTIFICATE`: a certificate, followed by the uses for which it is trusted
//! or rejected.

use der::asn1::AnyRef;
use der::{Decode, Tag, TagNumber, Tagged};

const TRUSTED_USES: Tag = Tag::Sequence;
const REJECTED_USES: Tag = Tag::ContextSpecific { constructed: true, number: TagNumber(0) };
const SERVER_AUTH: &[u8] = b"\x2b\x06\x01\x05\x05\x07\x03\x01";
const CLIENT_AUTH: &[u8] = b"\x2b\x06\x01\x05\x05\x07\x03\x02";
const ANY_USE: &[u8] = b"\x55\x1d\x25\x00";

/// Returns the certificate alone, or `Some(None)` if its settings exclude TLS. System bundles in this
/// format also list distrusted CAs. Returns `None` if the encoding is invalid.
#[expect(clippy::option_option, reason = "an excluded certificate is not an invalid one")]
pub(super) fn for_tls(der: &[u8]) -> Option<Option<&[u8]>> {
    let (_, settings) = AnyRef::from_der_partial(der).ok()?;
    let certificate = &der[..der.len() - settings.len()];
    if settings.is_empty() {
        return Some(Some(certificate));
    }
    let mut is_trusted = true;
    for setting in Vec::<AnyRef<'_>>::from_der_partial(settings).ok()?.0 {
        let lists = |wanted: &[&[u8]]| {
            let list = AnyRef::new(Tag::Sequence, setting.value()).ok()?;
            let oids: Vec<AnyRef<'_>> = list.decode_as().ok()?;
            Some(oids.iter().any(|oid| wanted.contains(&oid.value())))
        };
        if setting.tag() == TRUSTED_USES {
            is_trusted &= lists(&[SERVER_AUTH, CLIENT_AUTH, ANY_USE])?;
        } else if setting.tag() == REJECTED_USES {
            is_trusted &= !lists(&[SERVER_AUTH, ANY_USE])?;
        }
    }
    Some(is_trusted.then_some(certificate))
}

#[test]
fn a_certificate_is_left_out_if_its_settings_exclude_tls() {
    const CERTIFICATE: &[u8] = b"\x30\x01\x00";
    const EMAIL: &[u8] = b"\x2b\x06\x01\x05\x05\x07\x03\x04";
    let element =
        |tag, content: &[u8]| der::Encode::to_der(&AnyRef::new(tag, content).unwrap()).unwrap();
    let with = |tag, oid| {
        let uses = element(tag, &element(Tag::ObjectIdentifier, oid));
        [CERTIFICATE, &element(Tag::Sequence, &uses)].concat()
    };
    assert_eq!(for_tls(CERTIFICATE), Some(Some(CERTIFICATE)));
    assert_eq!(for_tls(&with(TRUSTED_USES, SERVER_AUTH)), Some(Some(CERTIFICATE)));
    assert_eq!(for_tls(&with(REJECTED_USES, EMAIL)), Some(Some(CERTIFICATE)));
    assert_eq!(for_tls(&with(TRUSTED_USES, EMAIL)), Some(None));
    assert_eq!(for_tls(&with(REJECTED_USES, ANY_USE)), Some(None));
    assert_eq!(for_tls(&CERTIFICATE[..2]), None);
}
