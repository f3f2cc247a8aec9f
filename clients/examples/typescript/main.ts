// Encrypts or decrypts the lines of its input, each of which is a JSON array of rows.
import { createInterface } from "node:readline";
import { decryptPage, encrypt, type Item } from "./envelope.js";

type Row = { key: string; aad?: string; local_aad?: string; plaintext?: string; envelope?: string; error?: string };

function item(row: Row, data: Buffer): Item {
  return { key: row.key, aad: Buffer.from(row.aad ?? ""), localAad: Buffer.from(row.local_aad ?? ""), data };
}

async function encryptRows(rows: Row[]): Promise<Row[]> {
  const encrypted = [];
  for (const { plaintext, ...row } of rows) {
    if (plaintext === undefined) throw new Error("each row must have a plaintext");
    const envelope = await encrypt(item(row, Buffer.from(plaintext)));
    encrypted.push({ ...row, envelope: envelope.toString("base64") });
  }
  return encrypted;
}

async function decryptRows(rows: Row[]): Promise<Row[]> {
  const outcomes = await decryptPage(rows.map((row) => item(row, Buffer.from(row.envelope ?? "", "base64"))));
  return outcomes.map((outcome, index) => {
    const { key, aad, local_aad } = rows[index];
    const result = outcome instanceof Error ? { error: outcome.message } : { plaintext: outcome.toString() };
    return { key, aad, local_aad, ...result };
  });
}

const command = new Map(Object.entries({ encrypt: encryptRows, decrypt: decryptRows })).get(process.argv[2]);
if (!command) throw new Error("the argument must be encrypt or decrypt");
for await (const line of createInterface({ input: process.stdin })) {
  console.log(JSON.stringify(await command(JSON.parse(line))));
}
