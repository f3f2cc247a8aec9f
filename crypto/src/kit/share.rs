//! A recovery kit share is a text file that a person can identify, print and retype:
//!
//! ```text
//! # lines for people
//! strongroom-recovery-share: 1
//! kit: <32 hex digits>
//! name: <what the operators call it>
//! share: <1..=N>
//! threshold: <M>
//! shares: <N>
//! secret: <32 bytes in base64: this share's point of the secret>
//! key: <nonce 12 | PKCS#8 under the secret | tag 16, in base64; the same in every share>
//! checksum: <the first 16 bytes of SHA-256 of the fields above, in hex>
//! ```

use std::collections::BTreeMap;
use std::fmt::{self, Write as _};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use zeroize::Zeroizing;

use super::label::{KitError, KitLabel, SHARES_MAX};
use crate::kit::shamir::Point;
use crate::{SecretBytes, digest};

pub(super) const SECRET_LEN: usize = 32;
const CHECKSUM_LEN: usize = 16;
/// The maximum size of a share file, far above that of any valid share.
const FILE_MAX: usize = 64 * 1024;
const FIELDS: [&str; 8] =
    ["strongroom-recovery-share", "kit", "name", "share", "threshold", "shares", "secret", "key"];

/// One person's Shamir share of a recovery kit, the offline private key that can unwrap the
/// cluster's KEKs.
pub struct KitShare {
    pub(super) label: KitLabel,
    pub(super) point: Point,
    pub(super) sealed: Vec<u8>,
}

impl KitShare {
    pub fn label(&self) -> &KitLabel {
        &self.label
    }

    /// Returns this share's number, starting at 1.
    pub fn index(&self) -> u8 {
        self.point.x
    }

    /// Parses a recovery kit share file and verifies its checksum.
    pub fn parse(text: &str) -> Result<Self, KitError> {
        let malformed = |reason: &str| KitError::Malformed(reason.to_owned());
        if text.len() > FILE_MAX {
            return Err(malformed("it is far too long"));
        }
        let lines = text.lines().map(str::trim);
        let mut fields = BTreeMap::new();
        for line in lines.filter(|line| !line.is_empty() && !line.starts_with('#')) {
            let (name, value) = line
                .split_once(':')
                .ok_or_else(|| malformed("each line must have the form `name: value`"))?;
            if fields.insert(name.trim(), value.trim()).is_some() {
                return Err(malformed("a field appears twice"));
            }
        }
        let format = fields
            .get(FIELDS[0])
            .ok_or_else(|| malformed("the `strongroom-recovery-share` line is missing"))?;
        if *format != "1" {
            return Err(KitError::Format { found: (*format).to_owned() });
        }
        let stated = fields.remove("checksum").ok_or_else(|| malformed("it has no checksum"))?;
        if let Some(unknown) = fields.keys().find(|name| !FIELDS.contains(name)) {
            return Err(malformed(&format!("the field {unknown:?} is unknown")));
        }
        let field = |name: &str| {
            let field = fields.get(name).copied();
            field.ok_or_else(|| malformed(&format!("the field {name:?} is missing")))
        };
        let values = FIELDS.map(field).into_iter().collect::<Result<Vec<_>, _>>()?;
        if stated != checksum(&values) {
            return Err(KitError::Damaged);
        }
        let number = |name: &str| {
            let number = field(name)?.parse::<u8>();
            number.map_err(|_| malformed(&format!("{name:?} must be a number from 1 to 64")))
        };
        let bytes = |name: &str| {
            let bytes = STANDARD.decode(field(name)?).map(Zeroizing::new);
            bytes.map_err(|_| malformed(&format!("{name:?} is not base64")))
        };
        let mut id = [0; 16];
        hex::decode_to_slice(field("kit")?, &mut id)
            .map_err(|_| malformed("the kit's id is not 32 hex digits"))?;
        let label = KitLabel {
            id,
            name: field("name")?.to_owned(),
            threshold: number("threshold")?,
            shares: number("shares")?,
        };
        let point = Point { x: number("share")?, y: SecretBytes::from_zeroizing(bytes("secret")?) };
        let counts_are_valid = (1..=label.shares).contains(&label.threshold)
            && (1..=label.shares).contains(&point.x)
            && label.shares <= SHARES_MAX;
        if !counts_are_valid || point.y.len() != SECRET_LEN {
            return Err(malformed(
                "its share number, threshold, share count or secret length is invalid",
            ));
        }
        Ok(Self { label, point, sealed: bytes("key")?.to_vec() })
    }

    /// Formats the share as a text file.
    pub fn to_text(&self) -> Zeroizing<String> {
        let KitLabel { id, name, threshold, shares } = &self.label;
        let index = self.point.x;
        let secret = self.point.y.expose(|secret| Zeroizing::new(STANDARD.encode(secret)));
        let numbers = [index, *threshold, *shares].map(|number| number.to_string());
        let id = hex::encode(id);
        let sealed = STANDARD.encode(&self.sealed);
        let values = [
            "1",
            id.as_str(),
            name.as_str(),
            numbers[0].as_str(),
            numbers[1].as_str(),
            numbers[2].as_str(),
            secret.as_str(),
            sealed.as_str(),
        ];
        // Preallocate the buffer, because reallocating would leave copies of the secret in memory.
        let mut text = Zeroizing::new(String::with_capacity(4096 + sealed.len()));
        let mut write = |line: fmt::Arguments<'_>| {
            text.write_fmt(line).expect("writing to a String cannot fail");
        };
        write(format_args!(
            "# Share {index} of {shares} of the Strongroom recovery kit \"{name}\".\n\
             #\n\
             # Any {threshold} of these {shares} shares, together with a backup or the data of a node,\n\
             # open every key of the cluster. Fewer open nothing.\n\
             #\n\
             # For whoever keeps it: keep it offline, alone, where no other holder's share is. Do not\n\
             # copy it to a computer, except to recover the cluster or for a drill. Tell the operators\n\
             # at once when it is lost, copied or seen: they make a new kit and drop this one.\n\
             #\n\
             # Lines that begin with # are for people. The rest is one field a line.\n\n"
        ));
        for (name, value) in FIELDS.iter().zip(values) {
            write(format_args!("{name}: {value}\n"));
        }
        write(format_args!("checksum: {}\n", checksum(&values)));
        text
    }
}

impl fmt::Debug for KitShare {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let index = self.point.x;
        f.debug_struct("KitShare")
            .field("label", &self.label)
            .field("index", &index)
            .finish_non_exhaustive()
    }
}

fn checksum(values: &[&str]) -> String {
    let parts: Vec<&[u8]> =
        FIELDS.iter().zip(values).fold(Vec::new(), |mut parts, (name, value)| {
            parts.extend([name.as_bytes(), value.as_bytes()]);
            parts
        });
    hex::encode(&digest::sha256_parts(&parts)[..CHECKSUM_LEN])
}
