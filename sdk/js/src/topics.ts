// Ephemeral messages: topics, requests and replies. None is ever sent twice.
import { type Data, EMPTY, Writer, bytesOf, encode, leastSize, textOf } from "./codec.js";
import { Code, RailgunError, checkName, checkOptions, ignore, positive, usage } from "./errors.js";
import type * as wire from "./generated/wire.js";
import { TOO_LONG } from "./jobs.js";
import { LazySignal } from "./lazy_signal.js";
import type { Link } from "./link.js";
import {
  Content, HEADERS_MAX, HEADER_BYTES_MAX, type HeadersInput, headerPair, keyOf, leastSizeOfHeaders,
  recordMaxOf, wireHeaders,
} from "./records.js";
import type { ServerClock } from "./server_clock.js";
import type { Abortable, Session } from "./session.js";
import { Source } from "./source.js";

/** A reply with this header is an error: see common/wire/reply_failure.h. */
const FAILURE_HEADER = "rg-error";
const FAILURE_LENGTH = 400;
const EXPIRED = "the requester waits no longer";

export interface SendOptions {
  /** Default: that of the namespace. */
  exchange?: string;
  /** For groups with `stickyByKey`. */
  key?: Data | undefined;
  headers?: HeadersInput | undefined;
  /** A received message fits here, also if it is spread. It passes on its exact bytes. */
  rawHeaders?: Content["rawHeaders"];
}

export interface PostOptions extends SendOptions {
  /** Subscribers can answer the message like a request: their replies are sent to this topic. */
  replyTopic?: string;
}

export interface RequestOptions extends SendOptions, Abortable {
  /** How long to wait for replies. Default: 5,000. */
  timeoutMs?: number;
}

function encodedSize(message: wire.EsMessage): number {
  const out = new Writer();
  encode(out, "EsMessage", message);
  return out.size;
}

const sizeOf = (data: Data | undefined) => typeof data === "string" ? data.length * 3
  : data?.byteLength ?? 0;

