//! Splits DER into its elements, which is enough to find the parts of a certificate.

/// The tag and the content of each element.
pub(super) fn elements(mut der: &[u8]) -> Option<Vec<(u8, &[u8])>> {
    let mut all = Vec::new();
    while !der.is_empty() {
        let (tag, content, rest) = split_element(der)?;
        all.push((tag, content));
        der = rest;
    }
    Some(all)
}

/// Splits off the first DER element, and returns its tag, its content and the rest.
pub(super) fn split_element(der: &[u8]) -> Option<(u8, &[u8], &[u8])> {
    let (&[tag, first], rest) = der.split_first_chunk()?;
    let (length, rest) = match first {
        0..0x80 => (usize::from(first), rest),
        0x81..=0x83 => {
            let (length, rest) = rest.split_at_checked(usize::from(first - 0x80))?;
            (length.iter().fold(0, |all, byte| all << 8 | usize::from(*byte)), rest)
        }
        0x80 | 0x84.. => return None,
    };
    let (content, rest) = rest.split_at_checked(length)?;
    Some((tag, content, rest))
}

/// The encoded issuer and subject of a certificate.
pub(super) fn issuer_and_subject(certificate: &[u8]) -> Option<(Vec<u8>, Vec<u8>)> {
    const VERSION: u8 = 0xa0;
    let signed = split_element(split_element(certificate)?.1)?.1;
    let mut fields = elements(signed)?.into_iter().filter(|(tag, _)| *tag != VERSION);
    // The serial number and the algorithm precede the issuer, and the validity the subject.
    Some((fields.nth(2)?.1.to_vec(), fields.nth(1)?.1.to_vec()))
}
