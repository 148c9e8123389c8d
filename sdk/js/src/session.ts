// Keeps a client connected: chooses the node, reconnects, and lets requests wait meanwhile. Tells
// its parts (publishers, consumers, subscriptions) what happens to the connection.
import { Clock, TICK_MS } from "./clock.js";
import {
  Code, RailgunError, abortable, errorOf, ignore, malformed, notify, onAbort, positive,
} from "./errors.js";
import type { Frame, Hello, HelloOk } from "./generated/wire.js";
import { Link, type Platform } from "./link.js";
import {
  type Address, type Login, addressText, checkTokenIsSafe, orderOf, parseAddress,
} from "./login.js";
import { Scout } from "./scout.js";

export interface Abortable {
  /** Ends the wait with the signal's reason. What was started may still take effect. */
  signal?: AbortSignal;
}

export interface ConnectOptions extends Abortable {
  /** The name of your program, which the server shows. */
  name?: string;
  /** Instead of those in the connection string. */
  token?: string;
  namespace?: string;
  /** For trying all addresses once. Default: 5,000. */
  connectTimeoutMs?: number;
  /** For each call, reconnects included. Default: 10,000. */
  timeoutMs?: number;
  /** The connection is lost after three silent intervals. Default: 10,000. */
  heartbeatMs?: number;
  /** A publish gets the error AGAIN while its stream has so much unconfirmed. Default: 256 MiB. */
  bufferBytes?: number;
  /** The connection is lost or made again. Also called once if the token is refused then. */
  onState?: (state: { up: boolean; error?: RailgunError }) => void;
  /** Gets the exceptions of handlers, and the refusal of a `send`. Default: `console.error`. */
  onError?: (error: unknown) => void;
}

export interface Part {
  /** Send what can be sent, and end what is late. Called at each tick, and when a link is up. */
  pump?(): void;
  /** The node stops in `drainMs`. */
  leave?(drainMs: number): void;
  /** The connection has ended. Its open requests end after this. */
  lost?(error: RailgunError): void;
  /** Must the process stay alive for it? */
  isBusy(): boolean;
  /** It has sent a request to responders. */
  readonly awaitsReply?: boolean;
  /** It has records for the next connection. */
  readonly hasUnsent?: boolean;
  streams?(): Iterable<string>;
  /** The client closes. */
  close(): Promise<void>;
}

interface Leaving {
  link: Link;
  deadline: number;
  reason: RailgunError;
}

interface Waiter {
  deadline: number;
  start(link: Link): void;
  fail(error: unknown): void;
}

type Answer = Exclude<keyof Frame, "channel" | "corr" | "timeoutMs">;
const ADDRESSES_MAX = 32;
const WAITERS_MAX = 1 << 18;
const closed = () => new RailgunError(Code.CLOSED, "the client is closed");
/** A table of timers remembers message IDs for longer. */
const ID_KNOWN_MS = 60000;
/** These answers hold for the earlier copies of a request, too. */
const FINAL: number[] = [Code.NOT_FOUND, Code.BAD_REQUEST];

export class Session {
  readonly clock: Clock;
  readonly timeoutMs: number;
  /** Without the token: programs print consumers, and with them all public fields here. */
  readonly options: Omit<ConnectOptions, "token">;
  readonly parts = new Set<Part>();
  /** Functions that may have something to send as soon as the connection has more room. */
  readonly senders = new Set<() => void>();
  /** The limits of the last node. */
  hello: HelloOk = {};
  /** Who gets the frames of each channel of this connection. */
  readonly channels = new Map<number, (frame: Frame, size: number) => void>();
  lastChannel = 0;
  /** The requests that handlers have begun, and not answered yet, with their subscriptions. */
  readonly unanswered = new Map<object, Part>();
  /** The connection, while new work may be started on it. */
  link: Link | undefined;
  addresses: Address[];
  /** The address to try first. */
  preferred: Address | undefined;
  greetingMs = 0;
  /** It has sent a message to a topic, or a reply. */
  hasPosted = false;
  /** The first refusal of such a frame that neither `flush` nor `close` has thrown. */
  #refusal: RailgunError | undefined;
  #flushes = 0;
  readonly #outlasting = new Map<Link, Promise<void>>();
  /** The number of calls that pause before another try. */
  #pausing = 0;
  #login: Login;
  readonly #token: string | undefined;
  readonly #given: Address[];
  readonly #connectMs: number;
  readonly #heartbeatMs: number;
  /** Also those that are being opened. */
  readonly #links = new Set<Link>();
  readonly #waiters = new Set<Waiter>();
  readonly #scout = new Scout(this);
  #leaving: Leaving | undefined;
  #cluster = "";
  #upAt = 0;
  #failures = 0;
  #problem = "";
  #closing: Promise<void> | undefined;
  #isClosed = false;

