// Logs in with the company's OpenID Connect issuer, by the authorization code flow with PKCE
// (RFC 7636 and 9700). The page is a public client. Tokens stay in this tab, and enter no URL.

/**
 * The node's settings oidc.*.
 * @typedef {{issuer: string, client_id: string, audience: string, scope: string,
 *   parameters: string}} Issuer
 */
/**
 * What the issuer's discovery document says.
 * @typedef {{issuer: string, authorization_endpoint: string, token_endpoint: string,
 *   revocation_endpoint?: string, end_session_endpoint?: string,
 *   response_modes_supported?: string[], code_challenge_methods_supported?: string[],
 *   authorization_response_iss_parameter_supported?: boolean}} Metadata
 */
/**
 * A login for which the browser has gone to the issuer. `view` is shown afterwards.
 * @typedef {{settings: Issuer, metadata: Metadata, state: string, nonce: string, verifier: string,
 *   view: string}} Attempt
 */
/**
 * A finished login. Its times are by this browser's clock, which may differ from the issuer's.
 * @typedef {{settings: Issuer, metadata: Metadata, subject: string, token: string,
 *   refreshToken?: string, renewAt: number, endsAt: number}} Grant
 */
/** @typedef {{access_token: string, id_token?: string, refresh_token?: string}} Tokens */

const HOME = new URL("..", import.meta.url); // the redirect URI, with the prefix of a proxy
const ATTEMPT = `attempt ${HOME.pathname}`; // other prefixes may lead to other clusters
const GRANT = `grant ${HOME.pathname}`;
const ANSWER_MS = 10000;
const RENEW_AFTER = 0.75; // of a token's lifetime
const RENEW_AGAIN_MS = 5000;
const TOKEN_AGE_MS = 5000; // a token may be so old when it arrives

/** The issuer has answered with an error of OAuth. */
class IssuerRefusal extends Error {}

/** @param {string} key @returns {any} */
const stored = (key) => JSON.parse(sessionStorage.getItem(key) ?? "null");

/** @returns {Grant | null} */
export const grant = () => stored(GRANT);

/** @param {Uint8Array} bytes */
function base64url(bytes) {
  return btoa(String.fromCharCode(...bytes)).replaceAll("+", "-").replaceAll("/", "_")
    .replaceAll("=", "");
}

const random = () => base64url(crypto.getRandomValues(new Uint8Array(32)));

/**
 * Return the claims of a JWT, without a check of its signature, or undefined for any other text.
 * @param {string | undefined} token @returns {Record<string, any> | undefined}
 */
function claimsOf(token) {
  try {
    const bytes = atob(String(token).split(".")[1].replaceAll("-", "+").replaceAll("_", "/"));
    return JSON.parse(new TextDecoder().decode(Uint8Array.from(bytes, (one) => one.charCodeAt(0))));
  } catch {
    return undefined;
  }
}

/** @returns {Promise<Issuer | undefined>} undefined if the node offers no such login */
export async function findIssuer() {
  const response = await fetch(new URL("issuer.json", import.meta.url));
  /** @type {Issuer} */
  const settings = await response.json();
  return settings.client_id ? settings : undefined;
}

// --- requests to the issuer ---

/**
 * GET the URL, or POST the form to it.
 * @param {string} url @param {Record<string, string>} [form] @returns {Promise<any>}
 */
async function ask(url, form) {
  const late = new AbortController();
  setTimeout(() => late.abort(), ANSWER_MS);
  const response = await fetch(url, {
    ...form && { method: "POST", body: new URLSearchParams(form) },
    credentials: "omit", redirect: "error", signal: late.signal,
  }).catch(() => {
    throw new Error(`The issuer does not answer at ${url}, or does not allow requests from ${
      location.origin} (CORS)`);
  });
  const answer = await response.json().catch(() => ({}));
  if (response.ok) return answer;
  if (answer.error && response.status < 500) throw refusal(answer.error, answer.error_description);
  throw new Error(`The issuer answers with status ${response.status} at ${url}`);
}

/** @param {string} error @param {string | null} [description] */
function refusal(error, description) {
  const text = description ? `${description} (${error})` : error;
  return new IssuerRefusal(`The issuer has refused the login: ${text.slice(0, 300)}`);
}

/**
 * Is the URL as safe as the issuer's own? The node admits http:// only for an issuer on loopback.
 * @param {string | undefined} url @param {string} issuer
 */
function isSafe(url, issuer) {
  return String(url).startsWith("https://") || isAtIssuer(url, issuer);
}

