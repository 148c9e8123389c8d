// Sends the transactions of one consumer in order. Must never send one twice. After a failure it
// nacks the messages, because the server lets the consumer keep them.
import { Writer } from "./codec.js";
import { Code, RailgunError, checkName, checkOptions, usage } from "./errors.js";
import type * as wire from "./generated/wire.js";
import type { Link } from "./link.js";
import { type Message, rangesOf } from "./message.js";
import { type NewRecord, RECORD_FIELDS, checkPriority, encodeRecord } from "./records.js";
import type { Session } from "./session.js";
import { type When, encodeCancel, encodeTimer, tableOf } from "./timers.js";

/** A record that a transaction publishes. */
export interface Output extends NewRecord {
  stream: string;
  /** Publishes it later, as `schedule` does. */
  timer?: When | undefined;
}

/** Among the outputs: removes the timer of this name if it still waits. */
export interface CancelTimer {
  stream: string;
  cancel: string;
}

interface Owner {
  /** Sends earlier acknowledgements. Returns nothing unless the consumer is attached. */
  route(): { link: Link; channel: number; epoch?: bigint } | undefined;
  isStrict(): boolean;
  /** It has no route now, but may keep its messages. */
  isAway(): boolean;
  changed(): void;
  giveBack(messages: Message[], nack: wire.Nack): void;
  done(messages: Message[]): void;
}

interface Commit {
  messages: Message[];
  outputs: wire.Output[];
  size: number;
  deadline: number;
  settle(error?: RailgunError): void;
}

const OUTPUT_FIELDS = { ...RECORD_FIELDS, stream: 1, timer: 1 } as const;
const SENT_MAX = 256;
/** The consumer gives the program no further message while so much is not answered. */
const OPEN_BYTES_MAX = 4 << 20;
const TAKEN_BACK: number[] = [
  Code.STALE_DELIVERY, Code.NOT_DELIVERED, Code.CHANNEL, Code.TIMEOUT, Code.CLOSED,
];

function nackAfter(error: RailgunError): wire.Nack {
  const isFenced = error.code === Code.FENCED && error.details.output === undefined;
  if (isFenced || TAKEN_BACK.includes(error.code)) return { delayMs: 0, noCount: true };
  if (error.temporary || error.code === Code.QUOTA) return { delayMs: 1000, noCount: true };
  return { reason: `the commit failed: ${error.codeName}` };
}

/** The usual remedy of these errors is to repeat the call. */
function withAdvice(error: RailgunError): RailgunError {
  if (!error.outcomeUnknown && !error.temporary) return error;
  const outcome = error.outcomeUnknown ? "either the transaction has happened or its" : "its";
  return new RailgunError(error.code, error.cause, error.details,
    `never repeat a commit: take the next message; ${outcome} messages come again`);
}

/** Gives back the messages of a commit that cannot be sent, so that nothing acknowledges them. */
export function refuse(messages: Message[], error: unknown): void {
  const { delayMs, noCount, reason } = nackAfter(error instanceof RailgunError ? error : usage(""));
  for (const message of messages) message.nack({ delayMs, uncounted: noCount, reason });
}

export class Committer {
  readonly #queue = new Set<Commit>();
  readonly #open = new Set<Promise<void>>();
  #sent = 0;
  #bytes = 0;
  #failed: [Message[], wire.Nack][] = [];

  constructor(private readonly session: Session, private readonly owner: Owner) {}

  get isBusy(): boolean {
    return this.#open.size > 0;
  }

  /** Should the consumer wait before it shows the next message? */
  get holdsBack(): boolean {
    return this.#bytes >= OPEN_BYTES_MAX || this.#failed.length > 0;
  }

