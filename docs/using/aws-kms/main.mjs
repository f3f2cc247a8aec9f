// Encrypts a field and signs a JWT with the AWS SDK for JavaScript.
import { createPublicKey, verify } from "node:crypto";
import { KMS } from "@aws-sdk/client-kms";

const kms = new KMS();

// Other languages open this value with the native `aad` {"row":"17","table":"invoices"}.
const EncryptionContext = { table: "invoices", row: "17" };
const dataKey = (await kms.createKey({})).KeyMetadata.KeyId;
const { CiphertextBlob } = await kms.encrypt({ KeyId: dataKey, Plaintext: Buffer.from("invoice 17"), EncryptionContext });
const { Plaintext } = await kms.decrypt({ CiphertextBlob, EncryptionContext });
console.log(Buffer.from(Plaintext).toString());

const KeyId = (await kms.createKey({ KeySpec: "ECC_NIST_EDWARDS25519", KeyUsage: "SIGN_VERIFY" })).KeyMetadata.KeyId;
const encode = (value) => Buffer.from(JSON.stringify(value)).toString("base64url");
const claims = { sub: "shop", exp: Math.floor(Date.now() / 1000) + 300 };
const Message = Buffer.from(`${encode({ alg: "EdDSA", kid: KeyId })}.${encode(claims)}`);
const { Signature } = await kms.sign({ KeyId, Message, SigningAlgorithm: "ED25519_SHA_512" });
console.log(`${Message}.${Buffer.from(Signature).toString("base64url")}`);

const { PublicKey } = await kms.getPublicKey({ KeyId });
const publicKey = createPublicKey({ key: Buffer.from(PublicKey), format: "der", type: "spki" });
console.log("signature is valid:", verify(null, Message, publicKey, Signature));
