// The batch that a push posts, and the answers that a receiver can give (docs/use/push.md).
import { EMPTY, bytesOf, textOf } from "./codec.js";
import { Code, RailgunError, positive, reasonOf, usage } from "./errors.js";
import { fromBase64 } from "./push_signature.js";
import { StoredRecord } from "./records.js";

/** What a receiver stores in the same transaction as the effects of a batch. */
export interface Position {
  /** That of the last batch. Before the first batch there is none. */
  streamId: string | null | undefined;
  /** The `next` of the last batch. Before the first batch: the push's first offset, normally 1. */
  next: bigint | number | string;
}

function offsetOf(what: string, value: bigint | number | string): bigint {
  if (/^\d+$/.test(String(value))) return BigInt(value);
  throw usage(`${what} must be an offset`);
}

/** The HTTP response to a batch. */
export class Answer {
  readonly headers: Record<string, string>;

  private constructor(readonly status: number, readonly body: string, more = {}) {
    this.headers = { "content-type": "application/json", ...more };
  }

  /** The batch is taken: all of it, or only the records before the offset `next`. */
  static accepted(next?: bigint | number): Answer {
    return new Answer(200, next === undefined ? "{}" : `{"accepted": ${offsetOf("next", next)}}`);
  }

  /** Nothing is taken. The push moves forwards or backwards to this offset. */
  static expected(next: bigint | number): Answer {
    return new Answer(409, `{"expected": ${offsetOf("next", next)}}`);
  }

  /** The push sends the batch again after this time. That is no failure of a record. */
  static retryAfter(delayMs: number): Answer {
    const seconds = Math.ceil(positive("delayMs", delayMs, 1) / 1000);
    return new Answer(503, "{}", { "retry-after": String(seconds) });
  }

  /** The push pauses until an operator resumes it. `adminctl push info` shows the reason. */
  static pause(reason: string): Answer {
    return Answer.error(410, reason);
  }

  /** @internal */
  static error(status: number, error: string | undefined): Answer {
    return new Answer(status, JSON.stringify({ error }));
  }
}

/** An object of the export format. Bytes that are not UTF-8 are in a field NAME_base64. */
type Fields = Record<string, unknown>;

function bytesIn(fields: Fields, name: string): Uint8Array | undefined {
  const text = fields[name], base64 = fields[`${name}_base64`];
  if (typeof base64 === "string") return fromBase64(base64);
  return text == null ? undefined : bytesOf(text, name);
}

function recordOf(fields: Fields): StoredRecord {
  const { ttl_ms: ttlMs, replaces } = fields;
  const rawHeaders = (fields.headers as Fields[] | undefined ?? []).map((header) =>
    [textOf(bytesIn(header, "name") ?? EMPTY), bytesIn(header, "value") ?? EMPTY]);
  return Object.assign(new StoredRecord(), {
    offset: BigInt(fields.offset as number), timeUs: fields.ts_us, rawHeaders,
    payload: bytesIn(fields, "payload") ?? EMPTY, keyBytes: bytesIn(fields, "key"),
    idBytes: bytesIn(fields, "id"), eventMs: fields.event_ms, isNull: fields.is_null ?? false,
    priority: fields.priority ?? 0, ofTable: { ttlMs, replaces },
  });
}

export class Batch {
  /** In a push of a Kafka topic, each partition is a stream, with its own position. */
  readonly stream: string;
  /** As adminctl shows it. A name may be given to another stream, an ID never. */
  readonly streamId: string;
  /** It rises when another node takes over the push. */
  readonly epoch: bigint;
  /** The batch covers the offsets from `from` to before `next`. Some may have no record. */
  readonly from: bigint;
  readonly next: bigint;
  /** None, if the push is idle or its filter has matched nothing. */
  readonly records: StoredRecord[];

  /** @internal The body must be verified. */
  constructor(body: Uint8Array) {
    try {
      const fields = JSON.parse(textOf(body)) as Fields;
      if (typeof fields.stream_id !== "string") throw new Error("it has no stream_id");
      this.stream = String(fields.stream);
      this.streamId = fields.stream_id;
      this.epoch = BigInt(fields.epoch as number);
      this.from = BigInt(fields.from as number);
      this.next = BigInt(fields.next as number);
      this.records = (fields.records as Fields[]).map(recordOf);
    } catch (error) {
      throw new RailgunError(Code.BAD_REQUEST, `the body is no batch: ${reasonOf(error)}`, {},
        "for a push with --format single, use `verify`");
    }
  }

  /**
   * Compares the batch with the stored position. Returns nothing if the batch continues there.
   * Otherwise apply no record, and give the returned answer: the push then moves to the position,
   * or pauses if the position belongs to another stream.
   */
  check({ streamId, next }: Position): Answer | undefined {
    const position = offsetOf("the position's next", next);
    if (streamId != null && streamId !== this.streamId) {
      return Answer.pause(`the receiver's position belongs to the stream with the ID ${streamId}`);
    }
    return position === this.from ? undefined : Answer.expected(position);
  }
}
