//! The enumeration values that the server reads or writes, from KMIP 2.1, section 11. The values of
//! Result Reason are in the server's `failure` module.

macro_rules! enumerations {
    ($($module:ident { $($name:ident = $value:literal),+ })+) => {
        $(pub mod $module {
            $(pub const $name: u32 = $value;)+
        })+
    };
}

#[rustfmt::skip]
enumerations! {
    operation { CREATE = 0x01, CREATE_KEY_PAIR = 0x02, REGISTER = 0x03, REKEY = 0x04,
        DERIVE_KEY = 0x05, LOCATE = 0x08, CHECK = 0x09, GET = 0x0A, GET_ATTRIBUTES = 0x0B,
        GET_ATTRIBUTE_LIST = 0x0C, ADD_ATTRIBUTE = 0x0D, MODIFY_ATTRIBUTE = 0x0E,
        DELETE_ATTRIBUTE = 0x0F, ACTIVATE = 0x12, REVOKE = 0x13, DESTROY = 0x14, QUERY = 0x18,
        REKEY_KEY_PAIR = 0x1D, DISCOVER_VERSIONS = 0x1E, ENCRYPT = 0x1F, DECRYPT = 0x20,
        SIGN = 0x21, SIGNATURE_VERIFY = 0x22, MAC = 0x23, MAC_VERIFY = 0x24, RNG_RETRIEVE = 0x25,
        HASH = 0x27, SET_ATTRIBUTE = 0x31 }
    result_status { SUCCESS = 0x00, FAILED = 0x01 }
    batch_error { CONTINUE = 0x01, STOP = 0x02, UNDO = 0x03 }
    object_type { CERTIFICATE = 0x01, SYMMETRIC_KEY = 0x02, PUBLIC_KEY = 0x03, PRIVATE_KEY = 0x04,
        SECRET_DATA = 0x07, OPAQUE_OBJECT = 0x08 }
    state { PRE_ACTIVE = 0x01, ACTIVE = 0x02, DEACTIVATED = 0x03, COMPROMISED = 0x04,
        DESTROYED = 0x05, DESTROYED_COMPROMISED = 0x06 }
    algorithm { AES = 0x03, RSA = 0x04, ECDSA = 0x06, HMAC_SHA224 = 0x08, HMAC_SHA256 = 0x09,
        HMAC_SHA384 = 0x0A, HMAC_SHA512 = 0x0B, ECDH = 0x0E, EC = 0x1A, CHACHA20_POLY1305 = 0x1E,
        ED25519 = 0x37 }
    curve { P256 = 0x07, P384 = 0x0A, P521 = 0x0D, SECP256K1 = 0x19 }
    key_format { RAW = 0x01, OPAQUE = 0x02, PKCS1 = 0x03, PKCS8 = 0x04, X509 = 0x05,
        EC_PRIVATE_KEY = 0x06, TRANSPARENT_SYMMETRIC_KEY = 0x07,
        TRANSPARENT_EC_PUBLIC_KEY = 0x15 }
    mode { CBC = 0x01, ECB = 0x02, CTR = 0x06, GCM = 0x09, KEY_WRAP_PADDING = 0x0C, KEY_WRAP = 0x0D
        }
    padding { NONE = 0x01, OAEP = 0x02, PKCS5 = 0x03, PKCS1_V15 = 0x08, PSS = 0x0A }
    hash { SHA1 = 0x04, SHA224 = 0x05, SHA256 = 0x06, SHA384 = 0x07, SHA512 = 0x08 }
    signature { SHA256_RSA = 0x05, SHA384_RSA = 0x06, SHA512_RSA = 0x07, RSA_PSS = 0x08,
        ECDSA_SHA256 = 0x0E, ECDSA_SHA384 = 0x0F, ECDSA_SHA512 = 0x10 }
    derivation { PBKDF2 = 0x01, HASH = 0x02, HMAC = 0x03, NIST_800_108_COUNTER = 0x05, HKDF = 0x0A }
    revocation { UNSPECIFIED = 0x01, KEY_COMPROMISE = 0x02, CA_COMPROMISE = 0x03 }
    query { OPERATIONS = 0x01, OBJECTS = 0x02, SERVER_INFORMATION = 0x03, CAPABILITIES = 0x0B }
    validity { VALID = 0x01, INVALID = 0x02 }
    name_type { TEXT = 0x01 }
    secret_type { PASSWORD = 0x01, SEED = 0x02 }
    wrapping { ENCRYPT = 0x01 }
    encoding { NONE = 0x01, TTLV = 0x02 }
    usage_unit { BYTE = 0x01, OBJECT = 0x02 }
    group_member { FRESH = 0x01 }
    storage { ONLINE = 0x01, DESTROYED = 0x04 }
    identifier { PLACEHOLDER = 0x01 }
    rng_algorithm { UNSPECIFIED = 0x01 }
}
