// js_driver: the driver of the JavaScript library (README.md), for Node.js and for browsers.

/** @typedef {typeof import("../../sdk/js/dist/node.js")} Railgun */
/** @typedef {import("../../sdk/js/dist/node.js").Client} Client */
/** @typedef {import("../../sdk/js/dist/node.js").RailgunError} RailgunError */
/** @typedef {Record<string, any>} Json */

/** @param {Uint8Array | undefined} bytes */
const hex = (bytes) => Array.from(bytes ?? [], (it) => it.toString(16).padStart(2, "0")).join("");

/** @param {any} value */
function data(value) {
  if (value?.hex === undefined) return value;
  const length = value.hex.length / 2;
  return Uint8Array.from({ length }, (_, i) => parseInt(value.hex.substr(2 * i, 2), 16));
}

/** @param {Json} message */
function newRecord({ payload, key, id, headers, priority }) {
  return {
    payload: data(payload), key: data(key), id: data(id), priority,
    headers: headers?.map((/** @type {any[]} */ [name, value]) => [name, data(value)]),
  };
}

/** @param {Json} item A record, or the message of a topic. */
function answerOf(item) {
  const payload = hex(item.payload);
  const headers = item.rawHeaders.map((/** @type {[string, Uint8Array]} */ [name, value]) =>
    [hex(new TextEncoder().encode(name)), hex(value)]);
  return "topic" in item ? { topic: item.topic, payload, headers } : {
    offset: Number(item.offset), payload, key: hex(item.keyBytes), id: hex(item.idBytes), headers,
    attempt: item.attempt ?? 0, is_null: item.isNull, ttl_ms: item.ttlMs ?? 0,
    priority: item.priority,
  };
}

/** @param {Json} when */
const whenOf = ({ after_ms: afterMs, at_ms: at, every_ms: everyMs, ...rest }) =>
  ({ afterMs, at: at && new Date(at), everyMs, ...rest });

/** @param {Json} output */
const outputOf = ({ stream, cancel, timer, ...message }) =>
  cancel ? { stream, cancel } : { stream, timer: timer && whenOf(timer), ...newRecord(message) };

/** @param {Json} timer */
const timerAnswer = ({ runs, everyMs, record, ...rest }) =>
  ({ ...rest, runs: runs.map(Number), every_ms: everyMs, record: record && answerOf(record) });

/** @param {any} start */
function startOf(start) {
  if (start?.offset !== undefined) return BigInt(start.offset);
  return start?.time_ms !== undefined ? new Date(start.time_ms) : start;
}

/** @param {Json} command */
const conditions = ({ expect_offset: nextOffset }) =>
  ({ expect: nextOffset === undefined ? undefined : { nextOffset } });

/** @param {RailgunError} error */
const negated = (error) => -error.code;

/**
 * @param {() => Client} client
 * @returns {Record<string, (command: Json) => Promise<Json | void>>}
 */
const streamOperations = (client) => ({
  async ensure_stream(it) {
    await client().ensureStream(it.stream, {
      version: it.version, maxRecords: it.max_records, recordMaxBytes: it.record_max_bytes,
      dedup: it.dedup && { mode: it.dedup }, table: it.table, perKey: it.per_key, timers: it.timers,
    });
  },
  async ensure_group(it) {
    await client().stream(it.stream).ensureGroup(it.group, {
      mode: it.mode, filter: it.filter, ackWaitMs: it.ack_wait_ms,
      priorities: it.priorities, rate: it.rate, ratePerMs: it.rate_per_ms,
      dlq: (it.dlq_stream ?? it.dlq_max_failed) &&
        { stream: it.dlq_stream, maxFailed: it.dlq_max_failed },
    });
  },
  async describe(it) {
    const info = await client().stream(it.stream).info();
    return { first_offset: Number(info.firstOffset), next_offset: Number(info.nextOffset) };
  },
  delete_stream: (it) => client().stream(it.stream).delete(),
  async purge(it) {
    await client().stream(it.stream).purge({ keep: it.keep });
  },
  async seek(it) {
    await client().stream(it.stream).seekGroup(it.group, startOf(it.start));
  },
  delete_group: (it) => client().stream(it.stream).deleteGroup(it.group),
  async publish(it) {
    const { payload, ...options } = { ...newRecord(it.message), ...conditions(it) };
    return { offset: Number(await client().stream(it.stream).publish(payload, options)) };
  },
  async publish_batch(it) {
    const stream = client().stream(it.stream);
    const { offset } = await stream.publishBatch(it.messages.map(newRecord), conditions(it));
    return { offset: Number(offset) };
  },
  async publish_many(it) {
    const stream = client().stream(it.stream);
    const results = it.messages.map(newRecord).map((/** @type {Json} */ { payload, ...options }) =>
      stream.publish(payload, options).then(Number, negated));
    return { results: await Promise.all(results) };
  },
  async get(it) {
    const record = await client().stream(it.stream).get(data(it.key));
    return { record: record ? answerOf(record) : null };
  },
  async put({ stream, key, payload, if_offset: ifOffset, ttl_ms: ttlMs }) {
    const table = client().stream(stream);
    return { offset: Number(payload === undefined ? await table.deleteKey(data(key), { ifOffset })
      : await table.put(data(key), data(payload), { ifOffset, ttlMs })) };
  },
  async erase({ stream, key, wait }) {
    return { removed: await client().stream(stream).erase({ key: data(key), wait }) };
  },
  async remove({ stream, offset, key, filter, keep }) {
    const what = { offsets: offset && [offset], key: data(key), filter, keep };
    return { removed: await client().stream(stream).remove(what) };
  },
  send: (it) => client().send(it.topic, data(it.payload), { headers: newRecord(it).headers }),
  async request(it) {
    const reply = await client().request(it.topic, data(it.payload), { timeoutMs: it.timeout_ms });
    return { payload: hex(reply.payload) };
  },
});