/**
 * Has the URL the issuer's origin? The content security policy lets the page call no other.
 * @param {string | undefined} url @param {string} issuer
 */
function isAtIssuer(url, issuer) {
  return String(url).startsWith(`${new URL(issuer).origin}/`);
}

/** @param {Issuer} settings @returns {Promise<Metadata>} */
async function discover({ issuer }) {
  /** @type {Metadata} */
  const metadata = await ask(`${issuer.replace(/\/$/, "")}/.well-known/openid-configuration`);
  if (metadata.issuer !== issuer) {
    throw new Error(`The issuer calls itself ${metadata.issuer}: oidc.issuer must be the same`);
  }
  if (!isSafe(metadata.authorization_endpoint, issuer) ||
      !isAtIssuer(metadata.token_endpoint, issuer)) {
    throw new Error("The issuer's authorization endpoint must use HTTPS, and its token endpoint " +
      "must have the origin of oidc.issuer");
  }
  if (metadata.code_challenge_methods_supported?.includes("S256") === false) {
    throw new Error("The issuer does not support PKCE with S256");
  }
  return metadata;
}

/**
 * @param {{settings: Issuer, metadata: Metadata}} login @param {Record<string, string>} form
 * @returns {Promise<Tokens>}
 */
function askForTokens({ settings, metadata }, form) {
  const resource = new URLSearchParams(settings.parameters).get("resource"); // RFC 8707
  return ask(metadata.token_endpoint,
    { ...form, client_id: settings.client_id, ...resource && { resource } });
}

// --- tokens ---

/**
 * Return the claims of an ID token, if it is valid (OpenID Connect Core, 3.1.3.7). It has come
 * straight from the token endpoint, so TLS stands for its signature. It gives no rights here: the
 * node checks the signature and the time of the token that it gets.
 * @param {Issuer} settings @param {string | undefined} token
 */
function checkIdToken({ issuer, client_id }, token) {
  const claims = claimsOf(token);
  const audiences = [claims?.aud].flat();
  const party = claims?.azp ?? (audiences.length === 1 ? client_id : undefined);
  if (claims?.iss !== issuer || !audiences.includes(client_id) || party !== client_id) {
    throw new Error("The issuer has sent no ID token for this dashboard");
  }
  if (!(claims.exp * 1000 > Date.now())) {
    throw new Error("The ID token has expired: check the clock of this computer");
  }
  return claims;
}

/**
 * Return the access token for the node, or the ID token if oidc.audience admits only that.
 * @param {Issuer} settings @param {Tokens} tokens
 */
function chooseToken({ audience }, { access_token, id_token }) {
  const wanted = audience.split(",").map((name) => name.trim());
  const token = [access_token, id_token].find((one) =>
    [claimsOf(one)?.aud].flat().some((name) => wanted.includes(name)));
  if (token !== undefined) return token;
  throw new Error(`${claimsOf(access_token) ? "The issuer's access token is for another audience"
    : "The issuer's access token is opaque"}. The node needs a JWT for the audience ${audience}`);
}

/** @param {Omit<Grant, "token" | "renewAt" | "endsAt">} login @param {Tokens} tokens */
function keep({ settings, metadata, subject, refreshToken }, tokens) {
  const token = chooseToken(settings, tokens);
  const { exp, iat = Date.now() / 1000 } = claimsOf(token) ?? {};
  const lifetime = (exp - iat) * 1000;
  /** @type {Grant} */
  const next = { settings, metadata, subject, token,
    refreshToken: tokens.refresh_token ?? refreshToken,
    renewAt: Date.now() + RENEW_AFTER * lifetime, endsAt: Date.now() + lifetime - TOKEN_AGE_MS };
  sessionStorage.setItem(GRANT, JSON.stringify(next));
}

// --- logging in ---

/**
 * Send the browser to the issuer. It comes back to the present view.
 * @param {Issuer} settings
 */
export async function goToIssuer(settings) {
  const metadata = await discover(settings);
  /** @type {Attempt} */
  const attempt = { settings, metadata, state: random(), nonce: random(), verifier: random(),
    view: location.hash };
  const hash = await crypto.subtle.digest("SHA-256", new TextEncoder().encode(attempt.verifier));
  const hasFragment = metadata.response_modes_supported?.includes("fragment") ?? true;
  const url = new URL(metadata.authorization_endpoint);
  for (const [name, value] of [...new URLSearchParams(settings.parameters), ...Object.entries({
    response_type: "code",
    response_mode: hasFragment ? "fragment" : "query", // a fragment reaches no proxy's log
    client_id: settings.client_id,
    redirect_uri: HOME.href,
    scope: [...new Set(["openid", ...settings.scope.split(" ").filter(Boolean)])].join(" "),
    state: attempt.state,
    nonce: attempt.nonce,
    code_challenge: base64url(new Uint8Array(hash)),
    code_challenge_method: "S256",
  })]) url.searchParams.set(name, value);
  sessionStorage.setItem(ATTEMPT, JSON.stringify(attempt));
  location.assign(url);
}

