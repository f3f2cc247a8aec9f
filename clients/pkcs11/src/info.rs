//! Describes the library, its only slot, and the token, which is the configured namespace.

use cryptoki_sys::*;

use crate::cluster::Cluster;

pub(crate) const SLOT: CK_SLOT_ID = 0;
pub(crate) const CRYPTOKI_VERSION: CK_VERSION = CK_VERSION { major: 2, minor: 40 };
/// A JWT can be the PIN.
pub(crate) const PIN_BYTES_MAX: usize = 16 << 10;
const NAME: &str = "Strongroom";

pub(crate) fn library() -> CK_INFO {
    CK_INFO {
        cryptokiVersion: CRYPTOKI_VERSION,
        manufacturerID: padded(NAME),
        flags: 0,
        libraryDescription: padded("Strongroom PKCS#11 library"),
        libraryVersion: version(),
    }
}

pub(crate) fn slot(has_token: bool) -> CK_SLOT_INFO {
    CK_SLOT_INFO {
        slotDescription: padded(if has_token { NAME } else { "Strongroom (not configured)" }),
        manufacturerID: padded(NAME),
        // Only the slot of a removable device may be empty.
        flags: if has_token { CKF_TOKEN_PRESENT } else { CKF_REMOVABLE_DEVICE },
        hardwareVersion: version(),
        firmwareVersion: version(),
    }
}

pub(crate) fn token(cluster: &Cluster, sessions: usize, read_write: usize) -> CK_TOKEN_INFO {
    // This flag tells applications not to ask for a PIN.
    let without_pin = if cluster.uses_pin() { 0 } else { CKF_PROTECTED_AUTHENTICATION_PATH };
    CK_TOKEN_INFO {
        label: padded(cluster.config.namespace.as_str()),
        manufacturerID: padded(NAME),
        model: padded(NAME),
        serialNumber: padded("1"),
        flags: CKF_TOKEN_INITIALIZED
            | CKF_USER_PIN_INITIALIZED
            | CKF_LOGIN_REQUIRED
            | CKF_RNG
            | without_pin,
        ulMaxSessionCount: CK_EFFECTIVELY_INFINITE,
        ulSessionCount: sessions as CK_ULONG,
        ulMaxRwSessionCount: CK_EFFECTIVELY_INFINITE,
        ulRwSessionCount: read_write as CK_ULONG,
        ulMaxPinLen: PIN_BYTES_MAX as CK_ULONG,
        ulMinPinLen: cluster.uses_pin().into(),
        ulTotalPublicMemory: CK_UNAVAILABLE_INFORMATION,
        ulFreePublicMemory: CK_UNAVAILABLE_INFORMATION,
        ulTotalPrivateMemory: CK_UNAVAILABLE_INFORMATION,
        ulFreePrivateMemory: CK_UNAVAILABLE_INFORMATION,
        hardwareVersion: version(),
        firmwareVersion: version(),
        utcTime: padded(""),
    }
}

fn version() -> CK_VERSION {
    let number = |text: &str| text.parse().expect("the parts of our version are small numbers");
    CK_VERSION {
        major: number(env!("CARGO_PKG_VERSION_MAJOR")),
        minor: number(env!("CARGO_PKG_VERSION_MINOR")),
    }
}

/// Fills a field with ASCII text and spaces. Longer text is cut off.
fn padded<const N: usize>(text: &str) -> [u8; N] {
    std::array::from_fn(|position| text.as_bytes().get(position).copied().unwrap_or(b' '))
}
