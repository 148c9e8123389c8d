// Sends the transactions of one consumer in order. Must never send one twice. After a failure it
// nacks the messages, because the server lets the consumer keep them.
import { type IfOffset, recordsOfAppend } from "./append.js";
import { type Data, Writer, encode } from "./codec.js";
import { Code, RailgunError, checkName, checkOptions, tooOld, usage } from "./errors.js";
import type * as wire from "./generated/wire.js";
import type { Link } from "./link.js";
import { type Message, rangesOf } from "./message.js";
import {
  type NewRecord, RECORD_FIELDS, checkBatchSize, checkPriority, encodeRecord,
} from "./records.js";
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

/**
 * Among the outputs: records for one key, as in `Stream.append`. A commit may have one append, and
 * no other output to that stream. After a conflict, the commit's messages come again at once.
 */
export interface Append extends IfOffset {
  stream: string;
  key: Data;
  records: Iterable<Data | NewRecord>;
}

export type AnyOutput = Output | CancelTimer | Append;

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

/** The errors of commits whose append has found its key at another offset. */
const conflicts = new WeakSet<object>();

export const isConflict = (error: unknown): boolean => conflicts.has(error as object);

function nackAfter(error: RailgunError): wire.Nack {
  const isFenced = error.code === Code.FENCED && error.details.output === undefined;
  if (isFenced || error.code === Code.WRONG_OFFSET || TAKEN_BACK.includes(error.code)) {
    return { delayMs: 0, noCount: true };
  }
  if (error.temporary || error.code === Code.QUOTA) return { delayMs: 1000, noCount: true };
  return { reason: `the commit failed: ${error.codeName}` };
}

/** The usual remedy of these errors is to repeat the call. */
function withAdvice(error: RailgunError): RailgunError {
  const hasConflict = error.code === Code.WRONG_OFFSET;
  if (!error.outcomeUnknown && !error.temporary && !hasConflict) return error;
  const outcome = error.outcomeUnknown ? "either the transaction has happened or its" : "its";
  const advised = new RailgunError(error.code, error.cause, error.details,
    `never repeat a commit: take the next message; ${outcome} messages come again`);
  if (hasConflict) conflicts.add(advised);
  return advised;
}

/** Gives back the messages of a commit that cannot be sent, so that nothing acknowledges them. */
export function refuse(messages: Message[], error: unknown): void {
  const { delayMs, noCount, reason } = nackAfter(error instanceof RailgunError ? error : usage(""));
  for (const message of messages) message.nack({ delayMs, uncounted: noCount, reason });
}

function wireAppend({ hello }: Session, append: Append): wire.Output {
  checkOptions(append, { stream: 1, key: 1, ifOffset: 1, records: 1 }, "append's field");
  const out = new Writer();
  for (const record of recordsOfAppend(append.key, append.records, append)) {
    encodeRecord(hello, out, record.payload, record);
    checkBatchSize(hello, out);
  }
  const head = { stream: checkName("stream", append.stream), keyOffset: append.ifOffset as bigint };
  encode(new Writer(), "Output", head); // checks the offset
  return { ...head, batch: out.view() };
}

/** Collects the records of each stream in one output. An append comes first. */
function wireOutputs(session: Session, records: Iterable<AnyOutput>): wire.Output[] {
  if (!records?.[Symbol.iterator]) throw usage("the outputs must be [{ stream, payload }, ...]");
  const batches = new Map<string, Writer>();
  const appends: wire.Output[] = [];
  for (const record of records as Iterable<Output & CancelTimer & Append>) {
    if (record.records != null) {
      appends.push(wireAppend(session, record));
      continue;
    }
    const isTimer = record.timer != null || record.cancel != null;
    if (record.cancel == null) checkOptions<Output>(record, OUTPUT_FIELDS, "output's field");
    else checkOptions<CancelTimer>(record, { stream: 1, cancel: 1 }, "output's field");
    checkPriority(record);
    const stream = isTimer ? tableOf(checkName("stream", record.stream)) : record.stream;
    if (!batches.has(stream)) batches.set(checkName("stream", stream), new Writer());
    const out = batches.get(stream)!;
    if (!isTimer) encodeRecord(session.hello, out, record.payload, record);
    else if (record.timer) encodeTimer(session, out, record.payload, record, record.timer);
    else encodeCancel(session, out, record.cancel);
    checkBatchSize(session.hello, out);
  }
  if (appends.length > 1) throw usage("a commit may have only one append");
  if (appends.some(({ stream }) => batches.has(stream!))) {
    throw usage("a commit may have no other output to the stream of its append");
  }
  return [...appends, ...[...batches].map(([stream, batch]) => ({ stream, batch: batch.view() }))];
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
  commit(messages: Message[], records: Iterable<AnyOutput>): Promise<void> {
    const outputs = wireOutputs(this.session, records);
    const size = outputs.reduce((sum, it) => sum + it.stream!.length + it.batch!.length + 32,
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
      } else if (commit.outputs[0]?.keyOffset !== undefined && !hello.takesAppends) {
        error = tooOld("append in a commit");
      } else if (this.#sent >= SENT_MAX || !route.link.fitsWindow(commit.size)) break;
      this.#queue.delete(commit);
      if (error) commit.settle(error);
      else this.#send(commit, route!);
    }
    if (this.#queue.size > 0) this.session.senders.add(this.pump);
    else this.session.senders.delete(this.pump);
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
