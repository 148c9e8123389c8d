// Checks the Standard Webhooks signature of a push's request. Uses only Web Crypto, so that it also
// runs in serverless runtimes. Must never quote a secret.
import { type Data, bytesOf } from "./codec.js";
import { Code, RailgunError, checkOptions, positive, usage } from "./errors.js";

/** The headers of a Fetch API request, or those of Node.js. */
export type RequestHeaders = { get(name: string): string | null }
  | Record<string, string | string[] | undefined>;

export interface VerifyOptions {
  /** The push's secret ("whsec_..."), or several of them. One signature must match one secret. */
  secret: string | string[];
  /** How far a request's time may be from this machine's. Default: 5 minutes. */
  toleranceMs?: number;
}

const HMAC = { name: "HMAC", hash: "SHA-256" };
/** A push signs with two secrets at most. Each further signature would cost a hash of the body. */
const SIGNATURES_MAX = 4;

const refused = (cause: string) => new RailgunError(Code.AUTH_FAILED, cause, {},
  "give the receiver the push's secret, and the body exactly as it was sent");

export const fromBase64 = (text: string) => Uint8Array.from(atob(text), (it) => it.charCodeAt(0));

function keyOf(secret: string): Uint8Array<ArrayBuffer> {
  const form = /^whsec_((?:[A-Za-z0-9+/]{4}){8,}(?:[A-Za-z0-9+/]{2}=?=?|[A-Za-z0-9+/]{3}=?)?)$/;
  const found = typeof secret === "string" && form.exec(secret.trim());
  if (found) return fromBase64(found[1].replace(/=/g, ""));
  throw usage("the secret must be whsec_, then 24 to 64 bytes in base64");
}

function headerOf(headers: RequestHeaders, name: string): string {
  if (typeof headers?.get === "function") return headers.get(name) ?? "";
  const found = Object.entries(headers ?? {}).find(([key]) => key.toLowerCase() === name);
  return [found?.[1] ?? ""].flat().join(" ");
}

export class Verifier {
  readonly #secrets: Uint8Array<ArrayBuffer>[];
  readonly #toleranceMs: number;

  constructor(options: VerifyOptions) {
    checkOptions(options, { secret: 1, toleranceMs: 1 });
    this.#secrets = [options.secret].flat().map(keyOf);
    if (this.#secrets.length === 0) throw usage("the list of secrets is empty");
    this.#toleranceMs = positive("toleranceMs", options.toleranceMs, 300_000);
  }

  /** Resolves to the body's bytes if the request is genuine and recent. */
  async verify(body: Data, headers: RequestHeaders): Promise<Uint8Array> {
    const bytes = bytesOf(body, "the body, before it is parsed,");
    const [id, seconds, signatures] = ["id", "timestamp", "signature"]
      .map((name) => headerOf(headers, `webhook-${name}`));
    if (!id || !/^\d+$/.test(seconds) || !signatures) throw refused("the request is not signed");
    if (Math.abs(Date.now() - Number(seconds) * 1000) > this.#toleranceMs) {
      throw refused("the request's timestamp is too far from this machine's time");
    }
    const prefix = bytesOf(`${id}.${seconds}.`, "the prefix");
    const signed = new Uint8Array(prefix.length + bytes.length);
    signed.set(prefix);
    signed.set(bytes, prefix.length);
    const sums = [...signatures.matchAll(/(?:^| )v1,([A-Za-z0-9+/]{43}=)/g)];
    for (const secret of this.#secrets) {
      const key = await crypto.subtle.importKey("raw", secret, HMAC, false, ["verify"]);
      for (const [, sum] of sums.slice(0, SIGNATURES_MAX)) {
        if (await crypto.subtle.verify(HMAC, key, fromBase64(sum), signed)) return bytes;
      }
    }
    throw refused("no signature of the request matches the secret");
  }
}