/**
 * If the address has the issuer's response, remove it from the address, and finish the login.
 * Throws if that login fails.
 * @param {boolean} isLoggedIn
 */
export async function finishLogin(isLoggedIn) {
  const response = [location.hash, location.search].filter((part) => !part.startsWith("#/"))
    .map((part) => new URLSearchParams(part.slice(1)))
    .find((part) => part.has("code") || part.has("error"));
  if (response === undefined) return;
  /** @type {Attempt | null} */
  const attempt = stored(ATTEMPT);
  sessionStorage.removeItem(ATTEMPT); // it serves once
  history.replaceState(null, "", HOME.pathname + (attempt?.view ?? ""));
  if (attempt === null || response.get("state") !== attempt.state) {
    if (isLoggedIn) return; // a stray link must not log the user out
    throw new Error("This login was not started in this tab, or is finished. Log in again");
  }
  const { settings, metadata } = attempt;
  if ((response.has("iss") || metadata.authorization_response_iss_parameter_supported) &&
      response.get("iss") !== settings.issuer) { // RFC 9207
    throw new Error("The response is not from the node's issuer");
  }
  const error = response.get("error");
  if (error !== null) throw refusal(error, response.get("error_description"));
  const tokens = await askForTokens(attempt, { grant_type: "authorization_code",
    code: response.get("code") ?? "", redirect_uri: HOME.href, code_verifier: attempt.verifier });
  const claims = checkIdToken(settings, tokens.id_token);
  if (claims.nonce !== attempt.nonce) throw new Error("The ID token belongs to another login");
  keep({ settings, metadata, subject: claims.sub }, tokens);
}

// --- staying logged in ---

/** @param {Grant} old @param {string} refreshToken */
async function renew(old, refreshToken) {
  const isCurrent = () => grant()?.refreshToken === refreshToken; // else the user has logged out
  try {
    const tokens =
      await askForTokens(old, { grant_type: "refresh_token", refresh_token: refreshToken });
    if (tokens.id_token && checkIdToken(old.settings, tokens.id_token).sub !== old.subject) {
      throw new IssuerRefusal("The new ID token names another person");
    }
    if (isCurrent()) keep(old, tokens);
  } catch (error) { // the old token serves until it expires, and the page then says so
    const change = error instanceof IssuerRefusal ? { refreshToken: undefined }
      : { renewAt: Date.now() + RENEW_AGAIN_MS };
    if (isCurrent()) sessionStorage.setItem(GRANT, JSON.stringify({ ...old, ...change }));
  }
}

/** @type {Promise<void> | undefined} */
let renewal;

/** Get a new token if the present token ends soon, and the issuer has given a refresh token. */
export async function renewIfDue() {
  const old = grant();
  if (!old?.refreshToken || Date.now() < old.renewAt) return;
  renewal ??= renew(old, old.refreshToken).finally(() => renewal = undefined);
  if (hasExpired(old)) await renewal;
}

/** @param {Grant} login */
export function hasExpired({ endsAt }) {
  return Date.now() >= endsAt;
}

// --- logging out ---

/** Forget the tokens, and ask the issuer to revoke the refresh token (RFC 7009). */
export function forgetGrant() {
  const old = grant();
  sessionStorage.removeItem(GRANT);
  const url = old?.metadata.revocation_endpoint;
  if (url && old.refreshToken && isAtIssuer(url, old.settings.issuer)) {
    // If this fails, no copy of the token is left in this tab anyway.
    ask(url, { token: old.refreshToken, client_id: old.settings.client_id }).catch(() => {});
  }
}

/**
 * Return the issuer's page that ends the person's session there, if it has one.
 * @param {Grant} login
 */
export function issuerLogOutUrl({ settings, metadata }) {
  if (!isSafe(metadata.end_session_endpoint, settings.issuer)) return undefined;
  const url = new URL(String(metadata.end_session_endpoint));
  url.searchParams.set("client_id", settings.client_id);
  return url.href;
}
