// A real OpenID Connect issuer on loopback: npm's oidc-provider, with its own pages for the login.
// Prints its URL. Each line of the input is JSON that changes `options`, and is answered with the
// events since the last answer. The client `dashboard` must be registered first (RFC 7591).
// Any password is right. The name ann has the role ops.
import { generateKeyPairSync } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import process from "node:process";
import { createInterface } from "node:readline";
import Provider from "oidc-provider";

console.info = console.warn = () => {}; // the provider's advice for production

const RESOURCE = "https://streams.example";
const options = { seconds: 3600, refreshes: false };
/** @type {string[]} */
const events = [];

/** @param {string} name */
function claimsOf(name) {
  return { email: `${name}@corp.example`, realm_access: { roles: name === "ann" ? ["ops"] : [] } };
}

/** @param {string} url */
function makeProvider(url) {
  const key = generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey;
  const provider = new Provider(url, {
    jwks: { keys: [key.export({ format: "jwk" })] },
    cookies: { keys: ["only for tests"] },
    claims: { openid: ["sub"], email: ["email"], profile: ["realm_access"] },
    findAccount: (_, sub) => ({ accountId: sub, claims: () => ({ sub, ...claimsOf(sub) }) }),
    extraTokenClaims: (_, token) => claimsOf("accountId" in token ? token.accountId : ""),
    conformIdTokenClaims: false,
    issueRefreshToken: () => options.refreshes,
    ttl: { AccessToken: () => options.seconds },
    features: {
      revocation: { enabled: true },
      resourceIndicators: {
        getResourceServerInfo: (_, resource) => ({
          scope: "",
          audience: resource === RESOURCE ? "streams" : "other",
          accessTokenFormat: "jwt",
        }),
      },
      registration: { enabled: true, idFactory: () => "dashboard" },
    },
  });
  provider.on("grant.success", (context) => events.push(String(context.oidc.params?.grant_type)));
  provider.on("grant.revoked", () => events.push("revoked"));
  return provider;
}

const server = createServer().listen(0, "127.0.0.1");
await once(server, "listening");
const { port } = /** @type {import("node:net").AddressInfo} */ (server.address());
const url = `http://127.0.0.1:${port}`;
server.on("request", makeProvider(url).callback());
console.log(url);
for await (const line of createInterface({ input: process.stdin })) {
  Object.assign(options, JSON.parse(line));
  console.log(JSON.stringify(events.splice(0)));
}
process.exit();