  /** `messages` are sorted. */
  commit(messages: Message[], records: Iterable<Output | CancelTimer>): Promise<void> {
    if (!records?.[Symbol.iterator]) throw usage("the outputs must be [{ stream, payload }, ...]");
    const batches = new Map<string, Writer>();
    for (const record of records as Iterable<Output & CancelTimer>) {
      const isTimer = record.timer != null || record.cancel != null;
      if (record.cancel == null) checkOptions<Output>(record, OUTPUT_FIELDS, "output's field");
      else checkOptions<CancelTimer>(record, { stream: 1, cancel: 1 }, "output's field");
      checkPriority(record);
      const stream = isTimer ? tableOf(checkName("stream", record.stream)) : record.stream;
      if (!batches.has(stream)) batches.set(checkName("stream", stream), new Writer());
      const out = batches.get(stream)!;
      if (!isTimer) encodeRecord(out, record.payload, record);
      else if (record.timer) encodeTimer(this.session, out, record.payload, record, record.timer);
      else encodeCancel(out, record.cancel);
    }
    const outputs = [...batches].map(([stream, batch]) => ({ stream, batch: batch.view() }));
    const size = outputs.reduce((sum, { stream, batch }) => sum + stream.length + batch.length + 16,
      64 + 24 * rangesOf(messages).length);
    const held = messages.filter((message) => message.state === "held");
    const deadline = this.session.clock.deadline(this.session.timeoutMs);
    for (const message of held) message.state = "committing";
    let settle!: Commit["settle"];
    const result = new Promise<void>((resolve, reject) => {
      settle = (error) => {
        this.#open.delete(result);
        this.#bytes -= size;
        if (error) this.#failed.push([held, nackAfter(error)]);
        else this.owner.done(held);
        this.owner.changed();
        this.session.clock.later(this.pump);
        return error ? reject(withAdvice(error)) : resolve();
      };
    });
    this.#open.add(result);
    this.#bytes += size;
    if (held.length < messages.length) settle(stale());
    else this.#queue.add({ messages, outputs, size, deadline, settle });
    this.session.clock.later(this.pump);
    return result;
  }

  readonly pump = (): void => {
    for (const commit of this.#queue) {
      if (this.owner.isAway() && this.session.clock.now < commit.deadline) break;
      const route = this.owner.route();
      const { frameMax = 0, hello = {} } = route?.link ?? {};
      let error: RailgunError | undefined;
      if (!route || commit.messages.some(({ state }) => state !== "committing")) error = stale();
      else if (this.session.clock.now >= commit.deadline) error = this.session.notSent();
      else if (commit.size > Math.min(frameMax, hello.publishWindow || Infinity)) {
        error = new RailgunError(Code.TOO_LARGE, "the outputs are larger than the server's frames");
      } else if (this.#sent >= SENT_MAX || !route.link.fitsWindow(commit.size)) break;
      this.#queue.delete(commit);
      if (error) commit.settle(error);
      else this.#send(commit, route!);
    }
    // In strict order, a nack returns all later messages without counting them. So the commit at
    // fault comes first, and all wait for the open commits: the group rewinds once.
    if (!this.owner.isStrict() || this.#open.size === 0) {
      const failed = this.#failed.splice(0);
      failed.sort((a, b) => Number(a[1].noCount ?? false) - Number(b[1].noCount ?? false));
      for (const [messages, nack] of failed) this.owner.giveBack(messages, nack);
      if (failed.length > 0) this.owner.changed();
    }
  };

  #send(commit: Commit, { link, channel, epoch }: NonNullable<ReturnType<Owner["route"]>>): void {
    const { messages, outputs, deadline, size } = commit;
    this.#sent++;
    const txn = { ranges: rangesOf(messages), epoch, outputs, wholeTopic: true };
    link.ask({ channel, txn }, deadline, (answer) => {
      this.#sent--;
      if (!(answer instanceof RailgunError)) {
        return commit.settle(answer.txnOk ? undefined : new RailgunError(Code.TIMEOUT));
      }
      const target = outputs[answer.details.output ?? -1]?.stream;
      commit.settle(!target ? answer
        : new RailgunError(answer.code, `output to ${target}: ${answer.cause}`, answer.details));
    }, size);
  }

  /** Waits for the open commits, and gives the messages of failed ones back. */
  async flush(): Promise<void> {
    await Promise.allSettled(this.#open);
    this.pump();
  }
}

function stale(): RailgunError {
  return new RailgunError(Code.STALE_DELIVERY, "a message is settled, or was taken back");
}
