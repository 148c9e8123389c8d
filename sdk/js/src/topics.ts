// Ephemeral messages: topics, requests and replies. None is ever sent twice.
import { Channel } from "./channel.js";
import { type Data, EMPTY, Writer, encode, textOf, uintSize } from "./codec.js";
import {
  Code, RailgunError, checkHandler, checkName, checkOptions, ignore, notify, positive, reasonOf,
  usage,
} from "./errors.js";
import type * as wire from "./generated/wire.js";
import type { Link } from "./link.js";
import { Content, type HeadersInput, headerPair, keyOf, wireHeaders } from "./records.js";
import type { Abortable, Session } from "./session.js";
import { type RunOptions, Source } from "./source.js";

/** How long SIGTERM waits for the handlers of a responder. */
const ANSWER_MS = 600000;
/** A reply with this header is an error: see common/wire/reply_failure.h. */
const FAILURE_HEADER = "rg-error";
const FAILURE_LENGTH = 400;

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

export interface SubscriptionEvent {
  /** Messages are lost between "down" and "up", and with "dropped" or "missed". */
  type: "up" | "down" | "dropped" | "missed";
  count?: number;
  detail?: string;
}

export interface SubscribeOptions extends Abortable {
  exchange?: string;
  /** Each message goes to one member of this group. */
  group?: string;
  /** One member gets all messages of a key. Set it in all members. */
  stickyByKey?: boolean;
  /** Leave out what this client sends. */
  noEcho?: boolean;
  /** While this member of a group keeps up, it comes first for what is sent on its node. */
  preferNear?: boolean;
  /**
   * What is dropped if this subscriber is too slow. Default: "drop_old". With "wait", nothing is;
   * but if over 64 MiB are not taken, the subscription ends with OVERLOADED.
   */
  policy?: wire.EsSubscribe["policy"];
  /** The size of the queue in the server. Default and maximum: 10,000 and 16 MiB. */
  maxMessages?: number;
  maxBytes?: number;
  /**
   * The size of the library's queue, with at most 16 MiB. Default: 4,096 messages; in a group
   * 20,000, because the server drops what no member has room for.
   */
  prefetch?: number;
  /** For people. */
  name?: string;
  onEvent?: (event: SubscriptionEvent) => void;
}

function encodedSize(message: wire.EsMessage): number {
  const out = new Writer();
  encode(out, "EsMessage", message);
  return out.size;
}

const sizeOf = (data: Data | undefined) => typeof data === "string" ? data.length * 3
  : data?.byteLength ?? 0;

const WAIT_BYTES = 64 << 20;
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

