// Calls the cluster, with login renewal and failover.
import { setTimeout as sleep } from "node:timers/promises";
import createClient from "openapi-fetch";
import type { components, paths } from "./generated/strongroom.js";

type Result<T> = { data?: T; error?: components["schemas"]["Problem"]; response?: Response; cause?: unknown };
type Target = { baseUrl: string; headers: Record<string, string> };

const addresses = (process.env.STRONGROOM_ADDR ?? "").split(",");
export const client = createClient<paths>({
  fetch: (request) => fetch(request, { signal: AbortSignal.timeout(5000) }),
});
let node = 0;
let session = { token: "", renewAt: 0 };

/** Sends the request to one node. Logs in first, unless the session has more than half of its lifetime left. */
async function attempt<T>(address: string, request: (target: Target) => Promise<Result<T>>): Promise<Result<T>> {
  const baseUrl = `https://${address.replace("https://", "")}`;
  if (Date.now() >= session.renewAt) {
    const secret = process.env.MACHINE_SECRET;
    const { data, ...failure } = await client.POST("/v1/auth/login", { baseUrl, body: { method: "machine", secret } });
    if (!data) return failure;
    session = { token: data.token, renewAt: (Date.now() + Date.parse(data.expires_at)) / 2 };
  }
  return request({ baseUrl, headers: { Authorization: `Bearer ${session.token}` } });
}

/** Tries one node after another for 30 seconds. The request must be safe to repeat. */
export async function call<T>(request: (target: Target) => Promise<Result<T>>): Promise<T> {
  const deadline = Date.now() + 30_000;
  for (let delayMs = 50; ; delayMs = Math.min(2 * delayMs, 1000)) {
    const tried = node;
    const { data, error, response, cause } = await attempt(addresses[tried], request).catch(
      (cause: unknown): Result<T> => ({ cause }),
    );
    if (data) return data;
    const failure = new Error(response ? `${response.status} ${JSON.stringify(error)}` : "no response", { cause });
    if (Date.now() > deadline) {
      throw failure;
    } else if (!response || [502, 503, 504].includes(response.status)) {
      node = (tried + 1) % addresses.length;
    } else if (response.headers.has("WWW-Authenticate") && !response.url.endsWith("/auth/login")) {
      session.renewAt = 0;
    } else if (response.status === 429) {
      await sleep(Math.min(1000 * Number(response.headers.get("Retry-After")), deadline - Date.now()));
    } else {
      throw failure;
    }
    await sleep(delayMs);
  }
}
