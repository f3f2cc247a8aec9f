// Fills a new development cluster with made-up keys and traffic, and saves a picture of every page.
// docs/internals/testing.md has the command.
const { setTimeout: sleep } = require("node:timers/promises");
const { api, consoleUrl, launch, send, signIn } = require("./harness");

const [folder, minutes] = [process.argv[2], Number(process.argv[3] ?? 60)];
const KEYS = {
  payments: [["card-numbers", "aes-256-gcm", "Card numbers in the orders database"], ["bank-details", "aes-256-gcm", "Payout accounts"],
    ["webhook-signing", "hmac-sha256", "Signs webhooks to merchants"], ["card-lookup", "aes-256-siv", "Deterministic, for search"]],
  platform: [["backups", "aes-256-gcm", "Nightly database dumps"], ["release-signing", "ed25519", "Signs release archives"],
    ["id-tokens", "ecdsa-p256", "Signs ID tokens"], ["old-deploy-key", "ed25519", "Replaced by release-signing"]],
  records: [["documents", "aes-256-gcm", "Uploaded documents"], ["archive", "aes-256-gcm", "Closed accounts"]],
};

async function createData() {
  const tokens = {};
  for (const [namespace, keys] of Object.entries(KEYS)) {
    const scope = `/v1/namespaces/${namespace}`;
    await api("POST /v1/namespaces", { name: namespace });
    tokens[namespace] = await api(`POST ${scope}/tokens`, { name: `${namespace}-api`, roles: ["user"], ttl: "90d" });
    for (const [name, algorithm, description] of keys) {
      const rotation = algorithm === "aes-256-gcm" ? { period: "90d" } : undefined;
      await api(`POST ${scope}/keys`, { name, algorithm, description, rotation, labels: { team: namespace } });
    }
  }
  await api("POST /v1/namespaces/platform/keys/old-deploy-key/compromise", { reason: "found in a build log" });
  await api("POST /v1/namespaces/records/keys/archive/disable");
  await api("POST /v1/namespaces/records/client-certificates", { name: "storage-array", roles: ["user"], ttl: "12d" });
  return tokens;
}

async function sendTraffic({ payments, platform }) {
  const start = Date.now();
  let rotations = 0;
  for (let part = 0; part < 1; part = (Date.now() - start) / (minutes * 60000)) {
    const key = "/v1/namespaces/payments/keys/card-numbers";
    const { ciphertext } = await api(`POST ${key}/encrypt`, { plaintext: "aGk=" }, payments.token);
    await api(`POST ${key}/decrypt`, { ciphertext }, payments.token);
    if (Math.random() < 0.2) await api("POST /v1/namespaces/platform/keys/id-tokens/sign", { message: "aGk=" }, platform.token);
    if (Math.random() < (part > 0.7 && part < 0.8 ? 0.3 : 0.01)) await send(`POST ${key}/decrypt`, { ciphertext }, platform.token);
    if (part * 3 > rotations + 1) rotations = (await api(`POST ${key}/rotate`)).primary_version - 1;
    await sleep(700 + 400 * Math.cos(part * 8) * Math.random());
  }
}

async function main() {
  const tokens = await createData();
  await sendTraffic(tokens);
  const [{ leaf }] = (await api("GET /v1/audit/entries?action=decrypt")).entries;
  const pages = {
    overview: "", keys: "keys", create: "keys/new", key: "keys/payments/card-numbers", try: "keys/payments/card-numbers/try",
    audit: "audit", record: `audit/${leaf}`, access: "access?namespace=payments", principal: `access/principal?id=token:${tokens.platform.id}`,
    explain: "access/explain?namespace=payments&action=decrypt&key=card-numbers", cluster: "cluster", "sign-in": "sign-in",
  };
  const browser = await launch();
  for (const [colorScheme, width] of [["light", 1280], ["dark", 390]]) {
    const page = await signIn(await browser.newPage({ colorScheme, viewport: { width, height: 780 } }));
    for (const [name, path] of Object.entries(pages)) {
      await page.goto(consoleUrl + path);
      await page.screenshot({ path: `${folder}/${name}-${colorScheme}.png`, fullPage: name !== "audit" });
    }
  }
  await browser.close();
}

main();
