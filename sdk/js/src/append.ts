// The records of an append: all belong to one key, and are stored only at that key's version.
import { type Data, bytesOf, isEmpty } from "./codec.js";
import { checkList, usage } from "./errors.js";
import { type NewRecord, RECORD_FIELDS, keyOf, newRecord } from "./records.js";

export interface IfOffset {
  /**
   * The key's newest record must have this offset; 0: the key must have no record. Otherwise the
   * error is WRONG_OFFSET, and `details.keyOffset` has the key's offset.
   */
  ifOffset: bigint | number;
}

/** Checks an append, and returns its records, each with the key. */
export function recordsOfAppend(
  key: Data, records: Iterable<Data | NewRecord>, { ifOffset }: IfOffset,
): NewRecord[] {
  const bytes = bytesOf(key, "the key");
  if (bytes.length === 0) throw usage("the key is empty");
  if (ifOffset == null) throw usage("an append needs ifOffset: the key's newest offset, or 0");
  const list = Array.from(checkList(records), (item) => {
    const record = newRecord(item, RECORD_FIELDS), own = keyOf(record);
    if (own == null || isEmpty(own)) return { ...record, payload: record.payload, key };
    if (bytesOf(own, "the key").join() === bytes.join()) return record;
    throw usage("each record of an append must have the append's key, or no key");
  });
  if (list.length === 0) throw usage("an append needs at least one record");
  return list;
}
