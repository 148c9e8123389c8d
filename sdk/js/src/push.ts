// The entry point "railgun/push": receives the requests of a push (docs/use/push.md). Imports
// nothing of Node.js. Must never give a handler a request whose signature is not verified.
import type { Data } from "./codec.js";
import {
  Code, RailgunError, checkHandler, checkOptions, notify, positive, reasonOf, usage,
} from "./errors.js";
import { Answer, Batch } from "./push_batch.js";
import { type RequestHeaders, Verifier, type VerifyOptions } from "./push_signature.js";

export { Code, RailgunError } from "./errors.js";
export { Answer, type Batch, type Position } from "./push_batch.js";
export type { RequestHeaders, VerifyOptions } from "./push_signature.js";
export type { StoredRecord } from "./records.js";

/** Returning nothing accepts the batch. After an exception, the push sends the records again. */
export type BatchHandler = (batch: Batch) => Answer | void | Promise<Answer | void>;

export interface ReceiverOptions extends VerifyOptions {
  /** A larger body gets the status 413. Default: 64 MiB. */
  maxBytes?: number;
  /** Gets the handler's exceptions, and why requests are refused. Default: `console.error`. */
  onError?: (error: unknown) => void;
}

/** What the receiver uses of `IncomingMessage` and `ServerResponse`. */
interface NodeRequest extends AsyncIterable<Uint8Array> {
  headers: RequestHeaders;
  readableEnded?: boolean;
}
interface NodeResponse {
  /** True if other code, such as a time limit, has answered already. */
  readonly headersSent?: boolean;
  writeHead(status: number, headers: Record<string, string>): { end(body: string): unknown };
}

const STATUSES: Record<number, number | undefined> =
  { [Code.AUTH_FAILED]: 401, [Code.BAD_REQUEST]: 400, [Code.TOO_LARGE]: 413 };

/**
 * Checks the signature and the timestamp of a request, also with `--format single`. `body` must be
 * exactly what was sent. Fails with AUTH_FAILED; answer that with the status 401.
 */
export async function verify(
  body: Data, headers: RequestHeaders, options: VerifyOptions,
): Promise<void> {
  await new Verifier(options).verify(body, headers);
}

/** Verifies a request, and returns its batch. For frameworks that have read the body already. */
export async function readBatch(
  body: Data, headers: RequestHeaders, options: VerifyOptions,
): Promise<Batch> {
  return new Batch(await new Verifier(options).verify(body, headers));
}

async function readBody(chunks: AsyncIterable<Uint8Array>, maxBytes: number): Promise<ArrayBuffer> {
  const kept: Uint8Array[] = [];
  let size = 0;
  // The rest of a large body is read and dropped, because leaving the loop ends the connection.
  for await (const chunk of chunks) if ((size += chunk.length) <= maxBytes) kept.push(chunk);
  if (size <= maxBytes) return new Blob(kept as Uint8Array<ArrayBuffer>[]).arrayBuffer();
  throw new RailgunError(Code.TOO_LARGE, `the body has ${size} bytes`, {}, "raise maxBytes");
}

/** Returns the function that answers one request. That function never fails. */
function receiver(handler: BatchHandler, options: ReceiverOptions) {
  checkHandler(handler);
  checkOptions(options, { secret: 1, toleranceMs: 1, maxBytes: 1, onError: 1 });
  const { maxBytes, onError = console.error, ...others } = options;
  const limit = positive("maxBytes", maxBytes, 64 << 20);
  const verifier = new Verifier(others);
  return async (chunks: AsyncIterable<Uint8Array>, headers: RequestHeaders): Promise<Answer> => {
    let batch;
    try {
      batch = new Batch(await verifier.verify(await readBody(chunks, limit), headers));
      const answer = await handler(batch) ?? Answer.accepted();
      if (answer instanceof Answer) return answer;
      throw usage("the handler must return an Answer, or nothing");
    } catch (error) {
      notify(onError, error);
      const status = !batch && error instanceof RailgunError ? STATUSES[error.code] : undefined;
      return Answer.error(status ?? 500, reasonOf(error));
    }
  };
}

async function* chunksOfFetch({ body }: Request): AsyncIterable<Uint8Array> {
  const reader = body?.getReader();
  for (let chunk; (chunk = (await reader?.read())?.value);) yield chunk;
}

async function* chunksOfNode(request: NodeRequest): AsyncIterable<Uint8Array> {
  if (request.readableEnded) throw usage("a middleware has read the body: put the receiver first");
  yield* request;
}

/** A receiver for runtimes with the Fetch API, such as Deno, Bun and serverless functions. */
export function fetchReceiver(
  handler: BatchHandler, options: ReceiverOptions,
): (request: Request) => Promise<Response> {
  const receive = receiver(handler, options);
  return async (request) => {
    const { status, headers, body } = await receive(chunksOfFetch(request), request.headers);
    return new Response(body, { status, headers });
  };
}

/** A receiver for `createServer` of "node:http", or for a route of Express. */
export function nodeReceiver(
  handler: BatchHandler, options: ReceiverOptions,
): (request: NodeRequest, response: NodeResponse) => void {
  const receive = receiver(handler, options);
  return (request, response) => void receive(chunksOfNode(request), request.headers)
    .then(({ status, headers, body }) => {
      if (!response.headersSent) response.writeHead(status, headers).end(body);
    });
}
