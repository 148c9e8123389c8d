// A subscription to topics, and its handlers. Must never hand out a request that has expired.
import { Channel } from "./channel.js";
import { type Data, uintSize } from "./codec.js";
import { Code, RailgunError, ignore, notify, positive, reasonOf, usage } from "./errors.js";
import type * as wire from "./generated/wire.js";
import { Jobs, type RunOptions, TOO_LONG, checkRun } from "./jobs.js";
import type { Abortable, Session } from "./session.js";
import { Shedder } from "./shedder.js";
import { TopicMessage } from "./topics.js";

/** How long SIGTERM waits for the handlers of a responder. */
const ANSWER_MS = 600000;
const WAIT_BYTES = 64 << 20;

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

/**
 * You never get a request whose deadline has passed. Under overload, the subscription also skips
 * the requests that you would answer too late. After `close`, other members of its group get the
 * messages that you have not taken.
 */
export class Subscription extends Channel<TopicMessage> {
  /** @internal */
  protected readonly prefetch: { messages: number; bytes: number };
  readonly #matchers: string[];
  readonly #options: SubscribeOptions;
  readonly #shedder = new Shedder();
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
   * is the reply; `undefined`: none. An exception or a timeout fails the request at once, and goes
   * to the client's `onError`. SIGTERM drains the subscription, unless the program listens for it.
   */
  async run(handler: Responder, options: RunOptions = {}): Promise<void> {
    const { concurrency, timeoutMs } = checkRun(handler, options);
    const work = async () => {
      this.#runs++;
      try {
        await this.#jobsFor(handler, concurrency, timeoutMs).run();
      } finally {
        await this.close();
        this.#runs--;
        this.changed();
      }
    };
    return this.session.platform.drainOnSigterm?.(work, () => this.drain(ANSWER_MS)) ?? work();
  }

  #jobsFor(handler: Responder, concurrency: number, timeoutMs: number): Jobs<TopicMessage> {
    const { session } = this;
    const overdue = new WeakSet<TopicMessage>();
    const fail = (message: TopicMessage, text: string) => {
      session.unanswered.delete(message);
      if (message.awaitsReply) message.fail(text).catch(ignore); // then the request times out
    };
    const answer = async (message: TopicMessage) => {
      if (message.isRequest) session.unanswered.set(message, this);
      const reply = await handler(message);
      if (reply === undefined || !message.isRequest || overdue.has(message)) return;
      await message.reply(reply);
    };
    return new Jobs<TopicMessage>({
      next: () => this.next(),
      mayBegin: (message) => !message.checkExpired(),
      succeeded: (message) => session.unanswered.delete(message),
      failed: (message, error) => {
        if (!message.isAbortedWith(error)) session.report(error);
        if (!overdue.has(message)) fail(message, reasonOf(error) ?? "");
      },
      overdue: (message) => {
        overdue.add(message);
        message.abortHandler();
        queueMicrotask(() => session.report(message.signal.reason));
        fail(message, TOO_LONG);
      },
    }, answer, concurrency, timeoutMs);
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
      const message = new TopicMessage(this.session, each, this.session.lastLink?.serverClock);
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
    for (let message; !this.#isReleased && (message = this.shift());) {
      this.#queuedBytes -= message.size;
      this.use(1, message.size);
      if (message.wire.dueMs === undefined) return message;
      if (this.#skips(message)) continue;
      message.measure(this.#shedder.replied);
      return message;
    }
    return undefined;
  }

  #skips(request: TopicMessage): boolean {
    return request.checkExpired()
      || (this.queued > 0 && this.#shedder.isTooLate(request.timeLeftMs, request.wire.timeoutMs));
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
