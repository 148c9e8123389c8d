// A member of a group: its channel, its queue, and how it leaves. Must never show a message that
// the server has taken back: it may belong to another consumer by now.
import { Busy } from "./busy.js";
import { Channel } from "./channel.js";
import { TICK_MS } from "./clock.js";
import { type AnyOutput, Committer, isConflict, refuse } from "./commit.js";
import { Deadlines } from "./deadlines.js";
import {
  Code, RailgunError, checkName, checkOptions, errorOf, notify, positive, reasonOf, tooOld, usage,
} from "./errors.js";
import { farewell } from "./farewell.js";
import type * as wire from "./generated/wire.js";
import { type ConsumeOptions, type ConsumerEvent, wireMode } from "./group.js";
import { ALL, Hand, RANGES_IN_FRAME } from "./hand.js";
import { Activity, awaiters } from "./idle.js";
import { Jobs, type RunOptions, checkRun } from "./jobs.js";
import type { Link } from "./link.js";
import { loopOver } from "./loop.js";
import { Message, type NackOptions, byOffset, positionOf } from "./message.js";
import { Patience, drainLimitMs } from "./patience.js";
import type { Publisher } from "./publisher.js";
import { checkStreamId, decodeBatch, wireStart } from "./records.js";
import type { Session } from "./session.js";
import type { NextOptions } from "./source.js";
import { Standing } from "./standing.js";
import { type Amount, WINDOW_MAX, Window } from "./window.js";

const NO_DEAD_LETTERS =
  "reject needs a group with a dead-letter stream: the message is delivered again";
/** The group of a gateway may discard what is rejected. */
const takesRejections = (spec: wire.GroupSpec) => Boolean(spec.dlq?.stream || spec.gateway?.length);

/** A pull waits at least so long for its turn, since the one before it may end at once. */
const TURN_MS = 250;
/** In a group without `ackWaitMs`, messages wait so long for a program that takes none. */
const STALL_MS = 30000;
/** How long a consumer tries to return to its messages. */
const AWAY_MS = 15000;

/**
 * Deadlines (`ackWaitMs`) of the messages that it holds are extended by the library. `close` gives
 * back what is not acknowledged. That is no failure, unless the process then ends with an error.
 */