/**
 * @param {() => Client} client
 * @returns {Record<string, (command: Json) => Promise<Json>>}
 */
const timerOperations = (client) => ({
  async schedule(it) {
    const { payload, ...options } = { ...newRecord(it.message), ...whenOf(it.when) };
    return timerAnswer(await client().stream(it.stream).schedule(payload, options));
  },
  async cancel(it) {
    return { run_on_its_way: (await client().stream(it.stream).cancel(it.name)).runOnItsWay };
  },
  timer: async (it) => timerAnswer(await client().stream(it.stream).timer(it.name)),
  timers: async (it) => ({ timers: (await client().stream(it.stream).timers()).map(timerAnswer) }),
});

/**
 * @param {() => Client} client
 * @param {(error: unknown) => Json} failure
 * @returns {Record<string, (command: Json) => Promise<Json | void>>}
 */
function sourceOperations(client, failure) {
  /** @type {Record<string, {source: any, taken: Map<number, any>, last?: any}>} */
  const open = {};
  /** @type {(name: string, opening: Promise<unknown>) => Promise<void>} */
  const keep = async (name, opening) => {
    open[name] = { source: await opening, taken: new Map() };
  };
  /** @type {(name: string, offsets: number[]) => any[]} */
  const taken = (name, offsets) => offsets.map((offset) => open[name].taken.get(offset));
  return {
    read: (it) => keep(it.as, client().stream(it.stream).read({
      start: startOf(it.start), filter: it.filter, key: data(it.key), lastPerKey: it.last_per_key,
      follow: true,
    })),
    consume: (it) => keep(it.as, client().stream(it.stream).consume({
      group: it.group || undefined, mode: it.mode, start: startOf(it.start), filter: it.filter,
      prefetch: it.prefetch ?? undefined, transactional: it.transactional,
    })),
    subscribe: (it) => keep(it.as, client().subscribe(it.matchers, { group: it.group })),
    async take(it) {
      const from = open[it.of];
      const records = [];
      try {
        while (records.length < it.count) {
          const item = await from.source.next({ timeoutMs: it.wait_ms });
          if (!item) break;
          from.taken.set(Number(item.offset), from.last = item);
          records.push(answerOf(item));
        }
      } catch (error) {
        return { records, ...failure(error) };
      }
      return { records };
    },
    async ack(it) {
      await Promise.all(taken(it.of, it.offsets).map((message) => message.ack({ sync: it.sync })));
    },
    async nack(it) {
      const { delay_ms: delayMs = 0, reject, reason } = it;
      taken(it.of, [it.offset])[0].nack({ delayMs, reject, reason });
    },
    async commit(it) {
      const results = it.commits.map((/** @type {Json} */ { offsets, outputs }) =>
        open[it.of].source.commit(taken(it.of, offsets), outputs.map(outputOf))
          .then(() => 0, negated));
      return { results: await Promise.all(results) };
    },
    catch_up: async (it) => ({ records: (await open[it.of].source.catchUp()).map(answerOf) }),
    close: (it) => open[it.of].source.close(),
    reply: (it) => open[it.of].last.reply(data(it.payload)),
  };
}

/**
 * @param {Railgun} railgun
 * @returns {(command: Json) => Promise<Json>}
 */
export function driver(railgun) {
  /** @type {Client} */
  let client;
  /** @param {unknown} error */
  function failure(error) {
    if (!(error instanceof railgun.RailgunError)) throw error;
    const { code, codeName: name, cause, remedy, details: { nextOffset, keyOffset } } = error;
    const more = nextOffset === undefined ? {} : { next_offset: Number(nextOffset) };
    return { error: { code, name, cause, remedy, ...more, key_offset: Number(keyOffset ?? 0) } };
  }
  /** @type {Record<string, (command: Json) => Promise<Json | void>>} */
  const operations = {
    async connect({ server, namespace, timeout_ms: timeoutMs }) {
      client = await railgun.connect(server, { namespace, timeoutMs, connectTimeoutMs: timeoutMs });
    },
    disconnect: () => client.close(),
    ...streamOperations(() => client),
    ...timerOperations(() => client),
    ...sourceOperations(() => client, failure),
  };
  return async (command) => {
    try {
      return await operations[command.op](command) ?? {};
    } catch (error) {
      return failure(error);
    }
  };
}