/** Checks what the server would drop without an answer. */
function wireMessage(link: Link, topic: string, payload: Data, options: PostOptions) {
  if (topic !== "") checkTopic(topic);
  if (payload === undefined) throw usage("the payload must be a string or bytes");
  const { replyTopic } = options;
  const key = keyOf(options);
  const headers = wireHeaders(options);
  const replyTo = (replyTopic == null ? undefined : `>${checkTopic(replyTopic)}`) as Data;
  const message = {
    topic, payload: payload as Uint8Array, key: key as Uint8Array, headers,
    replyTo: replyTo as Uint8Array,
  };
  const limit = link.hello.recordMax || 1 << 20;
  if (headers || key !== undefined || sizeOf(payload) + 600 > limit) {
    const sizes = (headers ?? []).map((it) => encodedSize({ topic: it.name, key: it.value }));
    if (encodedSize(message) > limit || encodedSize({ key: message.key }) > 131 || sizes.length > 32
      || sizes.reduce((sum, size) => sum + size - 4, 0) > 16384) {
      throw new RailgunError(Code.TOO_LARGE,
        `a message may have ${limit} bytes, a key of 128, and 32 headers with 16 KiB in all`);
    }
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
  #isAnswered = false;

  /** @internal */
  constructor(session: Session, message: wire.EsMessage) {
    super();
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

  /** Resolves when the reply is on its way. It may still come too late. */
  async reply(data: Data, options: { headers?: HeadersInput } = {}): Promise<void> {
    const { replyTo } = this.#message;
    checkOptions(options, { headers: 1 });
    if (!this.isRequest) throw usage("this message is no request");
    this.#session.unanswered.delete(this);
    await post(this.#session, (link) => {
      const message = wireMessage(link, "", data, options);
      this.#isAnswered = true;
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

/** After `close`, other members of its group get the messages that you have not taken. */
export class Subscription extends Channel<TopicMessage> {
  /** @internal */
  protected readonly prefetch: { messages: number; bytes: number };
  readonly #matchers: string[];
  readonly #options: SubscribeOptions;
  #queuedBytes = 0;
  #isReleased = false;
  #isDraining = false;
  /** The calls of `run` that have not ended. */
  #runs = 0;

  /** @internal */
  constructor(session: Session, matchers: string | string[], options: SubscribeOptions) {
    super(session);
    if (options.group === "") throw usage("the group is empty");
    this.#matchers = typeof matchers === "string" ? [matchers] : [...matchers];
    this.#options = { ...options };
    const messages = positive("prefetch", options.prefetch, options.group ? 20000 : 4096);
    this.prefetch = { messages, bytes: 16 << 20 };
    this.grantsCredit = options.policy !== "wait";
  }

  /**
   * Calls the handler for each message, until the subscription ends. What it returns for a request
   * is the reply; `undefined`: none. An exception fails the request, and goes to the client's
   * `onError`. SIGTERM drains it, unless the program listens for that signal.
   */
  async run(handler: Responder, options: RunOptions = {}): Promise<void> {
    checkHandler(handler);
    checkOptions(options, { concurrency: 1 });
    const work = () => this.#answerAll(handler, options);
    return this.session.platform.drainOnSigterm?.(work, () => this.drain(ANSWER_MS)) ?? work();
  }

  #answerAll(handler: Responder, options: RunOptions): Promise<void> {
    this.#runs++;
    return this.work(async (message) => {
      if (message.isRequest) this.session.unanswered.set(message, this);
      try {
        const reply = await handler(message);
        if (reply !== undefined && message.isRequest) await message.reply(reply);
      } catch (error) {
        this.session.report(error);
        // If that fails, too, the request times out.
        if (message.awaitsReply) await message.fail(reasonOf(error) ?? "").catch(ignore);
      }
      this.session.unanswered.delete(message);
    }, options).finally(() => {
      this.#runs--;
      this.changed();
    });
  }

  /**
   * Stops gently: nothing new comes, and loops end after the messages that are here. Resolves when
   * the handlers of `run` or `respond` have answered these, or after `timeoutMs` (default: 30 s).
   */
  async drain(timeoutMs?: number): Promise<void> {
    const until = performance.now() + positive("timeoutMs", timeoutMs, 30000);
    this.#isDraining = true;
    await this.cancel({});
    this.finish({});
    while (this.#runs > 0 && performance.now() < until) {
      await this.change(until - performance.now());
    }
    const { unanswered } = this.session; // their time is over, also for closing the client
    for (const [request, part] of unanswered) if (part === this) unanswered.delete(request);
    if (this.#runs > 0 || this.queued === 0) await this.close();
  }

  /** @internal */
  protected request(): wire.Frame {
    const { exchange, group, stickyByKey, policy, maxMessages, maxBytes, name } = this.#options;
    // Half of the credit may be missing while the queue is empty. The rest must hold a message.
    this.prefetch.bytes = Math.max(16 << 20, 3 * (this.session.link?.hello.recordMax ?? 0));
    const credit = { // what is queued from the last connection is granted when it is taken
      messages: Math.max(this.prefetch.messages - this.queued, 0),
      bytes: Math.max(this.prefetch.bytes - this.#queuedBytes, 1),
    };
    return { esSubscribe: {
      exchange, matchers: this.#matchers, group, stickyByKey, policy, maxMessages, maxBytes,
      noEcho: this.#options.noEcho, credit: this.grantsCredit ? credit : undefined,
      consumer: name ?? this.session.options.name, preferNear: this.#options.preferNear,
    } };
  }

  /** @internal */
  protected attached(): void {
    if (this.wasAttached) notify(this.#options.onEvent, { type: "up" });
  }

  /** @internal */
  protected detached(error: RailgunError): void {
    if (this.end || this.#isDraining) return;
    notify(this.#options.onEvent, { type: "down", detail: error.cause });
  }

  /** @internal */
  protected received({ esDeliver, groupEvent }: wire.Frame, size: number): void {
    const { type, count, detail } = groupEvent ?? {};
    if (type === "dropped" || type === "missed") {
      notify(this.#options.onEvent, { type, count, detail });
    }
    const messages = esDeliver?.messages ?? [];
    let bytes = size - 2 - uintSize(this.number); // the messages alone count in the credit
    bytes -= uintSize(bytes - uintSize(bytes));
    for (const [index, each] of messages.entries()) {
      const message = new TopicMessage(this.session, each);
      this.#queuedBytes += message.size = Math.floor((bytes + index) / messages.length);
      this.queue.push(message);
    }
    if (!this.grantsCredit && this.#queuedBytes > WAIT_BYTES) {
      this.abort(new RailgunError(Code.OVERLOADED, "over 64 MiB of messages were not taken"));
    }
    this.changed();
  }

  /** @internal */
  protected poll(): TopicMessage | undefined {
    const message = this.#isReleased ? undefined : this.shift();
    if (message) {
      this.#queuedBytes -= message.size;
      this.use(1, message.size);
    }
    return message;
  }

  /** @internal */
  protected async release(): Promise<void> {
    const { exchange, group } = this.#options;
    this.#isReleased = true;
    await this.cancel({});
    const link = this.session.lastLink;
    for (const message of this.takeAll()) {
      if (!link || (!group && !message.isRequest)) continue;
      link.send({ esReturn: { exchange, group, messages: [message.wire] } });
      link.unconfirmed = true;
    }
  }
}

export type Responder = (message: TopicMessage) => Data | void | Promise<Data | void>;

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
