// A member of a group. Must never show a message that the server has taken back, or acknowledge
// one: it may belong to another consumer by now.
import { Channel } from "./channel.js";
import { TICK_MS } from "./clock.js";
import { Committer, type Output, refuse } from "./commit.js";
import {
  Code, RailgunError, checkHandler, checkName, errorOf, notify, positive, usage,
} from "./errors.js";
import type * as wire from "./generated/wire.js";
import type { Link } from "./link.js";
import { Message, type NackOptions, addOffset, outside, rangesOf } from "./message.js";
import { type Start, decodeBatch, wireStart } from "./records.js";
import type { Abortable, Session } from "./session.js";
import type { RunOptions } from "./source.js";
import { Turn } from "./turn.js";

/**
 * - shared: the messages are divided among the members.
 * - exclusive: one member is active. An ack includes all earlier messages, and a nack brings back
 *   all later ones.
 * - relaxed: one member is active, and each message is acknowledged by itself.
 * - keyed: like shared, but a message comes only when the earlier ones with its key are done.
 */
export type GroupMode = "shared" | "exclusive" | "relaxed" | "keyed";

export function wireMode(mode: GroupMode | undefined): wire.GroupSpec {
  if (mode != null && !["shared", "exclusive", "relaxed", "keyed"].includes(mode)) {
    throw usage("mode must be one of: shared, exclusive, relaxed, keyed");
  }
  if (mode === "exclusive") return { mode, order: "strict" };
  return mode === "relaxed" ? { mode: "exclusive", order: mode } : { mode };
}

export interface ConsumerEvent {
  /**
   * "up": it is attached. "down": it is not, and its messages come again.
   * "differs": the group has another mode or filter than you have asked for.
   * The others: docs/reference/protocol.md.
   */
  type: "up" | "down" | "differs" | Exclude<wire.GroupEvent["type"], undefined>;
  range?: wire.OffsetRange;
  epoch?: bigint;
  detail?: string;
}

export interface ConsumeOptions extends Abortable {
  /** It is created if it does not exist. Without a name, the group exists only in memory. */
  group?: string;
  /**
   * These three are only for a new group. If the group has another mode or filter, you get the
   * event "differs", or a warning if there is no `onEvent`. With `strict`, it is an error.
   */
  mode?: GroupMode;
  filter?: string;
  start?: Start;
  strict?: boolean;
  /** If `start` is before the first record. Default: the error OUT_OF_RANGE. */
  onGap?: "error" | "first" | "latest";
  /** The name of this consumer, for people. */
  name?: string;
  /** How many messages are delivered ahead. Default: 4,096, with at most 4 MiB. */
  prefetch?: number;
  prefetchBytes?: number;
  /** In an exclusive group, the member with the highest one becomes active next. */
  priority?: number;
  /** Keep a new group only in memory, until 5 s after its last member has left. */
  ephemeral?: boolean;
  /** Allows `commit`. Then an ack never includes earlier messages. */
  transactional?: boolean;
  /** Nothing is delivered ahead: it gets messages only by `pull`. */
  onDemand?: boolean;
  /**
   * A message that you have not settled after this time is nacked, and you get the event
   * "deadline". Your handler is not stopped. Default: no limit.
   */
  maxWorkMs?: number;
  onEvent?: (event: ConsumerEvent) => void;
}

const RANGES_IN_FRAME = 1024;
/** A pull waits at least so long for its turn, since the one before it may end at once. */
const TURN_MS = 250;
/** In a group without `ackWaitMs`, messages wait so long for a program that takes none. */
const STALL_MS = 30000;
/** How long a consumer tries to return to its messages. */
const AWAY_MS = 15000;
/** Other handlers wait so many times `isolateMs` for a suspect. */
const ALONE_WAITS = 15;
const ALL = 1n << 64n;
const byOffset = (a: Message, b: Message) => Number(a.offset - b.offset);

/**
 * Deadlines (`ackWaitMs`) of the messages that it holds are extended by the library. `close` gives
 * back what is not acknowledged. If you leave a loop, close outside of one, or close the client,
 * with a message that you have begun, the group treats that like a crash, unless a signal has asked
 * the program to stop: it may have been an exception.
 */
