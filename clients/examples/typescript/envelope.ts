// Writes and reads envelopes: a 2-byte length, the encrypted data key, a nonce, and the AES-256-GCM body.
import { createCipheriv, createDecipheriv, randomBytes } from "node:crypto";
import { call, client } from "./cluster.js";
import type { components } from "./generated/strongroom.js";

/** A plaintext or an envelope, with the name of its key and the data that it is bound to. */
export type Item = { key: string; aad: Buffer; localAad: Buffer; data: Buffer };
type Parts = { encryptedKey: Buffer; nonce: Buffer; body: Buffer; tag: Buffer };

const LENGTH_BYTES = 2;
const DATA_KEY_BYTES = 32;
const NONCE_BYTES = 12;
const TAG_BYTES = 16;

/** Returns an envelope under a new data key. */
export async function encrypt(plain: Item): Promise<Buffer> {
  const params = { path: { name: plain.key } };
  const body = { bits: 8 * DATA_KEY_BYTES, aad: plain.aad.toString("base64") };
  const dataKey = await call((target) => client.POST("/v1/keys/{name}/data-key", { ...target, params, body }));
  const encryptedKey = Buffer.from(dataKey.ciphertext, "base64");
  const length = Buffer.alloc(LENGTH_BYTES);
  length.writeUInt16BE(encryptedKey.length);
  const nonce = randomBytes(NONCE_BYTES);
  const cipher = createCipheriv("aes-256-gcm", Buffer.from(dataKey.plaintext, "base64"), nonce).setAAD(plain.localAad);
  return Buffer.concat([length, encryptedKey, nonce, cipher.update(plain.data), cipher.final(), cipher.getAuthTag()]);
}

/** Decrypts up to 1,000 envelopes of any keys with one request. Each fails on its own. */
export async function decryptPage(page: Item[]): Promise<(Buffer | Error)[]> {
  const parsed = page.map((sealed) => ({ sealed, parts: split(sealed.data) }));
  const batch = parsed.flatMap(({ sealed, parts }) =>
    parts ? [{ ciphertext: parts.encryptedKey.toString("base64"), aad: sealed.aad.toString("base64") }] : [],
  );
  const { results } = batch.length
    ? await call((target) => client.POST("/v1/decrypt/batch", { ...target, body: { batch } }))
    : { results: [] };
  let next = 0;
  return parsed.map(({ sealed, parts }) =>
    parts ? decryptBody(sealed, parts, results[next++]) : new Error("the envelope is truncated or damaged"),
  );
}

function split(envelope: Buffer): Parts | undefined {
  const length = envelope.length < LENGTH_BYTES ? 0 : envelope.readUInt16BE();
  const nonceAt = LENGTH_BYTES + length;
  const bodyAt = nonceAt + NONCE_BYTES;
  const tagAt = envelope.length - TAG_BYTES;
  if (length === 0 || tagAt < bodyAt) return undefined;
  return {
    encryptedKey: envelope.subarray(LENGTH_BYTES, nonceAt),
    nonce: envelope.subarray(nonceAt, bodyAt),
    body: envelope.subarray(bodyAt, tagAt),
    tag: envelope.subarray(tagAt),
  };
}

function decryptBody(sealed: Item, parts: Parts, dataKey: components["schemas"]["PlaintextResult"]): Buffer | Error {
  if (dataKey.problem) return new Error(`${dataKey.problem.code}: ${dataKey.problem.detail}`);
  // The cluster finds the key by the ciphertext, so it also decrypts another customer's envelope.
  if (dataKey.key !== sealed.key) return new Error("the envelope belongs to another key");
  const key = Buffer.from(dataKey.plaintext ?? "", "base64");
  if (key.length !== DATA_KEY_BYTES) return new Error("the data key must have 256 bits");
  const cipher = createDecipheriv("aes-256-gcm", key, parts.nonce).setAAD(sealed.localAad).setAuthTag(parts.tag);
  try {
    return Buffer.concat([cipher.update(parts.body), cipher.final()]);
  } catch (cause) {
    return new Error("the envelope is damaged, or its local_aad is wrong", { cause });
  }
}