const isWord = (word: string) => /^[^ \p{Cc}\p{Cs}]+$/u.test(word) && !/^[*#>]$/.test(word);

function checkTopic(topic: string): string {
  if (typeof topic !== "string") throw usage("the topic must be a string");
  if (topic.length <= 255 && /^[\w-]+(\.[\w-]+){0,15}$/.test(topic)) return topic;
  const words = topic.split(".", 17);
  if (words.length <= 16 && new TextEncoder().encode(topic).length <= 255 && words.every(isWord)) {
    return topic;
  }
  throw new RailgunError(Code.BAD_REQUEST, `topic ${JSON.stringify(topic.slice(0, 80))}: it has up `
    + "to 255 bytes, in up to 16 words between dots, without spaces, controls or wildcards");
}

/** Encodes the message to find its exact sizes, unless it is certainly too large. */
function fits(message: wire.EsMessage, limit: number): boolean {
  const { payload, key, headers = [] } = message;
  const sizeOfHeader = (it: wire.Header) => encodedSize({ topic: it.name, key: it.value }) - 4;
  return headers.length <= HEADERS_MAX
    && leastSize(payload) + leastSize(key) + leastSizeOfHeaders(headers) <= limit
    && encodedSize(message) <= limit && encodedSize({ key }) <= 131
    && headers.reduce((sum, header) => sum + sizeOfHeader(header), 0) <= HEADER_BYTES_MAX;
}

/** Checks what the server would drop without an answer. */
function wireMessage(link: Link, topic: string, payload: Data, options: PostOptions) {
  if (topic !== "") checkTopic(topic);
  if (typeof payload !== "string") bytesOf(payload, "the payload");
  const { replyTopic } = options;
  const key = keyOf(options);
  const headers = wireHeaders(options);
  const replyTo = (replyTopic == null ? undefined : `>${checkTopic(replyTopic)}`) as Data;
  const message = {
    topic, payload: payload as Uint8Array, key: key as Uint8Array, headers,
    replyTo: replyTo as Uint8Array,
  };
  const limit = recordMaxOf(link.hello);
  if ((headers || key !== undefined || sizeOf(payload) + 600 > limit) && !fits(message, limit)) {
    throw new RailgunError(Code.TOO_LARGE,
      `a message may have ${limit} bytes, a key of 128, and 32 headers with 16 KiB in all`);
  }
  return message;
}

/**
 * Resolves when the frame is handed to the connection. With `link` it overtakes what waits: the
 * client's own requests may wait for this reply.
 */
function post(session: Session, frameFor: (link: Link) => wire.Frame, link?: Link): Promise<void> {
  session.hasPosted = true;
  return new Promise((resolve, reject) => {
    const write = (to: Link) => {
      to.send(frameFor(to));
      to.unconfirmed = true;
      resolve(session.clock.breath());
    };
    if (link?.isWritable) write(link);
    else session.whenReady(session.clock.deadline(session.timeoutMs), write, reject);
  });
}

export async function send(session: Session, topic: string, data: Data, options: PostOptions) {
  checkOptions(options, { exchange: 1, key: 1, headers: 1, replyTopic: 1 });
  const { exchange } = options;
  session.checkOpen();
  if (exchange) checkName("exchange", exchange);
  await post(session,
    (link) => ({ esPublish: { exchange, messages: [wireMessage(link, topic, data, options)] } }));
}

/** A message of a topic, a request, or a reply. */
export class TopicMessage extends Content {
  readonly topic: string;
  /** @internal The credit that it has used. */
  size = 0;
  readonly #session: Session;
  readonly #message: wire.EsMessage;
  readonly #clock: ServerClock | undefined;
  #isAnswered = false;
  #signal: LazySignal | undefined;
  #timer: ReturnType<typeof setTimeout> | undefined;
  #taken: { at: number; replied: (afterMs: number) => void } | undefined;

  /** @internal `clock` is that of the server that has delivered the message. */
  constructor(session: Session, message: wire.EsMessage, clock?: ServerClock) {
    super();
    this.#clock = clock;
    this.#session = session;
    this.#message = message;
    this.topic = message.topic ?? "";
    this.payload = message.payload ?? EMPTY;
    this.keyBytes = message.key;
    if (message.headers) this.rawHeaders = message.headers.map(headerPair);
  }

  override toJSON(): Record<string, unknown> {
    return { topic: this.topic, ...super.toJSON() };
  }

  /** @internal */
  get wire(): wire.EsMessage {
    return this.#message;
  }

  get isRequest(): boolean {
    return Boolean(this.#message.replyTo?.length);
  }

  /** How long the requester still waits for the reply. Infinity: the message has no deadline. */
  get timeLeftMs(): number {
    return this.#clock?.leftMs(this.#message.dueMs) ?? Infinity;
  }

  /**
   * Aborts at the request's deadline, or when the handler has passed the `timeoutMs` of `run`. Pass
   * it to `fetch` and the like, so that no work goes on for a requester that has left.
   */
  get signal(): AbortSignal {
    const lazy = this.#signal ??= new LazySignal();
    if (this.#timer === undefined && !this.#isAnswered) this.#abortAtDeadline(lazy);
    return lazy.signal;
  }

  #abortAtDeadline(lazy: LazySignal): void {
    const leftMs = this.timeLeftMs;
    if (leftMs === 0) return lazy.abort("TimeoutError", EXPIRED);
    // The timer looks again, because it may be early, and the clock may have been corrected.
    if (leftMs === Infinity) return;
    this.#timer = setTimeout(() => this.#abortAtDeadline(lazy), leftMs);
    this.#timer.unref?.();
  }

  /** @internal The handler has passed the `timeoutMs` of `run`. */
  abortHandler(): void {
    (this.#signal ??= new LazySignal()).abort("TimeoutError", `${TOO_LONG}: topic ${this.topic}`);
  }

  /** @internal Has the signal caused this exception? */
  isAbortedWith(error: unknown): boolean {
    return this.#signal?.hasCaused(error) ?? false;
  }

  /** @internal Has the deadline passed? Then the server's clock is checked. */
  checkExpired(): boolean {
    const hasExpired = this.timeLeftMs === 0;
    if (hasExpired) this.#clock?.check();
    return hasExpired;
  }

  /** @internal Starts to measure the time until the first reply. */
  measure(replied: (afterMs: number) => void): void {
    this.#taken = { at: performance.now(), replied };
  }

  /** Resolves when the reply is on its way. It may still come too late. */
  async reply(data: Data, options: { headers?: HeadersInput } = {}): Promise<void> {
    const { replyTo } = this.#message;
    checkOptions(options, { headers: 1 });
    if (!this.isRequest) throw usage("this message is no request");
    this.#session.unanswered.delete(this);
    this.#taken?.replied(performance.now() - this.#taken.at);
    this.#taken = undefined;
    await post(this.#session, (link) => {
      const message = wireMessage(link, "", data, options);
      this.#isAnswered = true;
      clearTimeout(this.#timer); // it would keep the request in memory until the deadline
      return { reply: { replyTo, message } };
    }, this.#session.lastLink);
  }

  /** Like `reply`, but the requester gets RESPONDER_FAILED, with this text as its cause. */
  fail(text: string): Promise<void> {
    return this.reply("", { headers: { [FAILURE_HEADER]: String(text).slice(0, FAILURE_LENGTH) } });
  }

  /** @internal */
  get awaitsReply(): boolean {
    return this.isRequest && !this.#isAnswered;
  }
}

/**
 * The replies to one request. They end after the last one, or when the time is over. If a responder
 * has failed, the error RESPONDER_FAILED follows the replies of the others.
 */
export class Replies extends Source<TopicMessage> {
  /** @internal */
  awaitsReply = false;
  #failure: RailgunError | undefined;
  #cancel = ignore;

  /** @internal Resolves when the request is sent. */
  open(topic: string, data: Data, options: RequestOptions, maxReplies: number): Promise<void> {
    const { session } = this;
    const { exchange } = options;
    const timeoutMs = positive("timeoutMs", options.timeoutMs, 5000);
    const deadline = session.clock.deadline(timeoutMs);
    return new Promise((resolve, reject) => {
      let withdraw = ignore;
      this.#cancel = () => {
        withdraw();
        reject(this.end?.error ?? new RailgunError(Code.CLOSED, "the client is closed"));
      };
      withdraw = session.whenReady(deadline, (link) => {
        const message = wireMessage(link, topic, data, options);
        const corr = link.ask({ request: { exchange, timeoutMs, maxReplies, message } },
          session.clock.deadline(timeoutMs + 1000), (answer) => this.#answered(answer));
        this.#cancel = () => {
          link.send({ requestCancel: { request: corr } });
          link.forget(corr);
        };
        this.awaitsReply = true;
        resolve();
      }, reject);
    });
  }

  #answered(answer: wire.Frame | RailgunError): void {
    const result = "code" in answer ? undefined : answer.result;
    const { code, detail, more, message = {}, replies } = result ?? {};
    if (!more) {
      this.#cancel = ignore;
      this.session.parts.delete(this);
    }
    if (answer instanceof RailgunError) return this.finish({ error: this.#failure ?? answer });
    const failed = message.headers?.find(({ name }) => name === FAILURE_HEADER);
    if (failed) {
      this.#failure ??= new RailgunError(Code.RESPONDER_FAILED, textOf(failed.value ?? EMPTY));
    } else if (!code) {
      this.queue.push(new TopicMessage(this.session, message));
    }
    const isOver = code === Code.RS_TIMEOUT || code === Code.RESPONDER_LOST;
    if (more) this.changed();
    else if (this.#failure) this.finish({ error: this.#failure });
    else this.finish(!code || (replies && isOver) ? {} : { error: new RailgunError(code, detail) });
  }

  /** @internal */
  protected poll(): TopicMessage | undefined {
    return this.shift();
  }

  /** @internal */
  protected async release(): Promise<void> {
    this.#cancel();
  }
}
