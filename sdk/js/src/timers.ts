// Timers as programs give and get them. Each change has a message ID, so it counts once, however
// often it is sent.
import { type Data, EMPTY, Writer, bytesOf, textOf } from "./codec.js";
import { checkOptions, malformed, usage } from "./errors.js";
import type * as wire from "./generated/wire.js";
import {
  type RecordOptions, StoredRecord, checkPriority, encodeRecord, headerPair, keyOf, tableFieldsOf,
} from "./records.js";
import type { Abortable, Session } from "./session.js";

/**
 * Give `afterMs` or `at` for one run, and `everyMs` or `cron` for a schedule. With one of each, the
 * schedule begins then.
 */
export interface When {
  /** A timer of this name that waits is replaced. Default: a random name; a schedule needs one. */
  name?: string | undefined;
  /** A negative delay is due at once, like a date in the past. */
  afterMs?: number | undefined;
  at?: Date | undefined;
  everyMs?: number | undefined;
  /** Such as "30 2 * * *". */
  cron?: string | undefined;
  /** Of `cron`, such as "Europe/Berlin". Default: UTC. */
  zone?: string | undefined;
}

/** `id` makes the call count once. The other options of a record are those of each run. */
export interface TimerOptions
  extends When, Pick<RecordOptions, "key" | "id" | "headers" | "priority" | "ttlMs"> {
  /** In a table: each run removes the earlier ones. Its key defaults to `name`. */
  replaces?: boolean | undefined;
}

export interface ScheduleOptions extends TimerOptions, Abortable {}

export interface NewTimer extends TimerOptions {
  payload: Data;
}

export interface Timer extends Pick<When, "everyMs" | "cron" | "zone"> {
  name: string;
  /** Of the next run. There is none if a repeated request finds that it has fired. */
  due: Date | undefined;
  /** The next run; from `schedule` and `timer`, up to three. */
  runs: Date[];
  /** Only from `schedule`. */
  change?: "created" | "moved" | "unchanged";
  /** Only from `timer`: what a run will have. */
  record?: StoredRecord;
}

const WHEN = { name: 1, afterMs: 1, at: 1, everyMs: 1, cron: 1, zone: 1 } as const;
const TIMER = { ...WHEN, key: 1, id: 1, headers: 1, priority: 1, ttlMs: 1, replaces: 1 } as const;
/** As the `change` of a timer that is sent, it says that the name is drawn. */
const CREATED = 1;
const PAGE_TIMERS = 1000;
const REQUEST_BYTES = 256 << 10;

/** The name of the table with a stream's timers: see common/gateways/timer_table.h. */
export const tableOf = (stream: string) => stream.replace(/(\._p\d{1,4})?$/, "._timers$&");

const randomId = ({ platform }: Session) =>
  new Uint8Array(BigUint64Array.of(platform.random(), platform.random()).buffer);

/** A call that is repeated with its ID must return the same name. */
function nameFor(id: Data): string {
  return Array.from(bytesOf(id, "the ID"), (byte) => byte.toString(16).padStart(2, "0")).join("");
}

function wireName(name: string): Uint8Array {
  if (typeof name !== "string" || !name) throw usage("the timer's name is empty, or no string");
  return new TextEncoder().encode(name);
}

function checkWhen({ name, afterMs, at, everyMs, cron }: When): void {
  const isSchedule = everyMs !== undefined || cron !== undefined;
  if (at !== undefined && !Number.isFinite(at?.getTime?.())) {
    throw usage('at must be a valid Date, such as new Date("2030-01-31T09:00+01:00")');
  }
  if (afterMs !== undefined && at !== undefined) throw usage("give a delay or a date, not both");
  if (afterMs === undefined && !at && !isSchedule) throw usage("give afterMs, at, everyMs or cron");
  if (isSchedule && !name) throw usage("a schedule needs a name, or each call would add one");
  if (everyMs === 0) throw usage("everyMs is at least 1000");
  if (cron === "") throw usage("cron is empty; an example is '30 2 * * *'");
}

const roundedUp = (ms: number | undefined) => typeof ms === "number" ? Math.ceil(ms) : ms;

