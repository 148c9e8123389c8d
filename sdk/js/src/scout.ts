// Looks for a better node, on connections of its own: if the client's node has fallen silent, or
// does not reach the leader of a stream. A missing Pong alone proves nothing, because a busy node
// may not read the connection.
import { Code, RailgunError } from "./errors.js";
import type { Link } from "./link.js";
import type { Address } from "./login.js";
import type { Session } from "./session.js";

const QUIET_MS = 1000;
const ASKED_AT_ONCE = 4;
const MOVE_MS = 250;

export class Scout {
  #isSearching = false;
  #pingedAt = -1;
  #searchAt = 0;
  #turn = 0;
  /** Streams that some node has not reached lately, and when that was reported. */
  readonly #missed = new Map<string, number>();

  constructor(private readonly session: Session) {}

  /** `isNeeded`: the client has consumers or subscriptions. */
  tick(link: Link, now: number, isNeeded: boolean): void {
    if (this.session.addresses.length < 2 || !link.hello.node) return;
    if (this.#pingedAt <= link.receivedAt) {
      const quietMs = link.isWaiting ? QUIET_MS : isNeeded ? 2 * QUIET_MS : Infinity;
      if (now - link.receivedAt < quietMs) return;
      this.#pingedAt = now;
      link.send({ ping: {} });
    } else if (now >= this.#pingedAt + QUIET_MS) {
      this.#search(() => this.#findLive(link));
    }
  }

  cutOff(link: Link, streams: string[]): void {
    const { now } = this.session.clock;
    for (const stream of streams) this.#missed.set(stream, now);
    for (const [stream, at] of this.#missed) if (at < now - 60000) this.#missed.delete(stream);
    // Earlier reports count, too. Otherwise the client could return to the node that made them.
    const asked = new Set([...streams, ...this.#missed.keys(), ...this.session.streamsInUse()]);
    this.#search(() => this.#findReaching(link, [...asked].slice(0, 64), streams.length));
  }

  #search(search: () => Promise<void>): void {
    if (this.#isSearching || this.session.clock.now < this.#searchAt) return;
    this.#isSearching = true;
    void search().finally(() => {
      this.#isSearching = false;
      this.#searchAt = this.session.clock.now + QUIET_MS;
    });
  }

  /** Returns a closed link, which has the node's greeting; or why there is none. */
  async #ask(address: Address, streams?: string[]): Promise<Link | RailgunError> {
    const waitMs = Math.min(Math.max(3 * this.session.greetingMs, QUIET_MS), 5000);
    const close = (link: Link) => link.close(new RailgunError(Code.CLOSED));
    return this.session.open(address, waitMs, close, streams).catch((e: RailgunError) => e);
  }

  /** Some other nodes that answer. Each call asks the next ones. */
  async #askOthers(link: Link, streams?: string[]): Promise<Link[]> {
    const others = this.session.addresses.filter((address) => address !== link.address);
    const asked = others.slice(0, ASKED_AT_ONCE).map(() => others[this.#turn++ % others.length]);
    const answers = await Promise.all(asked.map((address) => this.#ask(address, streams)));
    return answers.filter((answer): answer is Link => !(answer instanceof RailgunError));
  }

  async #findLive(link: Link): Promise<void> {
    const pingedAt = this.#pingedAt;
    const [own, live] = await Promise.all([this.#ask(link.address), this.#askOthers(link)]);
    if (!(own instanceof RailgunError)) live.push(own); // a load balancer may have chosen another
    else if (own.code !== Code.CLOSED) return; // it has refused, so it lives
    if (link.receivedAt >= pingedAt || live.some((it) => it.hello.node === link.hello.node)) return;
    if (live.length === 0 || link.error) return;
    this.session.preferred = live[0].address;
    link.close(new RailgunError(Code.HEARTBEAT_LOST, "this node is silent, and another answers"));
  }

  async #findReaching(link: Link, streams: string[], missed: number): Promise<void> {
    const reach = (node: Link) => node.hello.reached ?? 0;
    const best = (await this.#askOthers(link, streams))
      .filter((other) => other.hello.node !== link.hello.node)
      .sort((a, b) => reach(b) - reach(a)).at(0);
    if (!best || reach(best) === 0) return;
    // The own node is asked last, so that a leader that is elected meanwhile causes no move.
    const own = await this.#ask(link.address, streams);
    const isOwn = "hello" in own && own.hello.node === link.hello.node;
    if ((isOwn ? reach(own) : streams.length - missed) >= reach(best)) return;
    if (this.session.link !== link) return;
    this.session.preferred = best.address;
    this.session.leave(MOVE_MS, MOVE_MS,
      new RailgunError(Code.NO_QUORUM, "this node is cut off from the leader of a stream"));
  }
}
