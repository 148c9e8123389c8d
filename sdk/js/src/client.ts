/// <reference lib="esnext.disposable" preserve="true" />
// The object that `connect` returns.
import type { Data } from "./codec.js";
import {
  Code, RailgunError, abortable, checkName, checkOptions, onlySignal, positive, usage,
} from "./errors.js";
import type * as wire from "./generated/wire.js";
import { type RunOptions, checkRun } from "./jobs.js";
import type { Platform } from "./link.js";
import { addressText } from "./login.js";
import { Publisher } from "./publisher.js";
import { type Abortable, type ConnectOptions, Session } from "./session.js";
import { type Opening, opening } from "./source.js";
import { type EnsureOptions, Stream, type StreamSpec, ensure } from "./stream.js";
import { type Responder, type SubscribeOptions, Subscription } from "./subscription.js";
import {
  type PostOptions, Replies, type RequestOptions, type TopicMessage, send,
} from "./topics.js";

export interface ExchangeSpec
  extends wire.ExchangeSpec, Pick<EnsureOptions, "version" | "ensure" | "signal"> {}

const REQUEST_OPTIONS = { exchange: 1, key: 1, headers: 1, timeoutMs: 1, signal: 1 } as const;

/** One connection, which the whole program can share. It reconnects by itself. */
export class Client implements AsyncDisposable {
  readonly #session: Session;
  readonly #publisher: Publisher;

  private constructor(session: Session) {
    this.#session = session;
    this.#publisher = new Publisher(session);
  }

  /** @internal */
  static async connect(platform: Platform, options: ConnectOptions): Promise<Client> {
    checkOptions(options, {
      name: 1, token: 1, namespace: 1, connectTimeoutMs: 1, timeoutMs: 1, heartbeatMs: 1,
      bufferBytes: 1, onState: 1, onError: 1, signal: 1,
    });
    positive("bufferBytes", options.bufferBytes, 0); // before the session has a timer
    const client = new Client(new Session(platform, options));
    await client.#session.connect();
    return client;
  }

  /** Such as "127.0.0.1:7470", while the client is connected. */
  get address(): string | undefined {
    const link = this.#session.lastLink;
    return link && addressText(link.address);
  }

  /** A stream that exists already. This asks the server nothing. */
  stream(name: string): Stream {
    return new Stream(this.#session, this.#publisher, name);
  }

  /**
   * Creates the stream, or changes it if the version is higher. With `table`, `perKey` defaults to
   * 1, and `tombstoneMs` to a day.
   */
  async ensureStream(name: string, spec: StreamSpec = {}): Promise<Stream> {
    checkName("stream", name);
    if (spec.table) {
      spec = { ...spec, perKey: spec.perKey ?? 1, tombstoneMs: spec.tombstoneMs ?? 86_400_000 };
    }
    const ok = await ensure(this.#session, spec, (stream) => ({ kind: "stream", name, stream }));
    ok.streamId = ok.streamId?.slice();
    return new Stream(this.#session, this.#publisher, name, ok);
  }

  /** Each exchange has its own topics. */
  async ensureExchange(name: string, spec: ExchangeSpec = {}) {
    const { allPartitions, allowDataLoss } = spec as EnsureOptions;
    if (allPartitions || allowDataLoss) {
      throw usage("allPartitions and allowDataLoss are options of streams and groups");
    }
    return ensure(this.#session, spec, (exchange) => ({ kind: "exchange", name, exchange }));
  }

  /** Deletes the exchange, and ends its subscriptions. */
  async deleteExchange(name: string, options?: Abortable): Promise<void> {
    await this.#session.call({ delete: { kind: "exchange", name } }, "deleteOk",
      { signal: onlySignal(options), once: true });
  }

  /**
   * Waits until all publishes so far have ended; their own promises say how. Also waits until the
   * server has got all messages to topics and all replies, and fails if it has refused one.
   */
  async flush(options?: Abortable): Promise<void> {
    const signal = onlySignal(options);
    await abortable(this.#publisher.flush(), signal);
    await abortable(this.#session.flushPosts(), signal);
  }

  /**
   * Publishes to a topic: to all who subscribe now, at most once. Resolves when the message is on
   * its way; the data must not change until then. If the server refuses the message, the client's
   * `onError` is told, and `flush` or `close` fails.
   */
  send(topic: string, data: Data, options: PostOptions = {}): Promise<void> {
    return send(this.#session, topic, data, options);
  }

  /** In a matcher, `*` stands for one word and `#` for any number. Resolves once in effect. */
  subscribe(matchers: string | string[], options: SubscribeOptions = {}): Opening<Subscription> {
    return opening(() => {
      if (typeof options === "function") throw usage("use `respond`, or a loop, for a handler");
      if (typeof matchers !== "string" && !Array.isArray(matchers)) {
        throw usage("the matchers must be a string or an array");
      }
      checkOptions(options, {
        exchange: 1, group: 1, stickyByKey: 1, policy: 1, maxMessages: 1, maxBytes: 1, prefetch: 1,
        noEcho: 1, preferNear: 1, name: 1, onEvent: 1, signal: 1,
      });
      const subscription = new Subscription(this.#session, matchers, options);
      return subscription.start(options.signal, () => subscription.open());
    });
  }

  /**
   * Subscribes, and answers requests in the background with what the handler returns, up to 64 at a
   * time. An exception or a timeout fails its request. The client's `onError` gets that error, and
   * the reason if the server ends the subscription. To stop without losing a request, await `drain`
   * of the result.
   */
  async respond(
    matchers: string | string[], handler: Responder, options: SubscribeOptions & RunOptions = {},
  ): Promise<Subscription> {
    const { concurrency = 64, timeoutMs, ...others } = options;
    checkRun(handler, { concurrency, timeoutMs });
    const subscription = await this.subscribe(matchers, others);
    subscription.run(handler, { concurrency, timeoutMs }).catch((error: unknown) => {
      if (!options.signal?.aborted) this.#session.report(error);
    });
    return subscription;
  }

  /** Resolves to the first reply. Fails at once with NO_RESPONDERS if nobody subscribes. */
  async request(topic: string, data: Data, options: RequestOptions = {}): Promise<TopicMessage> {
    checkOptions(options, REQUEST_OPTIONS);
    for await (const reply of this.requestMany(topic, data, { ...options, maxReplies: 1 })) {
      return reply;
    }
    throw new RailgunError(Code.TIMEOUT, "the client was closed before the reply came");
  }

  /** The replies of many responders: up to `maxReplies` (default: 1,000), within `timeoutMs`. */
  requestMany(
    topic: string, data: Data, options: RequestOptions & { maxReplies?: number } = {},
  ): Opening<Replies> {
    return opening(() => {
      checkOptions(options, { ...REQUEST_OPTIONS, maxReplies: 1 });
      const replies = new Replies(this.#session);
      const maxReplies = positive("maxReplies", options.maxReplies, 1000);
      return replies.start(options.signal, () => replies.open(topic, data, options, maxReplies));
    });
  }

  /**
   * Waits for open publishes and commits, sends the acknowledgements, and disconnects. Loops end.
   * May be called more than once. Fails only if the server has refused a message to a topic or a
   * reply, and the client is closed then, too.
   */
  async close(): Promise<void> {
    await this.#session.close();
    this.#session.throwRefusal();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