export class Consumer extends Channel<Message> {
  /** @internal */
  protected readonly prefetch: { messages: number; bytes: number };
  readonly #stream: string;
  readonly #options: ConsumeOptions;
  readonly #committer: Committer;
  #group: string | undefined;
  #streamId: Uint8Array | undefined;
  #spec: wire.GroupSpec = {};
  #epoch: bigint | undefined;
  #isActive = false;
  #comeback: wire.Comeback = {};
  /** Names its member at the server, to which it can return. */
  #token: bigint | undefined;
  /** It is not attached, but may keep what the program has taken. "down" is not told yet. */
  #away: { until: number; detail: string } | undefined;
  /** The latest acknowledgements that were sent. They may be lost with the server. */
  #done: Required<wire.OffsetRange>[] = [];
  /** Taken by the program, in this order, and not acknowledged yet; with the time of taking. */
  readonly #held = new Map<Message, number>();
  readonly #workMs: number;
  #takenAt = 0;
  /** The server knows that the program asks for no messages. */
  #hasToldBusy = false;
  /** Messages that must be announced, with their `isolateMs`. */
  #watched: WeakMap<Message, number> | undefined;
  readonly #turn = new Turn({
    isAtWork: () => this.#held.size > 0,
    wake: () => this.changed(),
    displaced: () => {
      this.link?.send({ channel: this.number, extend: { amongOthers: true } });
      void this.link?.written();
    },
  });
  #identity: bigint | undefined;
  /** If the event loop is blocked until then, the server may rightly take the program for hung. */
  #hungAt = Infinity;
  /** The message that was announced last. */
  #announced: Message | undefined;
  /** If that is a suspect, the other handlers wait for it until then. */
  #aloneUntil = 0;
  /** The announced message, until the program reads it. */
  #unread: Message | undefined;
  /** Since then, the program has left messages waiting. */
  #stillSince = 0;
  /** What the program has taken until then has passed `maxWorkMs` together with others. */
  #batchAt = -Infinity;
  /** `run` has given each message to a handler of its own, so none waits for another. */
  #hasHandlers = false;
  /** A loop would have ended after an exception, so `close` has another cause. */
  #isInLoop = false;
  /** Not sent yet. */
  #acks: Required<wire.OffsetRange>[] = [];
  #nacks: (wire.Nack & { range: Required<wire.OffsetRange> })[] = [];
  /** Strict order: a nack is sent, and its "rewound" has not come yet. */
  #isRewinding = false;
  #draining: Promise<void> | undefined;
  /** The program has asked for a drain. */
  #isLeaving = false;
  #isMoving = false;
  #extendedAt = -Infinity;
  #seeks = 0;
  #losses = 0;
  /** When the pull began that has its turn. The server takes one at a time. */
  #pullBegan: number | undefined;
  #differences = "";
  #highest = 0n;
  /** The queue may have a copy of a message that the program has. */
  #hasCopies = false;
  /** Where a lost in-memory group continues, and the acknowledged ranges above, by their first. */
  #resume = 0n;
  readonly #above = new Map<bigint, bigint>();

  /** @internal */
  constructor(session: Session, stream: string, options: ConsumeOptions) {
    super(session);
    this.#stream = stream;
    this.#group = options.group === undefined ? undefined : checkName("group", options.group);
    this.#options = { ...options, ephemeral: options.ephemeral || !this.#group };
    this.prefetch = {
      messages: positive("prefetch", options.prefetch, 4096),
      bytes: positive("prefetchBytes", options.prefetchBytes, 4 << 20),
    };
    this.#workMs = positive("maxWorkMs", options.maxWorkMs, Infinity);
    this.grantsCredit = !options.onDemand;
    session.platform.ending?.();
    this.#committer = new Committer(session, {
      route: () => {
        this.#flush();
        return this.link && { link: this.link, channel: this.number, epoch: this.#epoch };
      },
      isStrict: () => this.#isStrict,
      isAway: () => this.#away !== undefined,
      changed: () => this.changed(),
      giveBack: (messages, nack) => this.#nack(messages, nack),
      done: (messages) => {
        for (const message of messages) this.#settle(message, "acked");
      },
    });
  }

  /** The name of the group, also if the server has chosen it. */
  get group(): string {
    return this.#group ?? "";
  }

  get #isStrict(): boolean {
    return this.#spec.mode === "exclusive" && this.#spec.order !== "relaxed";
  }

  /**
   * Calls the handler for each message. Acknowledges it when the handler returns, and nacks
   * it if the handler throws; the client's `onError` gets the exception. Ends when the consumer
   * does, after the handlers. In an exclusive group with strict order, one handler runs at a time.
   */
  async run(handler: (message: Message) => unknown, options: RunOptions = {}): Promise<void> {
    checkHandler(handler);
    this.#isInLoop = this.#hasHandlers = true;
    return this.work(async (message) => {
      try {
        await handler(message);
        message.ack();
      } catch (error) {
        message.nack({ reason: error instanceof Error ? error.message : undefined });
        this.session.report(error);
      }
    }, this.#isStrict ? {} : options);
  }

  override [Symbol.asyncIterator](): AsyncIterator<Message, undefined> {
    const loop = super[Symbol.asyncIterator]();
    this.#isInLoop = true;
    return { ...loop, return: () => (this.#isInLoop = false, loop.return!()) };
  }

  /**
   * With `onDemand`: resolves to `count` messages, or to those that came within `waitMs`. Pulls
   * that wait at once are served in the order of the calls.
   */
  async pull(count: number, { waitMs = 0 }: { waitMs?: number } = {}): Promise<Message[]> {
    if (this.grantsCredit) throw usage("pull needs the option onDemand");
    if (!(count >= 1 && count <= this.prefetch.messages)) throw usage("count is 1 to `prefetch`");
    if (!(waitMs >= 0)) throw usage("waitMs must be a number, and not negative");
    const called = performance.now();
    const leftMs = () => Math.max(Math.ceil(called + waitMs - performance.now()), 0);
    while (this.#pullBegan !== undefined) {
      const turnMs = Math.max(this.#pullBegan, called) + TURN_MS - performance.now();
      if (turnMs <= 0 && leftMs() === 0) return [];
      await this.change(Math.max(turnMs, leftMs()));
    }
    this.#pullBegan = performance.now();
    try {
      return await this.#pull(count, leftMs());
    } finally {
      this.#pullBegan = undefined;
      this.changed();
    }
  }

  async #pull(count: number, waitMs: number): Promise<Message[]> {
    const { session, number: channel } = this;
    const link = this.end || this.#draining ? undefined : this.link;
    this.#asks();
    this.#flush();
    if (link && this.queued < count) {
      const pull = { messages: count - this.queued, bytes: this.prefetch.bytes, waitMs };
      const answer = await new Promise((resolve) => {
        link.ask({ channel, pull }, session.clock.deadline(session.timeoutMs + waitMs), resolve);
      });
      if (answer instanceof RailgunError && this.link === link && this.number === channel
        && !answer.outcomeUnknown) throw answer;
    }
    const messages: Message[] = [];
    // While it is not attached, a loop of pulls must not spin.
    for (let timeoutMs = link ? 0 : Math.min(waitMs, 250); messages.length < count; timeoutMs = 0) {
      const message = await this.next({ timeoutMs });
      if (!message) break;
      messages.push(message);
    }
    return messages;
  }

  /**
   * Acknowledges messages and publishes outputs in one step: both happen exactly once, or neither.
   * Never repeat it: if it has not happened, the messages come again.
   */
  async commit(messages: Message | Iterable<Message>, outputs: Iterable<Output> = []) {
    const inputs = [...new Set(messages instanceof Message ? [messages] : messages)];
    try {
      if (!this.#options.transactional) throw usage("commit needs the option transactional");
      if (inputs.length === 0 || inputs.some((input) => input?.consumer !== this)) {
        throw usage("commit needs at least one message, and only messages of this consumer");
      }
      this.session.checkOpen();
      return this.#committer.commit(inputs.sort(byOffset), outputs);
    } catch (error) {
      refuse(inputs.filter((input) => input instanceof Message).sort(byOffset), error);
      throw error;
    }
  }

  /**
   * Leaves the group gently: loops end, and messages that you have taken can still be acknowledged.
   * Resolves when they are, or after `timeoutMs` (default: the group's, 30 s).
   */
  async drain(timeoutMs?: number): Promise<void> {
    const drainMs = positive("timeoutMs", timeoutMs, this.#spec.drainTimeoutMs || 30000);
    const until = performance.now() + drainMs;
    const leftMs = () => Math.max(Math.ceil(until - performance.now()), 1);
    this.#endLoops({});
    await this.#beginDrain(drainMs);
    while (this.#away) {
      await this.#awaitReturn(leftMs());
      await this.#beginDrain(leftMs());
    }
    await this.close();
  }

  #endLoops(end: { error?: unknown }): void {
    if (!this.end && this.wasAttached) this.#isLeaving = this.outlastsEnd = true;
    this.finish(end);
  }

  override async close(): Promise<void> {
    const hasReports = this.#acks.length + this.#nacks.length > 0 || this.#committer.isBusy;
    if (this.#away && hasReports) await this.#awaitReturn();
    this.outlastsEnd = false;
    return super.close();
  }

  /** @internal Handlers that are running may still acknowledge. */
  protected override abort(error: unknown): void {
    this.#endLoops({ error });
    void this.drain();
  }

  /** @internal */
  protected override exhausted(): void {
    if (!this.#draining && !this.outlastsEnd) super.exhausted();
  }

  /** @internal */
  leave(drainMs: number): void {
    this.#isMoving = this.link !== undefined;
    void this.#beginDrain(drainMs);
  }

  #beginDrain(drainMs: number): Promise<void> | undefined {
    if (!this.link || this.#draining) return this.#draining;
    this.#draining = this.cancel({ drain: true, drainMs: Math.min(drainMs, 600000) }, drainMs);
    this.#returnQueue();
    return this.#draining;
  }

  #giveBack(messages: Message[], unseen?: true): void {
    for (const range of rangesOf(messages)) {
      this.#nacks.push({ range, delayMs: 0, noCount: true, unseen });
    }
  }

  #returnQueue(): void {
    this.#giveBack(this.takeAll());
    this.#flush();
  }

  /** @internal A `catch` clause may do that while a loop runs. Only Node.js can tell. */
  clientCloses(): void {
    if (this.session.platform.ending) this.#isInLoop = false;
  }

  /** @internal */
  protected async release(): Promise<void> {
    const ending = this.session.platform.ending?.();
    const isInOrder = ending === "stop" || this.#isLeaving || this.#draining !== undefined
      || (this.#isInLoop && ending !== "error");
    this.#checkAway();
    await this.#committer.flush();
    this.#isRewinding = false;
    this.#flush();
    // `for await` does not say whether `break` or an exception has ended it. But a message that was
    // not read has caused no exception. Older servers would count a failure for all messages.
    const begun = [...this.#held.keys()].filter((it) => ending === "error" || it !== this.#unread);
    const atWork = ending === "error" ? begun[0] : begun.find((it) => it === this.#announced);
    const countFailed = !isInOrder && begun.length > 0
      && !/ 0\.[0-2]\./.test(this.link?.hello.server ?? "");
    if (countFailed && this.#spec.mode !== "exclusive") this.#returnUnseen(atWork);
    await this.cancel({ countFailed });
    this.#turn.leave();
  }

  // --- counting failures: see logd/group/suspects.h ---

  #tellBusy(busy: boolean, atWork?: Message): void {
    this.#flush(); // the next message may wait for these acknowledgements
    this.#hasToldBusy = busy;
    if (busy) this.#announced = atWork;
    const ranges = atWork && rangesOf([atWork]);
    const amongOthers = this.#turn.isAmongOthers;
    this.link?.send({ channel: this.number, extend: { busy, ranges, amongOthers } });
  }

  #asks(): void {
    this.#stillSince = this.session.clock.now;
    if (this.#hasToldBusy && !this.#waitsForSuspect()) this.#tellBusy(false);
  }

  /** Idle handlers must not make the server take the program for a batch worker. */
  #waitsForSuspect(): boolean {
    return this.#hasHandlers && this.#announced?.state === "held"
      && performance.now() < this.#aloneUntil;
  }

  /** This message may end the process, so the server must know. */
  async #announce(message: Message): Promise<Message> {
    this.#tellBusy(true, message);
    this.#aloneUntil = performance.now() + ALONE_WAITS * (this.#watched?.get(message) ?? 0);
    await this.link?.written();
    this.#unread = message;
    message.watch(() => {
      if (this.#unread === message) this.#unread = undefined;
    });
    return message;
  }

  #returnUnseen(atWork: Message | undefined): void {
    this.#tellBusy(true, atWork); // first, or the messages would come straight back
    const unseen = this.takeAll();
    this.#giveBack(unseen, true);
    this.#flush();
    for (const message of unseen) this.use(1, message.size);
  }

  /** The messages that the program has held since this time, or longer. */
  #takenUntil(time: number): Message[] {
    const messages = [];
    for (const [message, takenAt] of this.#held) {
      if (takenAt > time) break;
      if (message.state === "held") messages.push(message);
    }
    return messages;
  }

  /** Nacks what has taken too long, and gives back what the program does not get to. */
  #checkProgress(): void {
    const { now } = this.session.clock;
    const overdue = this.#takenUntil(now - this.#workMs - TICK_MS).sort(byOffset);
    let isStuck = overdue.length > 0;
    if (isStuck) {
      // If others were held at least half as long, the group must find out which is the cause.
      const halfAt = now - this.#workMs / 2;
      if (!this.#hasHandlers && this.#takenUntil(halfAt).length > 1) this.#batchAt = halfAt;
      const detail = "the handler took too long";
      this.#nack(overdue, { reason: detail, unseen: this.#takenUntil(this.#batchAt).length > 0 });
      for (const range of rangesOf(overdue)) {
        notify(this.#options.onEvent, { type: "deadline", range, detail });
      }
    }
    if (this.queued === 0) this.#stillSince = now;
    isStuck ||= this.#spec.mode !== "exclusive" // there, nobody else could get the messages
      && now - this.#stillSince >= (this.#spec.ackWaitMs || STALL_MS) + TICK_MS;
    if (isStuck && !super.isBusy() && this.#pullBegan === undefined) {
      this.#stillSince = now;
      this.#returnUnseen(this.#held.keys().next().value);
    }
  }

  // --- the channel ---

  /** @internal */
  streams(): string[] {
    return [this.#stream];
  }

  /** @internal */
  protected request(): wire.Frame {
    const { mode, filter, strict, priority, ephemeral, transactional, ...options } = this.#options;
    const hasSpec = mode !== undefined || filter !== undefined;
    return { consume: {
      stream: this.#stream, streamId: this.#streamId, group: this.#group,
      consumer: options.name ?? this.session.options.name,
      start: wireStart(this.#resume || options.start),
      onGap: this.#resume ? "first" : options.onGap,
      spec: hasSpec ? { ...wireMode(mode), filter } : undefined, strict: hasSpec && strict,
      comeback: this.wasAttached ? { ...this.#comeback, ...this.#claim() } : undefined,
      identity: this.#identity ??= this.session.platform.random() | 1n,
      credit: this.grantsCredit && !this.end ? this.prefetch : undefined,
      takesSkips: true, tellsBusy: true, returns: true, priority, ephemeral, transactional,
    } };
  }

  /** @internal */
  protected attached({ consumeOk: ok = {} }: wire.Frame, link: Link): void {
    if ((this.#options.transactional && !ok.transactional)
      || (this.#options.filter && !link.hello.takesFilters)) {
      throw new RailgunError(Code.UNSUPPORTED, "filters and transactions need a newer server");
    }
    this.#spec = ok.spec ?? {};
    this.#turn.join();
    this.#streamId ??= ok.streamId?.slice();
    this.#group ??= ok.group;
    this.#resumeAfter(ok.floor ?? 0n);
    this.#token = ok.token;
    if (!ok.kept) this.#done = [];
    if (this.#away && ok.kept) {
      this.#away = undefined;
      this.session.clock.later(this.#flush);
      this.session.clock.later(this.#committer.pump);
      this.changed();
    } else {
      if (this.#away) this.#loseAll(this.#away.detail);
      if (!this.end) notify(this.#options.onEvent, { type: "up" });
    }
    const detail = ok.differs?.length ? errorOf({ diff: ok.differs }).cause : "";
    if (detail && detail !== this.#differences) {
      const warning = `railgun: the group ${this.group} of ${this.#stream} differs: ${detail}`;
      notify(this.#options.onEvent ?? (() => console.warn(warning)), { type: "differs", detail });
    }
    this.#differences = detail;
  }

  /** @internal */
  protected detached(error: RailgunError, cancel?: wire.Cancel): void {
    if (cancel?.code === Code.EPHEMERAL_LOST) this.#resumeAfter(cancel.lastOffset ?? 0n);
    if (this.#epoch) {
      this.#comeback = { epoch: this.#isActive ? this.#epoch : 0n, planned: this.#isMoving };
    }
    if (cancel?.drain && !this.#isMoving) this.outlastsEnd = false; // its own drain is over
    this.#draining = undefined;
    this.#isMoving = this.#hasToldBusy = false;
    const count = this.#claim().held.length;
    if (this.#token && this.#mayReturn && !this.#isRewinding && error.code !== Code.STALE_DELIVERY
      && count > 0 && count <= 2 * RANGES_IN_FRAME) {
      this.#dropQueued(() => true);
      this.#away = { until: this.session.clock.deadline(AWAY_MS), detail: error.cause };
    } else {
      this.#loseAll(error.cause);
    }
  }

  get #mayReturn(): boolean {
    return !this.end || this.outlastsEnd;
  }

  /** What it says when it returns to its member: see logd/consumers/away.h. */
  #claim() {
    const unsent = [...this.#acks, ...this.#nacks.map(({ range }) => range)];
    const held = [...rangesOf([...this.#held.keys()]), ...unsent];
    return { token: this.#token, held, done: this.#done };
  }

  #loseAll(detail: string): void {
    const done = this.#done;
    this.#takenBack(0n, ALL);
    this.#done = done;
    this.#epoch = this.#away = undefined;
    this.#isActive = this.#isRewinding = this.outlastsEnd = false;
    this.changed();
    if (!this.end) notify(this.#options.onEvent, { type: "down", detail });
  }

  /** An open attempt to attach names the messages, so its answer must decide. */
  #checkAway(): void {
    if (this.#away && this.number === 0
      && (!this.#mayReturn || this.session.clock.now >= this.#away.until)) {
      this.#loseAll(this.#away.detail);
    }
  }

  /** Resolves when it has returned, or has given that up after `waitMs`. */
  async #awaitReturn(waitMs = this.session.timeoutMs): Promise<void> {
    const deadline = this.session.clock.deadline(waitMs);
    while (this.#away) {
      this.#away.until = Math.min(this.#away.until, deadline);
      await this.change(TICK_MS);
      this.#checkAway();
    }
  }

  /** @internal */
  protected received({ deliver, groupEvent }: wire.Frame): void {
    if (groupEvent) this.#event(groupEvent);
    if (!deliver) return;
    const messages = decodeBatch(deliver, () => new Message(this, this.number, deliver.epoch));
    if (this.queued + messages.length > this.prefetch.messages) {
      throw new RailgunError(Code.CREDIT_VIOLATION, "the server has delivered beyond its credit");
    }
    const again = (deliver.redelivered ?? []).sort((a, b) => Number(b.first! - a.first!));
    this.#hasCopies &&= this.queued > 0;
    if (messages[0]?.offset <= this.#highest) { // a new leader delivers again, without an event
      const offsets = new Set(messages.map(({ offset }) => offset));
      this.#forget(({ offset }) => this.#isStrict ? offset >= messages[0].offset
        : offsets.has(offset));
    }
    for (const message of messages) {
      while (again.length > 0 && again[again.length - 1].last! < message.offset) again.pop();
      const range = again.at(-1);
      if (range && range.first! <= message.offset) {
        message.attempt = range.attempt ?? 1;
        message.failed = range.failed ?? 0;
      }
      if (deliver.announce) (this.#watched ??= new WeakMap()).set(message, deliver.isolateMs ?? 0);
      if (message.offset > this.#highest) this.#highest = message.offset;
      else this.#hasCopies = true;
      this.queue.push(message);
    }
    if (this.#draining) this.#returnQueue();
    this.changed();
  }

  #event({ type, range, epoch, count, detail, token }: wire.GroupEvent): void {
    this.#token = token ?? this.#token;
    if (type === "active") this.#epoch = epoch;
    if (type === "active" || type === "standby") this.#isActive = type === "active";
    if (type === "seek") this.#seeks++;
    if (type === "ack_wait") {
      this.#spec.ackWaitMs = count;
      this.#extendedAt = -Infinity;
    } else if (type === "deadline" && range) {
      this.#losses++;
      this.#takenBack(range.first ?? 0n, range.last ?? 0n);
    } else if (type === "rewound" || type === "standby" || type === "seek"
      || (type === "active" && this.#isRewinding)) { // the leader was lost before it answered
      this.#takenBack(type === "rewound" ? range?.first ?? 0n : 0n, ALL);
      this.#isRewinding = false;
      this.#flush();
      this.changed();
    }
    if (type) notify(this.#options.onEvent, { type, range, epoch, detail });
  }

  #dropQueued(isDropped: (message: Message) => boolean): void {
    for (const message of this.takeAll()) {
      if (isDropped(message)) this.use(1, message.size);
      else this.queue.push(message);
    }
  }

  #forget(isLost: (message: Message) => boolean): void {
    this.#dropQueued(isLost);
    for (const message of this.#held.keys()) if (isLost(message)) this.#settle(message, "lost");
  }

  /** What is not sent yet would now settle the next delivery. */
  #takenBack(first: bigint, last: bigint): void {
    this.#forget(({ offset }) => offset >= first && offset <= last);
    this.#done = this.#done.flatMap((range) => outside(range, first, last));
    this.#acks = this.#acks.flatMap((range) => outside(range, first, last));
    this.#nacks = this.#nacks.flatMap((nack) =>
      outside(nack.range, first, last).map((range) => ({ ...nack, range })));
  }

  /** @internal */
  protected poll(): Message | Promise<Message> | undefined {
    if (this.end) return undefined;
    this.#asks();
    if (this.#isRewinding || this.#committer.holdsBack) return undefined;
    if (this.queued === 0 || (this.#nacks.length > 0 && this.#isStrict)) return undefined;
    const message = this.queue[this.queue.length - this.queued];
    const isolateMs = this.#watched?.get(message);
    if (!this.#turn.allows(message, isolateMs ?? 0)) return undefined;
    this.shift();
    this.#held.set(message, this.#takenAt = this.session.clock.now);
    this.use(1, message.size);
    const mustWrite = this.#prepareForBlocking();
    // Older servers do not ask for announcements, but expect one for what comes again alone.
    if (isolateMs !== undefined || (message.attempt > 1 && this.queued === 0)) {
      return this.#announce(message);
    }
    return mustWrite ? this.link!.written().then(() => message) : message;
  }

  /** A handler may block the event loop for all of `ackWaitMs`. Returns whether frames wait. */
  #prepareForBlocking(): boolean {
    const waitMs = this.#spec.ackWaitMs;
    if (!waitMs || !this.link) return false;
    const hasExtended = this.#extendAfter(Math.max(waitMs / 100, TICK_MS));
    return this.link.expectSilence(this, waitMs) || hasExtended;
  }

  /** @internal */
  override pump(): void {
    const waitMs = this.#spec.ackWaitMs ?? 0;
    const now = performance.now();
    if (now > this.#hungAt) this.#identity = undefined;
    this.#hungAt = now + waitMs + 2 * (this.link?.hello.heartbeatMs ?? Infinity);
    this.#checkAway();
    super.pump();
    this.#turn.tick();
    if (this.#hasToldBusy && this.#hasHandlers) this.changed(); // their wait may be over
    this.#committer.pump();
    if (this.link && !this.end && !this.#draining) this.#checkProgress();
    if (waitMs) this.#extendAfter(waitMs / 4);
    if (this.#held.size === 0 && this.session.clock.now > this.#takenAt) {
      this.link?.expectSilence(this, 0);
    }
  }

  /** Extends all deadlines, if that was last done so long ago. */
  #extendAfter(ms: number): boolean {
    if (!this.link || performance.now() < this.#extendedAt + ms) return false;
    this.#extendedAt = performance.now();
    this.#flush();
    const waiting = this.queue.slice(this.queue.length - this.queued);
    const ranges = rangesOf([...this.#held.keys(), ...waiting]);
    while (ranges.length > 0) {
      const extend = { ranges: ranges.splice(0, RANGES_IN_FRAME) };
      this.link.send({ channel: this.number, extend });
    }
    return true;
  }

  /** @internal */
  override isBusy(): boolean {
    return super.isBusy() || this.#committer.isBusy;
  }

  // --- acknowledging ---

  #settle(message: Message, state: Message["state"]): void {
    message.state = state;
    this.#held.delete(message);
  }

  /** @internal */
  ack(message: Message): void {
    if (message.state !== "held") return;
    if (this.#isStrict && !this.#options.transactional) {
      for (const earlier of this.#held.keys()) {
        if (earlier === message) break;
        this.#settle(earlier, "acked");
        addOffset(this.#acks, earlier.offset);
      }
    }
    if (this.#acks.length === 0 || this.#isStrict) this.session.clock.later(this.#flush);
    this.#settle(message, "acked");
    addOffset(this.#acks, message.offset);
  }

  /** @internal */
  nack(message: Message, options: NackOptions): void {
    const { delayMs, reject, uncounted, reason } = options;
    if (delayMs !== undefined && !(delayMs >= 0 && delayMs <= Number.MAX_SAFE_INTEGER)) {
      throw usage("delayMs must be a number, and not negative");
    }
    if (message.state !== "held") return;
    this.#nack([message], {
      delayMs: delayMs && Math.ceil(delayMs), reject: Boolean(reject), noCount: Boolean(uncounted),
      reason: reason && String(reason).slice(0, 256).replaceAll("\0", " "),
    });
  }

  /** `messages` are sorted. */
  #nack(messages: Message[], nack: wire.Nack): void {
    const own = messages.filter(({ state }) => state === "held" || state === "committing");
    if (own.length === 0) return;
    const { offset } = own[0];
    for (const message of own) this.#settle(message, "nacked");
    for (const range of rangesOf(own)) this.#nacks.push({ ...nack, range });
    if (this.#isStrict) {
      // To acknowledge a later one would include this one. Name them, in case this nack is refused.
      const later = [...this.#held.keys()]
        .filter((it) => it.offset > offset && it.state === "held");
      for (const each of later) this.#settle(each, "lost");
      this.#giveBack(later);
    }
    this.session.clock.later(this.#flush);
  }

  readonly #flush = (): void => {
    const { link, number: channel } = this;
    if (!link || (this.#isRewinding && !this.#draining)) return;
    const send = (ack: wire.Ack) => {
      link.send({ channel, ack: { ...ack, epoch: this.#epoch } });
      link.unconfirmed = true;
    };
    if (this.#resume) for (const { first, last } of this.#acks) this.#noteAcked(first, last);
    for (const range of this.#acks) this.#done.push(range);
    if (this.#done.length > RANGES_IN_FRAME) this.#done = this.#done.slice(-RANGES_IN_FRAME / 2);
    while (this.#acks.length > 0) send({ ranges: this.#acks.splice(0, RANGES_IN_FRAME) });
    this.#isRewinding ||= this.#isStrict && this.#nacks.length > 0;
    while (this.#nacks.length > 0) send({ nacks: this.#nacks.splice(0, RANGES_IN_FRAME) });
  };

  #resumeAfter(offset: bigint): void {
    if (this.#options.ephemeral && offset >= this.#resume) this.#resume = offset + 1n;
  }

  #noteAcked(first: bigint, last: bigint): void {
    this.#above.set(first, last);
    for (let end; (end = this.#above.get(this.#resume));) {
      this.#above.delete(this.#resume);
      this.#resume = end + 1n;
    }
    if (this.#above.size > RANGES_IN_FRAME) this.#above.delete(this.#above.keys().next().value!);
  }

  /** @internal Acknowledges, or nacks if there are options, and waits until that is durable. */
  async confirm(message: Message, options?: NackOptions): Promise<void> {
    if (this.#away) await this.#awaitReturn();
    const { link, number: channel, session } = this;
    const { offset, state } = message;
    const seeks = this.#seeks, losses = this.#losses;
    const isAckedHere = state === "acked" && message.channel === channel
      && ![...this.#held.keys(), ...this.queue].some((newer) => newer?.offset === offset);
    if (!link || (state !== "held" && (options || !isAckedHere))) {
      const isFenced = link && this.#spec.mode === "exclusive" && !this.#isActive;
      throw new RailgunError(isFenced ? Code.FENCED : Code.NOT_DELIVERED,
        `offset ${offset} was given back or taken back, and is delivered again`);
    }
    const ack: wire.Ack = { sync: true, epoch: this.#epoch };
    if (options) {
      const before = this.#nacks.length;
      this.nack(message, options);
      ack.nacks = this.#nacks.splice(before, RANGES_IN_FRAME);
    } else {
      this.ack(message);
      ack.ranges = [{ first: offset, last: offset }];
    }
    this.#flush();
    this.#isRewinding ||= this.#isStrict && options !== undefined;
    await new Promise<void>((resolve, reject) => {
      link.ask({ channel, ack }, session.clock.deadline(session.timeoutMs), (answer) => {
        if (answer instanceof RailgunError) return reject(answer);
        const code = answer.ackOk?.results?.find(
          (it) => it.code !== Code.ALREADY && it.first! <= offset && it.last! >= offset)?.code;
        const isSame = this.number === channel && this.#seeks === seeks;
        if (isSame && options && code && code !== Code.STALE_DELIVERY) { // it was not given back
          if (this.#losses === losses) { // else it may have come again since
            message.state = "held";
            this.#held.set(message, session.clock.now);
          }
          this.#isRewinding = false;
          this.changed();
        } else if (isSame && !code && (!options || options.reject) && this.#hasCopies) {
          this.#dropQueued((copy) => copy.offset === offset);
        }
        return code ? reject(errorOf({ code })) : resolve();
      });
    });
  }
}
