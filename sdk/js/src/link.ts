// One connection to one node: greeting, requests and their answers, the publish window, heartbeats.
// Ends each request exactly once.
import type { Clock } from "./clock.js";
import { FrameReader, Writer, encodeFrame } from "./codec.js";
import { Code, RailgunError, errorOf, ignore, malformed } from "./errors.js";
import type { Frame, Hello, HelloOk } from "./generated/wire.js";
import { type Address, type Login, addressText } from "./login.js";
import { ServerClock } from "./server_clock.js";

export interface Transport {
  write(bytes: Uint8Array): void;
  /** Bytes that are not passed to the system yet. */
  backlog(): number;
  /** `reset`: discard what is not sent. If a cut link is mended, it would arrive late. */
  close(reset: boolean): void;
}

export interface TransportEvents {
  /** The server is verified: Hello may be sent. */
  open: () => void;
  data: (bytes: Uint8Array) => void;
  drain: () => void;
  close: (error: RailgunError) => void;
}

/** What differs between Node.js and browsers. */
export interface Platform {
  /** Called before each round of attempts, because a file may have a new token. */
  login(): Login;
  /** Calls no event before it returns. */
  dial(address: Address, login: Login, events: TransportEvents): Transport;
  soon: (task: () => void) => void;
  random(): bigint;
  drainOnSigterm?: (work: () => Promise<void>, drain: () => Promise<unknown>) => Promise<void>;
  /** Calls the listener when the process ends. Returns the function that stops listening. */
  onEnd?: (listener: (hasFailed: boolean) => void) => () => void;
  /** See thrown.ts. */
  watchExceptions?: () => Promise<() => string | undefined>;
}

/** Gets the answer, or why there is none. An Error frame comes as an error. */
export type Done = (answer: Frame | RailgunError) => void;

export interface LinkOwner {
  clock: Clock;
  greeted(link: Link): void;
  /** A frame that answers no request. */
  received(link: Link, frame: Frame, size: number): void;
  /** There may be room to send more. */
  freed(link: Link): void;
  closed(link: Link, error: RailgunError): void;
}

interface OpenRequest {
  done: Done;
  deadline: number;
  bytes: number;
  /** By `performance.now()`. */
  sentAt: number;
}

const FLUSH_BYTES = 64 << 10;
/** If handlers keep the event loop busy, their replies must not wait until all have ended. */
const FLUSH_MS = 5;
const BACKLOG_MAX = 4 << 20;
/** The server stops reading at 16,384 open requests. */
const REQUESTS_MAX = 12288;

export class Link {
  hello: HelloOk = {};
  error: RailgunError | undefined;
  /** When bytes came last, by the clock. */
  receivedAt: number;
  /** Frames without an answer were sent, and it is not known yet that they have arrived. */
  unconfirmed = false;
  frameMax = 1 << 20;
  window = 0;
  /** The bytes that count in the window. */
  unanswered = 0;
  rate = Infinity;
  readonly serverClock = new ServerClock(() => this.ask({ ping: {} }, Infinity, ignore));
  #rateFreeAt = 0;
  #isGreeted = false;
  #sentAt = performance.now();
  #flushAt = 0;
  #lastCorr = 0;
  #out = new Writer();
  readonly #in = new FrameReader();
  readonly #requests = new Map<number, OpenRequest>();
  readonly #transport: Transport;
  readonly #silences = new Map<object, number>();

