"""The words that fields of requests and answers have."""

from typing import Literal

Algorithm = Literal[
    "aes-256-gcm",
    "aes-128-gcm",
    "chacha20-poly1305",
    "hmac-sha256",
    "hmac-sha384",
    "hmac-sha512",
    "rsa-2048",
    "rsa-3072",
    "rsa-4096",
    "ecdsa-p256",
    "ecdsa-p384",
    "ecdsa-p521",
    "ecdsa-secp256k1",
    "ed25519",
    "x25519",
    "ml-dsa-44",
    "ml-dsa-65",
    "ml-dsa-87",
    "ml-kem-512",
    "ml-kem-768",
    "ml-kem-1024",
    "aes-192-gcm",
    "aes-256-gcm-siv",
    "aes-256-siv",
    "aes-128-kwp",
    "aes-256-kwp",
    "ecdh-p256",
    "ecdh-p384",
    "ecdh-p521",
    "hmac-sha224",
    "x-wing",
    "aes-128-raw",
    "aes-192-raw",
    "aes-256-raw",
    "opaque",
]
Purpose = Literal[
    "encrypt_decrypt",
    "sign_verify",
    "mac",
    "key_agreement",
    "encapsulate",
    "wrap",
    "derive",
    "sign_and_encrypt",
    "raw",
    "opaque",
    "public_only",
    "certificate_authority",
]
KeyState = Literal[
    "pending_import",
    "pre_active",
    "enabled",
    "suspended",
    "disabled",
    "deactivated",
    "compromised",
    "destruction_scheduled",
    "destroyed",
]
Export = Literal["none", "sealed", "plaintext"]
Origin = Literal["generated", "external", "linked"]
KeyDerivation = Literal["none", "context", "convergent"]
KeyOrder = Literal["name", "created", "last_used", "next_rotation"]
Scheme = Literal[
    "rsa-pss-sha256",
    "rsa-pss-sha384",
    "rsa-pss-sha512",
    "rsa-pkcs1-sha256",
    "rsa-pkcs1-sha384",
    "rsa-pkcs1-sha512",
    "ecdsa-sha256",
    "ecdsa-sha384",
    "ecdsa-sha512",
    "ed25519",
    "ed25519ph",
    "ml-dsa",
    "rsa-oaep-sha256",
    "rsa-oaep-sha1",
    "rsa-oaep-sha384",
    "rsa-oaep-sha512",
    "aes-kwp",
    "rsa-aes-kwp",
    "rsa-aes-kwp-sha1",
    "hpke-x25519",
]
Encoding = Literal["der", "raw", "jws"]
HashAlgorithm = Literal["sha-256", "sha-384", "sha-512", "sha3-256", "sha3-384", "sha3-512"]
KeyFormat = Literal["raw", "pkcs8"]
Protection = Literal["software", "hsm"]
TokenRole = Literal["officer", "user", "auditor", "operator", "admin"]
TokenKind = Literal["token", "session"]
AuthMethod = Literal["token", "certificate", "jwt", "machine"]
LoginMethod = Literal["jwt", "kubernetes", "machine", "certificate", "token", "link"]
Role = Literal["leader", "caretaker", "follower", "learner"]
Phase = Literal["uninitialised", "joining", "awaiting_approval", "recovering", "serving", "draining"]
HsmKind = Literal["embedded", "pkcs11"]
HsmState = Literal["healthy", "unhealthy"]
KekState = Literal["distributing", "active", "draining", "retired", "abandoned"]
StorageState = Literal["ok", "low", "full"]
RecoveryPath = Literal["created", "whole", "from_snapshot", "from_log", "from_peer"]
SuccessionCause = Literal["restored", "recovered"]
FormatWaitReason = Literal["no_answer", "reads_older"]