export class Consumer extends Channel<Message> {
  /** @internal */
  readonly hand: Hand;
  /** @internal The most that may be queued. */
  protected readonly prefetch: Amount;
  readonly #stream: string;
  readonly #options: ConsumeOptions;
  readonly #committer: Committer;
  readonly #deadlines: Deadlines;
  readonly #window: Window;
  readonly #activity = new Activity();
  /** The calls of `run` that are under way. */
  #runs: Jobs<Message>[] = [];
  readonly #busy = new Busy({
    send: (extend) => this.#extend(extend),
    hasHandlers: () => this.#runs.length > 0,
  });
  #group: string | undefined;
  #streamId: Uint8Array | undefined;
  /** The group must move to the program's saved offset. That holds until the first delivery. */
  #rewinds: boolean;
  #spec: wire.GroupSpec = {};
  readonly #standing = new Standing(() => this.session.platform.random());
  /** It is not attached, but may keep what the program has taken. "down" is not told yet. */
  #away: { until: number; detail: string } | undefined;
  #takenAt = 0;
  /** Since then, the program has left messages waiting. */
  #stillSince = 0;
  /** When the server was asked to end the credit; 0: it has answered. Until then, all goes back. */
  #revokedAt = 0;
  /** The server is asked to drain this channel. */
  #isDraining = false;
  /** The program has asked for a drain. */
  #isLeaving = false;
  #isMoving = false;
  #seeks = 0;
  #losses = 0;
  /** When the pull began that has its turn. The server takes one at a time. */
  #pullBegan: number | undefined;
  #stopAwaitingEnd: (() => void) | undefined;
  /** The highest offset that each partition has delivered. */
  readonly #highest: (bigint | undefined)[] = [];
  /** The queue may have a copy of a message that the program has. */
  #hasCopies = false;
  #isCheckingRejects = false;

  /** @internal */
  constructor(session: Session, publisher: Publisher, stream: string, options: ConsumeOptions) {
    super(session);
    this.#stream = stream;
    this.#group = options.group === undefined ? undefined : checkName("group", options.group);
    this.#options = { ...options, ephemeral: options.ephemeral || !this.#group };
    this.#streamId = checkStreamId(options.streamId);
    this.#rewinds = this.#streamId !== undefined && wireStart(options.start)?.at === "offset";
    const adapts = options.prefetch === undefined && !options.onDemand;
    const { messages, bytes } = this.prefetch = {
      messages: positive("prefetch", options.prefetch, adapts ? WINDOW_MAX : 4096),
      bytes: positive("prefetchBytes", options.prefetchBytes, adapts ? 8 << 20 : 4 << 20),
    };
    this.#window = new Window(adapts ? undefined : options.onDemand ? 0 : messages, bytes,
      (credit) => this.#grant(credit));
    this.hand = new Hand(session.clock,
      { publisher, isStrict: () => this.#isStrict, flush: this.#flush },
      Boolean(options.transactional));
    this.#deadlines = new Deadlines(session.clock, this.hand, {
      queued: () => this.queue.slice(this.queue.length - this.queued),
      send: (extend) => this.#extend(extend),
      tell: (event) => this.#tell(event),
    }, positive("maxWorkMs", options.maxWorkMs, Infinity));
    this.#committer = new Committer(session, {
      route: () => {
        this.#flush();
        return this.link && { link: this.link, channel: this.number, epoch: this.#standing.epoch };
      },
      isStrict: () => this.#isStrict,
      isAway: () => this.#away !== undefined,
      changed: () => this.changed(),
      giveBack: (messages, nack) => this.hand.nackAll(messages, nack),
      done: (messages) => {
        for (const message of messages) this.hand.settle(message, "acked");
      },
    });
  }

  /** The name of the group, also if the server has chosen it. */
  get group(): string {
    return this.#group ?? "";
  }

  /** The ID of the stream, to save with an offset. A whole Kafka topic has none. */
  get streamId(): Uint8Array | undefined {
    return this.hand.isTopic ? undefined : this.#streamId;
  }

  get #isStrict(): boolean {
    return this.#spec.mode === "exclusive" && this.#spec.order !== "relaxed";
  }

  // --- taking messages ---

  /**
   * Calls the handler for each message. Acknowledges it when the handler returns, and nacks
   * it if the handler throws; the client's `onError` gets the exception. Ends when the consumer
   * does, after the handlers. In an exclusive group with strict order, one handler runs at a time.
   * A commit whose append has a conflict is no failure: the message comes again at once.
   * SIGTERM drains the consumer and then ends the process, unless the program listens for it.
   */
  async run(handler: (message: Message) => unknown, options: RunOptions = {}): Promise<void> {
    const { concurrency, timeoutMs } = checkRun(handler, options);
    const places = this.#isStrict ? 1 : concurrency;
    const jobs = new Jobs<Message>({
      jobName: this.#activity.jobName,
      next: () => super.next(),
      freed: () => this.changed(),
      mayBegin: (message) => message.state === "held",
      succeeded: (message) => message.ack(),
      failed: (message, error) => {
        const isRetry = message.state !== "held" && isConflict(error); // the commit gives it back
        message.nack({ reason: reasonOf(error) });
        if (!isRetry && !message.isAbortedWith(error)) this.session.report(error);
      },
      overdue: (message) => {
        this.#deadlines.fail([message], false);
        if (timeoutMs < Infinity) queueMicrotask(() => this.session.report(message.signal.reason));
        // A standby may do better.
        if (this.#standing.isActive && this.hand.held.size === 0) this.#recall();
      },
    }, handler, places, Math.min(timeoutMs, this.#deadlines.workMs));
    let working: Promise<void> | undefined;
    const work = () => {
      this.#runs.push(jobs);
      return working = jobs.run().finally(async () => {
        this.#runs = this.#runs.filter((it) => it !== jobs);
        while (this.#away && this.#isLeaving) await this.change(TICK_MS); // the drain decides
        if (this.#runs.length === 0) await this.close();
      });
    };
    return this.session.platform.drainOnSigterm?.(work, () => {
      const limitMs = drainLimitMs(this.#spec);
      if (limitMs < Infinity) void this.session.clock.sleep(limitMs).then(() => jobs.abandon());
      return Promise.allSettled([this.drain(), working]);
    }) ?? work();
  }

  override next(options?: NextOptions): Promise<Message | undefined> {
    return this.#activity.watch(super.next(options));
  }

  override [Symbol.asyncIterator](): AsyncIterator<Message, undefined> {
    this.#activity.isLoop = true;
    return loopOver(super[Symbol.asyncIterator](), this.session.platform.watchExceptions);
  }

  /**
   * With `onDemand`: resolves to `count` messages, or to those that came within `waitMs`. Pulls
   * that wait at once are served in the order of the calls.
   */
  async pull(count: number, options: { waitMs?: number } = {}): Promise<Message[]> {
    checkOptions(options, { waitMs: 1 });
    const { waitMs = 0 } = options;
    if (!this.#options.onDemand) throw usage("pull needs the option onDemand");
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
      return await this.#activity.watch(this.#pull(count, leftMs()));
    } finally {
      this.#pullBegan = undefined;
      this.#window.ended();
      this.changed();
    }
  }

  async #pull(count: number, waitMs: number): Promise<Message[]> {
    const { session, number: channel } = this;
    const link = this.end || this.#isDraining ? undefined : this.link;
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
      const message = await super.next({ timeoutMs });
      if (!message) break;
      messages.push(message);
    }
    this.#activity.current = messages.at(-1);
    return messages;
  }

  /** @internal */
  protected poll(): Message | Promise<Message> | undefined {
    this.#activity.current = undefined;
    if (this.end || this.#isRevoking) return undefined;
    this.#asks();
    if (this.hand.holdsBack || this.#committer.holdsBack) return undefined;
    if (this.queued === 0) return void this.#miss();
    const message = this.queue[this.queue.length - this.queued];
    this.shift();
    this.hand.held.add(message, this.#takenAt = this.session.clock.now);
    this.#window.taken(message.size);
    if (this.#runs.length === 0) this.#activity.current = message;
    const mustAnnounce = this.#busy.mustAnnounce(message);
    if (mustAnnounce) this.#busy.tell(true, message); // it may end the process
    const mustWrite = this.#prepareForBlocking() || mustAnnounce;
    return mustWrite && this.link ? this.link.written().then(() => message) : message;
  }

  #asks(): void {
    this.#stillSince = this.session.clock.now;
    this.#busy.asks();
  }

  // --- what is ahead of the program ---

  #miss(): void {
    const free = this.#runs.reduce((sum, jobs) => sum + jobs.free, 0);
    const wanted = Math.max(free, this.#options.onDemand ? 0 : 1);
    this.#window.missed(Math.min(wanted, this.prefetch.messages), this.hand.held.size > 0);
  }

  #grant(credit: Amount): boolean {
    if (!this.link || this.end || this.#isRevoking) return false;
    this.link.send({ channel: this.number, credit });
    return true;
  }

  /** @internal */
  protected override get expectsUntil(): number {
    return this.#isRevoking ? this.#revokedAt + TURN_MS : this.#window.expectsUntil;
  }

  /** @internal */
  protected override use(messages: number, bytes: number): void {
    if (this.link && this.#spec.mode === "exclusive") this.#window.becomeExclusive();
    this.#window.left(messages, bytes);
    this.changed();
  }

  #dropQueued(isDropped: (message: Message) => boolean): void {
    for (const message of this.takeAll()) {
      if (isDropped(message)) this.use(1, message.size);
      else this.queue.push(message);
    }
  }

  #returnQueue(): void {
    const unseen = this.takeAll();
    this.hand.giveBack(unseen, true);
    this.#flush();
    this.use(unseen.length, unseen.reduce((sum, { size }) => sum + size, 0));
  }

  /** Gives back what is not begun. Nothing more comes until the program asks. */
  #recall(atWork?: Message): void {
    const { link, number: channel } = this;
    this.#busy.tell(true, atWork); // first, or the messages would come straight back
    if (link && this.#window.adapts && !this.#isRevoking && !this.end) {
      this.#revokedAt = performance.now();
      // Only the answer shows whether the credit has ended, so there is no deadline.
      link.ask({ channel, pull: {} }, Infinity, (answer) => {
        if (this.number !== channel) return;
        if (!(answer instanceof RailgunError)) this.#window.ended();
        this.#revokedAt = 0;
        this.changed();
      });
    }
    this.#returnQueue();
  }

  get #isRevoking(): boolean {
    return this.#revokedAt > 0;
  }

  // --- time limits ---

  /** Nacks what has taken too long, and gives back what the program does not get to. */
  #checkProgress(): void {
    const { now } = this.session.clock;
    let isStuck = this.#runs.length === 0 && this.#deadlines.failOverdue();
    if (this.queued === 0) this.#stillSince = now;
    isStuck ||= this.#spec.mode !== "exclusive" // there, nobody else could get the messages
      && now - this.#stillSince >= (this.#spec.ackWaitMs || STALL_MS) + TICK_MS;
    const isTooFull = this.#window.isTooFull(this.queued, this.hand.held.size > 0);
    if (this.end || this.#isDraining || super.isBusy() || this.#pullBegan !== undefined) return;
    if (isStuck) this.#recall(this.hand.held.first);
    else if (isTooFull) this.#recall();
  }

  /** A handler may block the event loop for all of `ackWaitMs`. Returns whether frames wait. */
  #prepareForBlocking(): boolean {
    const waitMs = this.#spec.ackWaitMs;
    if (!waitMs || !this.link) return false;
    const hasExtended = this.#deadlines.extendAfter(Math.max(waitMs / 100, TICK_MS));
    return this.link.expectSilence(this, waitMs) || hasExtended;
  }

  /** @internal */
  override pump(): void {
    const waitMs = this.#spec.ackWaitMs ?? 0;
    this.#standing.beat(waitMs + 2 * (this.link?.hello.heartbeatMs ?? Infinity));
    this.#checkAway();
    super.pump();
    this.#committer.pump();
    if (this.link) this.#checkProgress();
    if (waitMs && this.link) this.#deadlines.extendAfter(waitMs / 4);
    if (this.hand.held.size === 0 && this.session.clock.now > this.#takenAt) {
      this.link?.expectSilence(this, 0);
    }
  }

  /** @internal */
  override isBusy(): boolean {
    return super.isBusy() || this.#committer.isBusy;
  }

  // --- leaving ---

  /**
   * Leaves the group gently: loops end, and messages that you have taken can still be acknowledged.
   * Resolves when they are, or after `timeoutMs` (default: the group's, if it has set one). Without
   * a limit, it gives up when for 30 s no handler or loop body has run, and nothing was settled.
   * A handler that awaits it waits only for the others, and its own message comes again.
   */
  async drain(timeoutMs?: number): Promise<void> {
    const limitMs = positive("timeoutMs", timeoutMs, drainLimitMs(this.#spec));
    const patience = new Patience(limitMs, this.hand.held.size);
    this.#endLoops({});
    while (this.outlastsEnd && (this.link || this.#away) && patience.leftMs > 0) {
      this.#beginDrain(patience.serverMs);
      await this.change(Math.min(patience.leftMs, TICK_MS));
      this.#activity.drains.set(patience, awaiters());
      const handlers = this.#runs.reduce((sum, jobs) => sum + jobs.running, 0);
      const isWorking = this.#activity.isWorking(handlers);
      const { waitingJobs } = this.#activity;
      if (waitingJobs > 0 && !isWorking && this.hand.held.size <= waitingJobs) break;
      patience.note({ isWorking, isAway: this.#away !== undefined, held: this.hand.held.size });
    }
    this.#activity.drains.delete(patience);
    await this.#awaitReturn(0);
    await this.close();
  }

  #endLoops(end: { error?: unknown }): void {
    if (!this.end && this.wasAttached) this.#isLeaving = this.outlastsEnd = true;
    this.finish(end);
  }

  override async close(): Promise<void> {
    if (this.#away && (this.hand.hasReports || this.#committer.isBusy)) await this.#awaitReturn();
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
    if (!this.#isDraining && !this.outlastsEnd) super.exhausted();
  }

  /** @internal */
  leave(drainMs: number): void {
    this.#isMoving = this.link !== undefined;
    this.#beginDrain(drainMs);
  }

  #beginDrain(drainMs: number): void {
    if (!this.link || this.#isDraining) return;
    this.#isDraining = true;
    void this.cancel({ drain: true, drainMs }, drainMs);
    this.#returnQueue();
  }

  /** @internal */
  protected async release(): Promise<void> {
    const hasDrained = this.#isLeaving || this.#isDraining;
    this.#checkAway();
    await this.#committer.flush();
    if (this.hand.mustWait) await this.hand.awaitPublishes();
    this.hand.rewinding.clear();
    this.#flush();
    if (this.queued > 0 && this.#spec.mode !== "exclusive") this.#recall();
    const { link, number: channel, session } = this, { onEnd } = session.platform;
    if (link && onEnd && !hasDrained && this.hand.held.size > 0) {
      this.letGo();
      session.outlast(link, farewell(onEnd, link, channel));
    } else {
      await this.cancel({});
    }
    this.#stopAwaitingEnd?.();
    this.#busy.leave();
  }

  /** The process ends without having closed this consumer. */
  #processEnds(hasFailed: boolean): void {
    this.#flush();
    if (!hasFailed) this.link?.send({ channel: this.number, cancel: {} });
    this.link?.flush();
  }

  // --- the channel ---

  /** @internal */
  override open(): Promise<void> {
    this.#busy.join();
    return super.open();
  }

  /** @internal */
  streams(): string[] {
    return [this.#stream];
  }

  /** @internal */
  protected request(): wire.Frame {
    const { mode, filter, priority, ephemeral, transactional, ...options } = this.#options;
    const hasSpec = mode !== undefined || filter !== undefined;
    const comeback = { ...this.#standing.comeback, ...this.hand.claim() };
    const { isTopic } = this.hand, resumes = this.#rewinds ? [] : this.hand.resumes;
    const resume = isTopic && resumes.length > 0 ? resumes.map(Number) : undefined;
    return { consume: {
      stream: this.#stream, streamId: this.#streamId, group: this.#group,
      consumer: options.name ?? this.session.options.name,
      start: resume ? undefined : wireStart(resumes.at(0) ?? options.start), resume,
      onGap: resumes.length > 0 ? "first" : options.onGap, wholeTopic: true,
      rewinds: this.#rewinds || undefined,
      spec: hasSpec ? { ...wireMode(mode), filter } : undefined,
      strict: hasSpec && !this.wasAttached,
      comeback: this.wasAttached ? comeback : undefined,
      identity: this.#standing.identity,
      credit: options.onDemand || this.end ? undefined : this.#window.open(),
      takesSkips: true, tellsBusy: true, returns: true, priority, ephemeral, transactional,
    } };
  }

  /** @internal */
  protected attached({ consumeOk: ok = {} }: wire.Frame, link: Link): void {
    if (this.#rewinds && !link.hello.takesAppends) throw tooOld("move a group to a saved offset");
    const { priorities, rate = 0, ratePerMs = 0 } = this.#spec = ok.spec ?? {};
    const perMs = priorities ? 0 : rate / (ratePerMs || 1000);
    // In strict order, the credit also limits what the program may hold.
    this.#window.spare(Boolean(priorities || rate) && !this.#isStrict, perMs);
    this.#busy.attached();
    this.#streamId ??= ok.streamId?.slice();
    this.#group ??= ok.group;
    this.hand.isTopic ||= (ok.partitions ?? 1) > 1;
    this.#resumeAfter(0, ok.floor ?? 0n);
    ok.floors?.forEach((floor, partition) => this.#resumeAfter(partition, BigInt(floor)));
    this.#standing.token = ok.token;
    if (!ok.kept) this.hand.forgetDone();
    if (this.#away && ok.kept) {
      this.#away = undefined;
      this.session.clock.later(this.#flush);
      this.session.clock.later(this.#committer.pump);
      this.changed();
    } else {
      if (this.#away) this.#loseAll(this.#away.detail);
      if (!this.end) notify(this.#options.onEvent, { type: "up" });
    }
    this.#stopAwaitingEnd ??=
      this.session.platform.onEnd?.((hasFailed) => this.#processEnds(hasFailed));
  }

  /** @internal */
  protected detached(error: RailgunError, cancel?: wire.Cancel): void {
    if (cancel?.code === Code.EPHEMERAL_LOST) this.#resumeAfter(0, cancel.lastOffset ?? 0n);
    this.#standing.detached(this.#isMoving);
    if (cancel?.drain && !this.#isMoving) this.outlastsEnd = false; // its own drain is over
    // A node that was stopped may take long to start. But a standby elsewhere does not wait.
    const mayBeReplaced = this.#spec.mode === "exclusive" && this.session.addresses.length > 1;
    const awayMs = this.#isMoving && !mayBeReplaced ? Infinity : AWAY_MS;
    this.#isMoving = this.#isDraining = false;
    this.#revokedAt = 0;
    this.takeAll();
    this.#window.ended();
    const count = this.hand.claim().held.length;
    if (this.#standing.token && this.#mayReturn && !this.hand.isRewinding
      && error.code !== Code.STALE_DELIVERY && count > 0 && count <= 2 * RANGES_IN_FRAME) {
      this.#away = { until: this.session.clock.deadline(awayMs), detail: error.cause };
    } else {
      this.#loseAll(error.cause);
    }
  }

  get #mayReturn(): boolean {
    return !this.end || this.outlastsEnd;
  }

  #loseAll(detail: string): void {
    if (this.#away && this.#isLeaving && this.hand.hasReports) {
      this.session.report(new RailgunError(Code.TIMEOUT,
        "the server was lost during the drain, so finished jobs will run again"));
    }
    this.hand.loseAll();
    this.#standing.lose();
    this.#away = undefined;
    this.outlastsEnd = false;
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
    this.#rewinds = false;
    const messages = decodeBatch(deliver, () => new Message(this, this.number, deliver.epoch));
    if (this.queued + messages.length > this.prefetch.messages) {
      throw new RailgunError(Code.CREDIT_VIOLATION, "the server has delivered beyond its credit");
    }
    const again = (deliver.redelivered ?? []).sort((a, b) => Number(b.first! - a.first!));
    this.#hasCopies &&= this.queued > 0;
    const { partition = 0 } = deliver, base = positionOf(partition, 0n);
    this.hand.isTopic ||= partition > 0;
    for (const message of messages) {
      message.position = message.offset;
      if (partition > 0) message.offset -= base;
    }
    let highest = this.#highest[partition] ?? 0n;
    if (messages[0]?.offset <= highest) { // a new leader delivers again, without an event
      const offsets = new Set(messages.map(({ offset }) => offset));
      const isLost = (it: Message) => it.partition === partition
        && (this.#isStrict ? it.offset >= messages[0].offset : offsets.has(it.offset));
      this.#dropQueued(isLost);
      this.hand.forget(isLost);
    }
    for (const message of messages) {
      while (again.length > 0 && again[again.length - 1].last! < message.position) again.pop();
      const range = again.at(-1);
      if (range && range.first! <= message.position) {
        message.attempt = range.attempt ?? 1;
        message.failed = range.failed ?? 0;
      }
      if (deliver.announce) this.#busy.watch(message);
      if (message.offset > highest) highest = message.offset;
      else this.#hasCopies = true;
      this.queue.push(message);
    }
    this.#highest[partition] = highest;
    this.#window.delivered(this.queued);
    if (this.#isDraining || this.#isRevoking) this.#returnQueue();
    this.changed();
  }

  #event(event: wire.GroupEvent): void {
    const { type, range, epoch, count, detail, isWithdrawn, partition } = event;
    this.hand.isTopic ||= partition !== undefined;
    this.#standing.note(event);
    if (type === "active" || type === "standby") {
      this.#window.becomeExclusive(); // the mode may have been changed
    }
    if (type === "seek") this.#seeks++;
    if (type === "ack_wait") {
      this.#spec.ackWaitMs = count;
      this.#deadlines.extendSoon();
    } else if (type === "paused" || type === "breaker" || isWithdrawn) {
      this.#returnQueue();
    } else if (type === "deadline" && range) {
      this.#losses++;
      this.#takenBack(range.first ?? 0n, range.last ?? 0n);
    } else if (type === "rewound" || type === "standby" || type === "seek"
      || (type === "active" && this.hand.isRewinding)) { // the leader was lost before it answered
      const isOfOne = partition !== undefined && (type === "rewound" || type === "seek");
      const first = type === "rewound" ? range?.first : undefined;
      this.#takenBack(first ?? (isOfOne ? positionOf(partition, 0n) : 0n),
        isOfOne ? positionOf(partition + 1, -1n) : ALL);
      if (isOfOne) this.hand.rewinding.delete(partition);
      else this.hand.rewinding.clear();
      this.#flush();
      this.changed();
    }
    if (type) this.#tell({ type, range, epoch, detail }, partition);
  }

  /** Shows the positions of a topic as a partition and its offsets. */
  #tell(event: ConsumerEvent, partition = Number((event.range?.first ?? 0n) >> 40n)): void {
    if (!this.hand.isTopic) return notify(this.#options.onEvent, event);
    const offsetOf = (position?: bigint) => position && BigInt.asUintN(40, position);
    const { first, last } = event.range ?? {};
    const range = event.range && { first: offsetOf(first), last: offsetOf(last) };
    notify(this.#options.onEvent, { ...event, range, partition });
  }

  #takenBack(first: bigint, last: bigint): void {
    this.#dropQueued(({ position }) => position >= first && position <= last);
    this.hand.takenBack(first, last);
  }

  // --- acknowledging ---

  /**
   * Acknowledges messages and publishes outputs in one step: both happen exactly once, or neither.
   * Never repeat it: if it has not happened, the messages come again. In a Kafka topic, they
   * must be of one partition.
   */
  async commit(messages: Message | Iterable<Message>, outputs: Iterable<AnyOutput> = []) {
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

  readonly #flush = (): void => {
    const { link, number: channel } = this;
    if (!link || (this.hand.isRewinding && !this.#isDraining)) return;
    for (const ack of this.hand.takeReports()) {
      link.send({ channel, ack: { ...ack, epoch: this.#standing.epoch } });
      link.unconfirmed = true;
    }
  };

  #extend(extend: wire.Extend): void {
    this.#flush();
    this.link?.send({ channel: this.number, extend });
  }

  #resumeAfter(partition: number, offset: bigint): void {
    if (this.#options.ephemeral) this.hand.resumeAfter(partition, offset);
  }

  /** @internal A rejection gets no answer, so ask whether the group has a dead-letter stream. */
  nack(message: Message, options: NackOptions): void {
    const rejects = options.reject && message.state === "held";
    this.hand.nack(message, options);
    if (!rejects || takesRejections(this.#spec) || this.#isCheckingRejects) return;
    this.#isCheckingRejects = true;
    const describe = { kind: "group", name: this.#stream, group: this.#group } as const;
    void this.session.call({ describe }, "describeOk", {}).then(({ group }) => {
      this.#spec.dlq = group?.spec?.dlq;
      if (takesRejections(this.#spec) || this.end) return;
      this.abort(errorOf({ code: Code.BAD_CONFIG, detail: NO_DEAD_LETTERS }));
    }, () => { /* the message comes again, and its next rejection asks again */ })
      .finally(() => { this.#isCheckingRejects = false; });
  }

  /** @internal Acknowledges, or nacks if there are options, and waits until that is durable. */
  async confirm(message: Message, options?: NackOptions): Promise<void> {
    if (!options && this.hand.mustWait) {
      this.hand.ack(message);
      await this.hand.awaitPublishes(message);
    }
    if (this.#away) await this.#awaitReturn();
    const { link, number: channel, session } = this;
    const { position, state } = message;
    const seeks = this.#seeks, losses = this.#losses;
    const isAckedHere = state === "acked" && message.channel === channel
      && ![...this.hand.held.list(), ...this.queue].some((newer) => newer?.position === position);
    if (!link || (state !== "held" && (options || !isAckedHere))) {
      const isFenced = link && this.#spec.mode === "exclusive" && !this.#standing.isActive;
      throw new RailgunError(isFenced ? Code.FENCED : Code.NOT_DELIVERED,
        `offset ${message.offset} was given back or taken back, and is delivered again`);
    }
    const ack: wire.Ack = { sync: true, epoch: this.#standing.epoch };
    if (options) {
      ack.nacks = this.hand.takeNack(message, options);
    } else {
      this.hand.ack(message);
      ack.ranges = [{ first: position, last: position }];
    }
    this.#flush();
    if (this.#isStrict && options) this.hand.rewinding.add(message.partition);
    await new Promise<void>((resolve, reject) => {
      link.ask({ channel, ack }, session.clock.deadline(session.timeoutMs), (answer) => {
        if (answer instanceof RailgunError) return reject(answer);
        const code = answer.ackOk?.results?.find(
          (it) => it.code !== Code.ALREADY && it.first! <= position && it.last! >= position)?.code;
        const isSame = this.number === channel && this.#seeks === seeks;
        if (isSame && options && code && code !== Code.STALE_DELIVERY) { // it was not given back
          if (this.#losses === losses) { // else it may have come again since
            this.hand.held.add(message, session.clock.now);
          }
          this.hand.rewinding.delete(message.partition);
          this.changed();
        } else if (isSame && !code && (!options || options.reject) && this.#hasCopies) {
          this.#dropQueued((copy) => copy.position === position);
        }
        return code ? reject(errorOf({ code })) : resolve();
      });
    });
  }
}
