// Who a consumer is in its group, and what it tells the server when it comes back.
import type * as wire from "./generated/wire.js";

export class Standing {
  /** In an exclusive group: the last epoch in which it was active. */
  epoch: bigint | undefined;
  isActive = false;
  /** Names its member at the server, to which it can return. */
  token: bigint | undefined;
  #left: wire.Comeback = {};
  #identity: bigint | undefined;
  /** If the event loop is blocked until then, the server may rightly take the program for hung. */
  #hungAt = Infinity;

  constructor(private readonly random: () => bigint) {}

  /** While it stays the same, the server knows that the program has not crashed or hung. */
  get identity(): bigint {
    return this.#identity ??= this.random() | 1n;
  }

  get comeback(): wire.Comeback {
    return { ...this.#left, token: this.token };
  }

  /** The event loop runs. The next call must come within `withinMs`. */
  beat(withinMs: number): void {
    const now = performance.now();
    if (now > this.#hungAt) this.#identity = undefined;
    this.#hungAt = now + withinMs;
  }

  note({ type, epoch, token }: wire.GroupEvent): void {
    this.token = token ?? this.token;
    if (type === "active") this.epoch = epoch;
    if (type === "active" || type === "standby") this.isActive = type === "active";
  }

  detached(planned: boolean): void {
    if (this.epoch) this.#left = { epoch: this.isActive ? this.epoch : 0n, planned };
  }

  lose(): void {
    this.epoch = undefined;
    this.isActive = false;
  }
}