/** Appends the record that sets a timer. A spread message does not pass on its ID. */
export function encodeTimer(
  session: Session, out: Writer, payload: Data, run: RecordOptions, when: When, id = run.id,
): void {
  if (when !== run) checkOptions(when, WHEN);
  checkWhen(when);
  checkPriority(run);
  if (run.isNull && !("rawHeaders" in run)) throw usage("a timer cannot publish a null record");
  const { name = nameFor(id ?? randomId(session)), afterMs, at, everyMs, cron, zone } = when;
  const record = { ...run, key: wireName(name), id, ttlMs: undefined, isNull: false };
  encodeRecord(session.hello, out, payload, record, {
    notBeforeUs: at && Math.max(at.getTime() * 1000, 1),
    timer: {
      afterMs: afterMs && afterMs < 0 ? 0 : roundedUp(afterMs),
      everyMs: roundedUp(everyMs), cron, zone,
      key: (keyOf(run) ?? undefined) as Uint8Array, ttlMs: tableFieldsOf(run)?.ttlMs,
      change: when.name === undefined ? CREATED : undefined,
    },
  });
}

/** Appends a tombstone. It has an empty Timer, so that only a table of timers takes it. */
export function encodeCancel({ hello }: Session, out: Writer, name: string): void {
  encodeRecord(hello, out, "", { key: wireName(name), isNull: true }, { timer: {} });
}

function timerOf({ name, dueUs, timer: { everyMs, cron, zone } }: wire.TimerInfo): Timer {
  const runs = dueUs.map((us) => new Date(us / 1000));
  return { name: textOf(name), due: runs.at(0), runs, everyMs, cron, zone };
}

const changedTimerOf = (info: wire.TimerInfo): Timer =>
  ({ ...timerOf(info), change: info.change as Timer["change"] });

async function askAboutOne(session: Session, timers: wire.Timers, signal: AbortSignal | undefined) {
  const ok = await session.call({ timers }, "timersOk", { signal, hasId: timers.op !== "get" });
  if (ok.timers?.length !== 1) throw malformed("the answer does not have one timer");
  return ok.timers[0];
}

export async function setTimer(
  session: Session, stream: string, data: Data, options: ScheduleOptions,
): Promise<Timer> {
  checkOptions(options, { ...TIMER, signal: 1 });
  const out = new Writer();
  encodeTimer(session, out, data, options, options, options.id ?? randomId(session));
  const info = await askAboutOne(session, { stream, op: "set", batch: out.view() }, options.signal);
  return changedTimerOf(info);
}

/** Checks all timers before it sets the first one. */
export async function setTimers(
  session: Session, stream: string, timers: Iterable<NewTimer>, signal?: AbortSignal,
): Promise<Timer[]> {
  const requests: { out: Writer; count: number }[] = [];
  for (const timer of timers) {
    checkOptions(timer, { ...TIMER, payload: 1 }, "timer's field");
    let last = requests.at(-1);
    if (!last || last.count === PAGE_TIMERS || last.out.view().length >= REQUEST_BYTES) {
      requests.push(last = { out: new Writer(), count: 0 });
    }
    encodeTimer(session, last.out, timer.payload, timer, timer, timer.id ?? randomId(session));
    last.count++;
  }
  const set: Timer[] = [];
  for (const { out, count } of requests) {
    const request = { stream, op: "set", batch: out.view() } as const;
    const ok = await session.call({ timers: request }, "timersOk", { signal, hasId: true });
    if (ok.timers?.length !== count) throw malformed("the answer does not have all timers");
    set.push(...ok.timers.map(changedTimerOf));
  }
  return set;
}

export async function cancelTimer(
  session: Session, stream: string, name: string, signal?: AbortSignal,
): Promise<{ runOnItsWay: boolean }> {
  const request = { stream, op: "cancel", name: wireName(name), id: randomId(session) } as const;
  return { runOnItsWay: (await askAboutOne(session, request, signal)).runOnItsWay };
}

export async function getTimer(
  session: Session, stream: string, name: string, signal?: AbortSignal,
): Promise<Timer> {
  const info = await askAboutOne(session, { stream, op: "get", name: wireName(name) }, signal);
  const { payload = EMPTY, headers = [], priority = 0, eventMs, timer } = info.record;
  const record = Object.assign(new StoredRecord(),
    { payload, priority, eventMs, keyBytes: timer?.key, rawHeaders: headers.map(headerPair) });
  return { ...timerOf(info), record };
}

export async function listTimers(
  session: Session, stream: string, limit: number, signal?: AbortSignal,
): Promise<Timer[]> {
  const found = new Map<string, Timer>(); // one that is moved meanwhile may come again
  const timers: wire.Timers = { stream, op: "list", limit: Math.min(limit, PAGE_TIMERS) };
  do {
    const ok = await session.call({ timers }, "timersOk", { signal });
    for (const timer of ok.timers?.map(timerOf) ?? []) found.set(timer.name, timer);
    timers.after = ok.next;
  } while (timers.after?.length && found.size < limit);
  return [...found.values()].slice(0, limit);
}
