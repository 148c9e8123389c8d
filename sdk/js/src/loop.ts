// The `for await` loop of a consumer. If an exception leaves the loop and the program catches it,
// that looks like `break`, and the message would come back uncounted for ever. So the loop watches
// for exceptions while its body has a message that was given back several times.
import type { Platform } from "./link.js";
import type { Message } from "./message.js";

/** Deliveries that have neither succeeded nor failed. */
const UNCOUNTED_MAX = 2;

/** A loop of this process was left with a message in hand. */
let hasLeftMessage = false;

export function loopOver(
  inner: AsyncIterator<Message, undefined>, watch: Platform["watchExceptions"],
): AsyncIterator<Message, undefined> {
  if (!watch) return inner;
  let current: Message | undefined;
  let endWatch: (() => string | undefined) | undefined;
  const stop = () => {
    const thrown = endWatch?.();
    endWatch = undefined;
    return thrown;
  };
  const begin = (result: IteratorResult<Message, undefined>) => {
    // A message that was left comes first. Others may have been postponed on purpose.
    const mayBeLeft = hasLeftMessage || !current;
    current = result.value;
    if (!current || !mayBeLeft || current.attempt - current.failed <= UNCOUNTED_MAX) return result;
    return watch().then((end) => (endWatch = end, result));
  };
  return {
    next: () => (stop(), inner.next().then(begin)),
    return: () => {
      const reason = stop();
      hasLeftMessage ||= current?.state === "held";
      if (reason !== undefined) current?.nack({ reason });
      return inner.return!();
    },
  };
}
