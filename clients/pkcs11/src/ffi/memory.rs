//! Reads and writes the application's memory.
//!
//! These functions reject null pointers and absurd lengths. For all else they are unsafe: the caller
//! must pass what the PKCS#11 specification requires of the application, which is a pointer that is
//! valid for its length until the call returns.

use std::ffi::c_void;

use cryptoki_sys::*;

use crate::error::{Result, ensure, error};
use crate::mechanism::{Kind, Mechanism, Parameters};
use crate::object::{Attributes, Object};

const TEMPLATE_ATTRIBUTES_MAX: CK_ULONG = 1024;
/// The maximum size of an attribute or of a mechanism's parameter.
const VALUE_BYTES_MAX: CK_ULONG = 1 << 20;
/// No machine has this much memory, so a longer input is a negative number or a mistake.
const INPUT_BYTES_MAX: u64 = 1 << 40;

/// The original headers of version 2.40 lacked `ulIvBits`, and some applications still use them.
#[derive(Clone, Copy)]
#[repr(C)]
struct GcmParametersWithoutIvBits {
    iv: *mut CK_BYTE,
    iv_bytes: CK_ULONG,
    aad: *mut CK_BYTE,
    aad_bytes: CK_ULONG,
    tag_bits: CK_ULONG,
}

pub(super) fn to_usize(number: CK_ULONG) -> usize {
    usize::try_from(number).expect("a C long has the size of a pointer on Linux")
}

fn check_buffer<T>(start: *const T, length: CK_ULONG) -> Result<usize> {
    let length = to_usize(length);
    ensure!(length == 0 || !start.is_null(), CKR_ARGUMENTS_BAD, "a pointer is null");
    ensure!((length as u64) < INPUT_BYTES_MAX, CKR_ARGUMENTS_BAD, "a length is out of range");
    ensure!(start.is_aligned(), CKR_ARGUMENTS_BAD, "a pointer is not aligned");
    Ok(length)
}

pub(super) unsafe fn slice<'a, T>(start: *const T, length: CK_ULONG) -> Result<&'a [T]> {
    Ok(match check_buffer(start, length)? {
        0 => &[],
        // SAFETY: see the module's documentation, as for every block in this file.
        length => unsafe { std::slice::from_raw_parts(start, length) },
    })
}

pub(super) unsafe fn slice_mut<'a, T>(start: *mut T, length: CK_ULONG) -> Result<&'a mut [T]> {
    Ok(match check_buffer(start, length)? {
        0 => &mut [],
        length => unsafe { std::slice::from_raw_parts_mut(start, length) },
    })
}

/// A place for one result. It is checked before the work is done, and written afterwards.
pub(super) struct Out<T>(*mut T);

impl<T: Copy> Out<T> {
    pub(super) unsafe fn new(place: *mut T) -> Result<Self> {
        ensure!(!place.is_null(), CKR_ARGUMENTS_BAD, "a pointer is null");
        Ok(Self(place))
    }

    pub(super) fn set(&self, value: T) {
        unsafe { self.0.write_unaligned(value) }
    }
}

/// A buffer for a result of variable length. Without a buffer, the application asks for the length.
pub(super) struct OutBuffer<T> {
    start: *mut T,
    length: Out<CK_ULONG>,
    pub(super) capacity: Option<usize>,
}

impl<T: Copy> OutBuffer<T> {
    pub(super) unsafe fn new(start: *mut T, length: *mut CK_ULONG) -> Result<Self> {
        let place = unsafe { Out::new(length)? };
        let capacity = (!start.is_null()).then(|| to_usize(unsafe { length.read_unaligned() }));
        Ok(Self { start, length: place, capacity })
    }

    pub(super) fn set_length(&self, length: usize) {
        self.length.set(length as CK_ULONG);
    }

    pub(super) fn set(&self, items: &[T]) -> Result<()> {
        self.set_length(items.len());
        if let Some(capacity) = self.capacity {
            ensure!(items.len() <= capacity, CKR_BUFFER_TOO_SMALL);
            let bytes = size_of_val(items);
            unsafe { self.start.cast::<u8>().copy_from(items.as_ptr().cast(), bytes) }
        }
        Ok(())
    }
}

unsafe fn value(start: *const c_void, length: CK_ULONG) -> Option<Vec<u8>> {
    let bytes = (length <= VALUE_BYTES_MAX).then(|| unsafe { slice(start.cast::<u8>(), length) });
    Some(bytes?.ok()?.to_vec())
}