  constructor(
    private readonly owner: LinkOwner, private readonly platform: Platform,
    readonly address: Address, login: Login, hello: Hello,
    private readonly greetingDeadline: number,
  ) {
    this.receivedAt = owner.clock.now;
    this.#transport = platform.dial(address, login, {
      open: () => this.#guard(() => this.send({ corr: ++this.#lastCorr, hello })),
      data: (bytes) => this.#guard(() => this.#receive(bytes)),
      drain: () => owner.freed(this),
      close: (error) => this.close(error),
    });
  }

  #guard(work: () => void): void {
    try {
      if (!this.error) work();
    } catch (error) {
      this.close(error instanceof RailgunError ? error : malformed(String(error)));
    }
  }

  /** Throws if the frame is invalid or too large. */
  send(frame: Frame): void {
    if (this.error) return;
    const isFirst = this.#out.size === 0;
    encodeFrame(this.#out, frame, this.frameMax);
    this.#sentAt = performance.now();
    if (isFirst) this.#flushAt = this.#sentAt + FLUSH_MS;
    if (this.#out.size >= FLUSH_BYTES || this.#sentAt >= this.#flushAt) this.flush();
    else this.owner.clock.later(this.flush);
  }

  /** Passes the frames to the system now, as far as it takes them. */
  readonly flush = (): void => {
    if (this.#out.size === 0 || this.error) return;
    this.#transport.write(this.#out.view().slice());
    this.#out.size = 0;
    if (this.#out.bytes.length > 1 << 20) this.#out = new Writer();
  };

  /** Resolves when the system has all frames, or after 20 ms: the process may end then. */
  async written(): Promise<void> {
    const until = performance.now() + 20;
    this.flush();
    while (!this.error && this.#transport.backlog() > 0 && performance.now() < until) {
      await new Promise<void>(this.platform.soon);
    }
  }

  /** A handler of `who` may block heartbeats for so long. Returns whether that is news. */
  expectSilence(who: object, ms: number): boolean {
    if (ms === (this.#silences.get(who) ?? 0)) return false;
    if (ms > 0) this.#silences.set(who, ms);
    else this.#silences.delete(who);
    this.send({ ping: { patienceMs: Math.max(0, ...this.#silences.values()) } });
    return true;
  }

  /** `bytes` count in the publish window. Returns the request's number. Throws as `send` does. */
  ask(frame: Frame, deadline: number, done: Done, bytes = 0): number {
    const corr = ++this.#lastCorr;
    const sentAt = performance.now();
    this.send({ corr, ...frame });
    this.#requests.set(corr, { done, deadline, bytes, sentAt });
    this.unanswered += bytes;
    if (bytes > 0 && this.rate < Infinity) {
      this.#rateFreeAt = Math.max(this.#rateFreeAt, performance.now() - 200)
        + bytes * 1000 / this.rate;
    }
    return corr;
  }

  /** Nobody waits for this request any more. Its bytes count until the server answers. */
  forget(corr: number): void {
    const request = this.#requests.get(corr);
    if (request?.bytes) Object.assign(request, { done: ignore, deadline: Infinity });
    else this.#requests.delete(corr);
  }

  get isWaiting(): boolean {
    for (const request of this.#requests.values()) if (request.done !== ignore) return true;
    return false;
  }

  get isWritable(): boolean {
    return this.#transport.backlog() < BACKLOG_MAX;
  }

  get hasRoom(): boolean {
    return this.#requests.size < REQUESTS_MAX && this.isWritable;
  }

  fitsWindow(bytes: number): boolean {
    const after = this.unanswered + bytes;
    return after <= this.window && this.#requests.size < REQUESTS_MAX && (this.rate === Infinity
      || (performance.now() >= this.#rateFreeAt && (after <= this.rate || after === bytes)));
  }

  #receive(bytes: Uint8Array): void {
    this.receivedAt = this.owner.clock.now;
    for (const [frame, size] of this.#in.read(bytes)) {
      if (this.#isGreeted) this.#take(frame, size);
      else this.#takeGreeting(frame);
      if (this.error) return;
    }
    this.owner.freed(this);
    this.#pingIfQuiet(); // the timers of a hidden page may be too slow for that
  }

  #takeGreeting({ helloOk, error }: Frame): void {
    if (!helloOk) throw error ? errorOf(error) : malformed("the server has not answered Hello");
    if ((helloOk.version ?? 1) !== 1) throw new RailgunError(Code.VERSION);
    if (!helloOk.takesJobs) { // such a server would silently ignore fields that it does not know
      throw new RailgunError(Code.VERSION,
        "the server is older than version 0.5.0: upgrade the server first");
    }
    this.#isGreeted = true;
    this.hello = helloOk;
    this.serverClock.observe(helloOk.clockMs);
    this.frameMax = this.#in.frameMax = Math.min(helloOk.frameMax || 8 << 20, 64 << 20);
    this.window = helloOk.publishWindow ?? this.frameMax;
    this.rate = helloOk.publishRate || Infinity;
    this.owner.greeted(this);
  }

  #take(frame: Frame, size: number): void {
    if (frame.ping) return this.send({ corr: frame.corr, pong: frame.ping });
    if (frame.pong) {
      this.serverClock.observe(frame.pong.clockMs, this.#requests.get(frame.corr ?? 0)?.sentAt);
    }
    this.window = (frame.publishOk ?? frame.txnOk)?.publishWindow ?? this.window;
    if (frame.corr) {
      const request = this.#requests.get(frame.corr);
      if (!frame.result?.more) {
        this.#requests.delete(frame.corr);
        this.unanswered -= request?.bytes ?? 0;
      }
      request?.done(frame.error ? errorOf(frame.error) : frame);
    } else if (frame.channel) {
      this.owner.received(this, frame, size);
    } else if (frame.error) {
      throw errorOf(frame.error);
    } else if (frame.credit) {
      this.window = frame.credit.bytes ?? 0;
      this.rate = frame.credit.publishRate || Infinity;
    } else {
      this.owner.received(this, frame, size);
    }
  }

  get #heartbeatMs(): number {
    return Math.max(this.hello.heartbeatMs || 10000, 50);
  }

  #pingIfQuiet(): void {
    if (this.#isGreeted && performance.now() - this.#sentAt >= this.#heartbeatMs) {
      this.send({ ping: {} });
    }
  }

  tick(now: number): void {
    if (!this.#isGreeted) {
      if (now >= this.greetingDeadline) this.close(new RailgunError(Code.CLOSED, "no answer"));
      return;
    }
    if (now - this.receivedAt > 3 * this.#heartbeatMs) {
      return this.close(new RailgunError(Code.HEARTBEAT_LOST));
    }
    this.#pingIfQuiet();
    for (const [corr, { done, deadline }] of this.#requests) {
      if (now < deadline) continue;
      this.forget(corr);
      done(new RailgunError(Code.TIMEOUT, `no answer in time from ${addressText(this.address)}`));
    }
  }

  /** Open requests end with TIMEOUT, after the owner has been told. */
  close(error: RailgunError): void {
    if (this.error) return;
    this.error = error;
    this.#transport.close(error.code === Code.HEARTBEAT_LOST);
    this.owner.closed(this, error);
    this.endRequests(error);
  }

  endRequests(error: RailgunError): void {
    const lost = new RailgunError(Code.TIMEOUT,
      `the connection to ${addressText(this.address)} has ended before the answer: ${error.cause}`);
    for (const [corr, { done }] of this.#requests) {
      this.#requests.delete(corr);
      done(lost);
    }
  }
}
