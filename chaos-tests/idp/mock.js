// oauth2-mock-server on a free port, with a key for each algorithm among the arguments.
// Prints its URL, and serves until its input is closed.
import { OAuth2Server } from "oauth2-mock-server";

const server = new OAuth2Server();
await Promise.all(process.argv.slice(2).map((algorithm) => server.issuer.keys.generate(algorithm)));
// Real providers name a subject in the tokens of a client too, and this one does not.
server.service.on("beforeTokenSigning", ({ payload }) => (payload.sub ??= "service"));
await server.start(0, "127.0.0.1");
server.issuer.url = `http://127.0.0.1:${server.address().port}`;
console.log(`issuer ${server.issuer.url}`);
process.stdin.on("end", () => process.exit()).resume();