pub(super) fn check_template_size(count: CK_ULONG) -> Result<()> {
    ensure!(
        count <= TEMPLATE_ATTRIBUTES_MAX,
        CKR_ARGUMENTS_BAD,
        "a template must have at most {TEMPLATE_ATTRIBUTES_MAX} attributes"
    );
    Ok(())
}

pub(super) unsafe fn template(start: *const CK_ATTRIBUTE, count: CK_ULONG) -> Result<Attributes> {
    check_template_size(count)?;
    let mut template = Attributes::default();
    for &CK_ATTRIBUTE { type_: kind, pValue, ulValueLen } in unsafe { slice(start, count)? } {
        let value = unsafe { value(pValue, ulValueLen) }.ok_or_else(|| {
            error!(CKR_ATTRIBUTE_VALUE_INVALID, "attribute {kind:#x} is null or longer than 1 MiB")
        })?;
        ensure!(
            template.get(kind).is_none_or(|earlier| earlier == value),
            CKR_TEMPLATE_INCONSISTENT,
            "attribute {kind:#x} has two different values"
        );
        template.set(kind, &value);
    }
    Ok(template)
}

/// Fills in every attribute that it can, and returns the first error.
pub(super) unsafe fn fill_template(template: &mut [CK_ATTRIBUTE], object: &Object) -> Result<()> {
    let mut outcome = Ok(());
    for attribute in template {
        let buffer =
            unsafe { OutBuffer::new(attribute.pValue.cast(), &raw mut attribute.ulValueLen)? };
        let filled = object.attribute(attribute.type_).and_then(|value| buffer.set(value));
        if filled.is_err() {
            attribute.ulValueLen = CK_UNAVAILABLE_INFORMATION;
        }
        outcome = outcome.and(filled);
    }
    outcome
}

pub(super) unsafe fn mechanism(mechanism: *const CK_MECHANISM) -> Result<Mechanism> {
    ensure!(!mechanism.is_null(), CKR_ARGUMENTS_BAD, "the mechanism is null");
    let given = unsafe { mechanism.read_unaligned() };
    let id = given.mechanism;
    let kind = Kind::of(id)?;
    let parameters = unsafe { parameters(kind, &given) }.ok_or_else(|| {
        error!(CKR_MECHANISM_PARAM_INVALID, "the parameter of mechanism {id:#x} is malformed")
    })?;
    Ok(Mechanism { id, kind, parameters })
}

#[expect(clippy::wildcard_enum_match_arm, reason = "most mechanisms have no parameter")]
unsafe fn parameters(kind: Kind, given: &CK_MECHANISM) -> Option<Parameters> {
    unsafe fn read<T: Copy>(given: &CK_MECHANISM) -> Option<T> {
        (!given.pParameter.is_null() && to_usize(given.ulParameterLen) == size_of::<T>())
            .then(|| unsafe { given.pParameter.cast::<T>().read_unaligned() })
    }
    unsafe {
        Some(match kind {
            Kind::RsaPss(_) => {
                let CK_RSA_PKCS_PSS_PARAMS { hashAlg, mgf, sLen } = read(given)?;
                Parameters::Pss { hash: hashAlg, mask: mgf, salt_bytes: to_usize(sLen) }
            }
            Kind::RsaOaep => {
                let oaep: CK_RSA_PKCS_OAEP_PARAMS = read(given)?;
                let has_label = oaep.ulSourceDataLen > 0;
                Parameters::Oaep { hash: oaep.hashAlg, mask: oaep.mgf, has_label }
            }
            Kind::EdDsa if given.ulParameterLen > 0 => {
                let CK_EDDSA_PARAMS { phFlag, ulContextDataLen, pContextData } = read(given)?;
                let context = value(pContextData.cast(), ulContextDataLen)?;
                Parameters::EdDsa { is_prehashed: phFlag != CK_FALSE, context }
            }
            Kind::AesGcm => {
                let gcm = read(given).or_else(|| {
                    read(given).map(|gcm: CK_GCM_PARAMS| GcmParametersWithoutIvBits {
                        iv: gcm.pIv,
                        iv_bytes: gcm.ulIvLen,
                        aad: gcm.pAAD,
                        aad_bytes: gcm.ulAADLen,
                        tag_bits: gcm.ulTagBits,
                    })
                })?;
                Parameters::Gcm {
                    iv: value(gcm.iv.cast(), gcm.iv_bytes)?,
                    aad: value(gcm.aad.cast(), gcm.aad_bytes)?,
                    tag_bits: gcm.tag_bits,
                }
            }
            Kind::AesCbc | Kind::AesCbcPad => {
                Parameters::Iv(value(given.pParameter, given.ulParameterLen)?)
            }
            _ => (given.ulParameterLen == 0).then_some(Parameters::None)?,
        })
    }
}
