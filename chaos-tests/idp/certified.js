// oidc-provider on a free port, with one public client and its own pages for login and consent.
// Prints its URL, and serves until its input is closed.
import { generateKeyPairSync } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import Provider from "oidc-provider";

const server = createServer().listen(0, "127.0.0.1");
await once(server, "listening");
const url = `http://127.0.0.1:${server.address().port}`;
const { privateKey } = generateKeyPairSync("rsa", { modulusLength: 2048 });

const provider = new Provider(url, {
  clients: [
    {
      client_id: "strongroom-cli",
      // A native client may be redirected to any port of loopback (RFC 8252).
      application_type: "native",
      redirect_uris: ["http://127.0.0.1/callback", "http://127.0.0.1/v1/auth/oidc/certified/callback"],
      token_endpoint_auth_method: "none",
      grant_types: ["authorization_code", "urn:ietf:params:oauth:grant-type:device_code"],
    },
  ],
  jwks: { keys: [privateKey.export({ format: "jwk" })] },
  pkce: { required: () => true },
  features: { deviceFlow: { enabled: true } },
  claims: { openid: ["sub"], groups: ["groups"] },
  // Else the claims of a scope are at the userinfo endpoint only, and not in the ID token.
  conformIdTokenClaims: false,
  findAccount: (_, sub) => ({ accountId: sub, claims: () => ({ sub, groups: ["ops"] }) }),
});
server.on("request", provider.callback());
console.log(`issuer ${url}`);
process.stdin.on("end", () => process.exit()).resume();