  constructor(readonly platform: Platform, { token, ...options }: ConnectOptions) {
    this.options = options;
    this.#token = token;
    this.timeoutMs = positive("timeoutMs", options.timeoutMs, 10000);
    this.#connectMs = positive("connectTimeoutMs", options.connectTimeoutMs, 5000);
    this.#heartbeatMs = positive("heartbeatMs", options.heartbeatMs, 10000);
    this.#login = this.#readLogin();
    this.addresses = this.#given = orderOf(this.#login);
    this.clock = new Clock(platform.soon, () => this.#tick());
  }

  #readLogin(): Login {
    const login = this.platform.login();
    const { namespace = login.namespace } = this.options;
    return { ...login, token: this.#token ?? login.token, namespace };
  }

  /** The connection, also while its node stops. */
  get lastLink(): Link | undefined {
    return this.link ?? this.#leaving?.link;
  }

  checkOpen(): void {
    if (this.#closing) throw closed();
  }

  /** Why something could not be sent in time. */
  notSent(): RailgunError {
    if (this.#isClosed) return closed();
    return this.link ? new RailgunError(Code.OVERLOADED, "the server has taken no more in time")
      : new RailgunError(Code.CLOSED, `no node was reached in time: ${this.#problem}`);
  }

  report(error: unknown): void {
    notify(this.options.onError ?? console.error, error);
  }

  streamsInUse(): string[] {
    return [...this.parts].flatMap((part) => [...part.streams?.() ?? []]);
  }

  // --- connecting ---

  async connect(): Promise<void> {
    this.#pausing++;
    try {
      this.options.signal?.throwIfAborted();
      await abortable(this.#tryAll(), this.options.signal);
    } catch (error) {
      this.#stop();
      throw error;
    } finally {
      this.#pausing--;
    }
  }

  /** `greeted` is called before any further frame is read. */
  open(address: Address, waitMs: number, greeted: (link: Link) => void, streams?: string[]) {
    return new Promise<Link>((resolve, reject) => {
      if (this.#isClosed) throw closed();
      const { token, namespace } = this.#login;
      checkTokenIsSafe(this.#login, address);
      const hello: Hello = {
        versionMin: 1, versionMax: 1, client: this.options.name ?? "railgun.js", namespace, streams,
        heartbeatMs: this.#heartbeatMs, dropsCopies: true, readsGatewayFields: true,
        auth: token ? { mechanism: "token", data: new TextEncoder().encode(token) } : undefined,
      };
      this.#links.add(new Link({
        clock: this.clock,
        greeted: (link) => {
          const isForeign = !token && String(link.hello.cluster) !== this.#cluster;
          if (isForeign && !this.#given.includes(address)) {
            throw new RailgunError(Code.AUTH_FAILED, "a node of another cluster is here now");
          }
          resolve(link);
          greeted(link);
        },
        received: (link, frame, size) => this.#received(link, frame, size),
        freed: () => this.clock.later(this.#useRoom),
        closed: (link, error) => {
          reject(error);
          this.#lost(link, error);
        },
      }, this.platform, address, this.#login, hello, this.clock.deadline(waitMs)));
    });
  }

  async #tryAll(): Promise<void> {
    const first = Math.max(this.addresses.indexOf(this.preferred!), 0);
    const order = [...this.addresses.slice(first), ...this.addresses.slice(0, first)];
    const end = this.clock.now + this.#connectMs;
    const problems: string[] = [];
    let code: number = Code.CLOSED;
    this.preferred = undefined;
    for (const [index, address] of order.entries()) {
      const began = this.clock.now;
      const share = Math.max((end - began) / Math.min(order.length - index, 5), 500);
      try {
        await this.open(address, share, (link) => this.#up(link, began));
        return;
      } catch (thrown) {
        const error = thrown instanceof RailgunError ? thrown : malformed(String(thrown));
        problems.push(`${addressText(address)}: ${error.cause}`);
        // A refusal says more than that another node is down.
        if (code !== Code.AUTH_FAILED && error.code !== Code.CLOSED) code = error.code;
      }
    }
    this.#problem = problems.join("; ");
    throw new RailgunError(code, this.#problem);
  }

  async #reconnect(): Promise<void> {
    for (let isRefused = false; !this.#isClosed;) {
      if (this.#failures++ > 0) await this.clock.backOff(this.#failures - 2, 2000);
      try {
        this.#login = this.#readLogin();
      } catch {
        // the last credential is kept
      }
      const error = await this.#tryAll().catch((thrown: RailgunError) => thrown);
      if (!error) return;
      if (error.code === Code.AUTH_FAILED && !isRefused) {
        isRefused = true;
        notify(this.options.onState, { up: false, error });
      }
    }
  }

  #up(link: Link, began: number): void {
    if (this.#cluster) notify(this.options.onState, { up: true });
    this.link = link;
    this.hello = link.hello;
    this.#cluster = String(link.hello.cluster);
    this.#upAt = this.clock.now;
    this.greetingMs = this.#upAt - began;
    this.#learn(link, link.hello.peers);
    this.#pump();
  }

  #learn({ address }: Link, peers: string[] = []): void {
    if (address.port === 0) return; // a client of the Unix socket has its rights only there
    const all = new Map<string, Address>();
    const named = peers.flatMap((peer) => parseAddress(peer) ?? []);
    for (const each of [...this.#given, address, ...named, ...this.addresses]) {
      if (!all.has(addressText(each))) all.set(addressText(each), each);
    }
    this.addresses = [...all.values()].slice(0, this.#given.length + ADDRESSES_MAX);
  }

  #received(link: Link, frame: Frame, size: number): void {
    if (frame.channel) return this.channels.get(frame.channel)?.(frame, size);
    if (frame.peers) {
      this.#learn(link, frame.peers.peers);
      if (frame.peers.cutOff && link === this.link) this.#scout.cutOff(link, frame.peers.cutOff);
    } else if (frame.goAway) {
      const { peers, deadlineMs = 0, reason } = frame.goAway;
      this.#learn(link, peers);
      // At its deadline, the server ends open requests itself. Wait for these results.
      const waitMs = Math.min(deadlineMs, this.timeoutMs) + 1000;
      this.leave(deadlineMs, waitMs, new RailgunError(Code.GOING_AWAY, reason));
    }
  }

  /** Finishes what is open on this connection, and then moves to another node. */
  leave(drainMs: number, waitMs: number, reason: RailgunError): void {
    if (!this.link) return;
    this.#leaving = { link: this.link, deadline: this.clock.deadline(waitMs), reason };
    this.link = undefined;
    this.#problem = reason.cause;
    for (const part of this.parts) part.leave?.(Math.max(drainMs, 1));
  }

  #lost(link: Link, error: RailgunError): void {
    this.#links.delete(link);
    if (link !== this.lastLink) return;
    this.link = this.#leaving = undefined;
    this.#problem = `${addressText(link.address)}: ${error.cause}`;
    for (const part of this.parts) part.lost?.(error);
    this.channels.clear();
    if (this.#isClosed) return;
    notify(this.options.onState, { up: false, error });
    const isBad = error.code === Code.GOING_AWAY || error.code === Code.HEARTBEAT_LOST;
    const own = this.addresses.findIndex((each) => addressText(each) === addressText(link.address));
    this.preferred ??= this.addresses[own + Number(isBad)];
    if (this.clock.now - this.#upAt >= 1000) this.#failures = 0;
    void this.#reconnect();
  }

  // --- work ---

  #pump(): void {
    this.#startWaiters();
    for (const part of this.parts) part.pump?.();
    this.#checkLeaving();
  }

  /** Runs after all input, so its cost must not grow with the number of parts. */
  readonly #useRoom = (): void => {
    this.#startWaiters();
    for (const send of this.senders) send();
    this.#checkLeaving();
  };

  #startWaiters(): void {
    for (const waiter of this.#waiters) {
      if (!this.link?.hasRoom) break;
      this.#waiters.delete(waiter);
      waiter.start(this.link);
    }
  }

  #checkLeaving(): void {
    const leaving = this.#leaving;
    if (leaving) this.#confirm(leaving.link);
    if (leaving && (!leaving.link.isWaiting || this.clock.now >= this.#staysUntil(leaving))) {
      leaving.link.close(leaving.reason);
    }
  }

  /**
   * Replies can come only on this connection, and a node that stops waits for them. But other work,
   * which needs the next connection, must not run out of time.
   */
  #staysUntil({ deadline, reason }: Leaving): number {
    const parts = [...this.parts];
    if (reason.code !== Code.GOING_AWAY || !parts.some((it) => it.awaitsReply)) return deadline;
    const hasWork = this.#waiters.size > 0 || parts.some((it) => it.hasUnsent);
    return hasWork ? deadline + this.timeoutMs / 2 : Infinity;
  }

  /** The connection must stay until acknowledgements and topics' messages have arrived. */
  #confirm(link: Link): void {
    if (link.unconfirmed) this.#flushPing(link, ignoreAnswer);
  }

  /** The Pong shows that all before it has arrived, and has the server's first refusal. */
  #flushPing(link: Link, done: (error?: RailgunError) => void): void {
    link.unconfirmed = false;
    link.ask({ ping: { flushes: true } }, this.clock.deadline(this.timeoutMs), (answer) => {
      if (answer instanceof RailgunError) return done(answer);
      const refused = answer.pong?.refused;
      if (refused && !this.#refusal) {
        const { code, cause } = errorOf(refused);
        this.#refusal = new RailgunError(code,
          `a message to a topic, or a reply, was refused: ${cause}`, refused);
        if (this.#flushes === 0) this.report(this.#refusal); // the program may never flush
      }
      done();
    });
  }

  /** Waits for all frames so far. Resolves to the error if the server has not confirmed them. */
  async #confirmAll(): Promise<unknown> {
    this.#flushes++;
    const failure = await new Promise<unknown>((resolve) => {
      const ping = (link: Link) => this.#flushPing(link, resolve);
      const deadline = this.clock.deadline(this.timeoutMs);
      if (this.#waiters.size > 0) this.whenReady(deadline, ping, resolve);
      else if (this.lastLink) ping(this.lastLink);
      else resolve(undefined);
      this.clock.wake();
    });
    this.#flushes--;
    return failure;
  }

  /** Waits until the server has got all messages to topics and all replies. */
  async flushPosts(): Promise<void> {
    const failure = this.hasPosted ? await this.#confirmAll() : undefined;
    this.throwRefusal();
    if (failure) throw failure;
  }

  /** Throws why the server has refused a message or a reply, once. */
  throwRefusal(): void {
    const refusal = this.#refusal;
    this.#refusal = undefined;
    if (refusal) throw refusal;
  }

  #tick(): boolean {
    const { now } = this.clock;
    for (const link of this.#links) link.tick(now);
    for (const waiter of this.#waiters) {
      if (now < waiter.deadline) continue;
      this.#waiters.delete(waiter);
      waiter.fail(this.notSent());
    }
    this.#pump();
    if (this.link) this.#confirm(this.link);
    if (this.link) this.#scout.tick(this.link, now, this.channels.size > 0);
    return this.#pausing > 0 || this.#waiters.size > 0 || this.lastLink?.isWaiting === true
      || [...this.parts].some((part) => part.isBusy());
  }

  /**
   * Calls `start` when there is a connection with room: now if possible, and in the order of
   * calling. Otherwise, or if `start` throws, calls `fail`. Returns a function that cancels both.
   */
  whenReady(deadline: number, start: Waiter["start"], fail: Waiter["fail"]): () => void {
    const waiter = { deadline, fail, start: (link: Link) => {
      try {
        start(link);
      } catch (error) {
        fail(error);
      }
    } };
    if (this.#isClosed) fail(closed());
    else if (this.#waiters.size === 0 && this.link?.hasRoom) waiter.start(this.link);
    else if (this.#waiters.size >= WAITERS_MAX) fail(new RailgunError(Code.AGAIN, "too many wait"));
    else this.#waiters.add(waiter);
    this.clock.wake();
    return () => this.#waiters.delete(waiter);
  }

  #ask(frame: Frame, deadline: number, marginMs: number, signal?: AbortSignal): Promise<Frame> {
    let cancel = ignore;
    let stopListening = ignore;
    return new Promise<Frame>((resolve, reject) => {
      signal?.throwIfAborted();
      stopListening = onAbort(signal, () => reject(signal?.reason));
      let forget = ignore;
      const withdraw = this.whenReady(deadline, (link) => {
        const leftMs = deadline - TICK_MS - this.clock.now;
        const timeoutMs = Math.min(Math.max(Math.floor(leftMs - marginMs), 1), 2 ** 31);
        const corr = link.ask(marginMs > 0 ? { timeoutMs, ...frame } : frame, deadline,
          (answer) => answer instanceof RailgunError ? reject(answer) : resolve(answer));
        forget = () => link.forget(corr);
      }, reject);
      cancel = () => (withdraw(), forget());
    }).finally(() => (cancel(), stopListening()));
  }

  /**
   * Sends a request until it succeeds or its time is over. After an unknown outcome it is sent
   * again unless `once` is set. `hasId`: it is a change that a message ID makes count once.
   */
  async call<K extends Answer>(
    frame: Frame, answer: K,
    how: Abortable & { once?: boolean; hasId?: boolean; waitMs?: number } = {},
  ): Promise<NonNullable<Frame[K]>> {
    let deadline = this.clock.deadline(this.timeoutMs + (how.waitMs ?? 0));
    let unknown: RailgunError | undefined; // a later refusal must not hide it
    // The server gets less time for a change, so that its answer arrives: only the server knows
    // whether anything was done. It does not begin the change after that time.
    const isChange = how.once === true || frame.ensure !== undefined;
    const marginMs = isChange ? Math.min(this.timeoutMs / 10, 1000) : 0;
    for (let attempt = 0; ; attempt++) {
      const began = this.clock.now;
      try {
        this.checkOpen();
      } catch (error) {
        throw unknown ?? error;
      }
      try {
        const body = (await this.#ask(frame, deadline, marginMs, how.signal))[answer];
        if (body) return body;
        throw malformed(`the answer is no ${answer}`);
      } catch (error) {
        if (!(error instanceof RailgunError) || FINAL.includes(error.code)) throw error;
        if ((how.hasId || isChange) && error.outcomeUnknown) unknown = error;
        if (how.hasId && error.outcomeUnknown) deadline = Math.min(deadline, began + ID_KNOWN_MS);
        const mayRepeat = error.outcomeUnknown ? !how.once
          : error.temporary && error.code !== Code.CORRUPT;
        const pauseMs = error.details.retryAfterMs ?? 0;
        if (!mayRepeat && isChange) throw error;
        const isLate = this.clock.now + pauseMs + 500 + 2 * marginMs >= deadline;
        if (!mayRepeat || isLate) throw unknown ?? error;
        await Promise.all([this.pause(pauseMs), this.#stayFor(this.clock.backOff(attempt, 500))]);
      }
    }
  }

  /** Sleeps within a call that the program awaits. The process stays alive meanwhile. */
  pause(ms: number): Promise<void> {
    return this.#stayFor(this.clock.sleep(ms));
  }

  async #stayFor(sleep: Promise<void>): Promise<void> {
    this.#pausing++;
    this.clock.wake();
    await sleep;
    this.#pausing--;
  }

  // --- closing ---

  close(): Promise<void> {
    return this.#closing ??= (async () => {
      await Promise.all([...this.parts].map((part) => part.close()));
      const until = this.clock.deadline(this.timeoutMs);
      while (this.unanswered.size > 0 && this.clock.now < until) {
        await new Promise((resolve) => setTimeout(resolve, 10));
      }
      await this.#confirmAll();
      this.#stop();
    })();
  }

  /** If the client is closed, the connection stays until `work` is done. */
  outlast(link: Link, work: Promise<void>): void {
    const all = Promise.all([this.#outlasting.get(link), work]).then(() => {
      if (this.#outlasting.get(link) !== all) return;
      this.#outlasting.delete(link);
      if (this.#isClosed) link.close(closed());
    });
    this.#outlasting.set(link, all);
  }

  #stop(): void {
    this.#isClosed = true;
    this.clock.stop();
    for (const link of this.#links) {
      if (!this.#outlasting.has(link)) {
        link.close(closed());
      } else {
        link.endRequests(closed());
        this.#lost(link, closed());
      }
    }
    for (const waiter of this.#waiters) waiter.fail(closed());
    this.#waiters.clear();
  }
}

/** Unlike with `ignore`, the link waits for the answer. */
function ignoreAnswer(): void {}
