/* txn_fuzz: any bytes as a Txn, as log entries for an outbox, and as the state of a stream. What an
 * outbox saves must be the same after loading it. */
#include "common/base/invariant.h"
#include "common/wire/rewind.h"
#include "common/wire/txn.h"
#include "logd/base/kinds.h"
#include "logd/ids/received.h"
#include "logd/records/outbox.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct span bytes = span_make(data, size);
    struct journal_entry entry = {.kind = LOG_KIND_FORWARDED, .payload.bytes = bytes};
    struct txn txn;
    const char *problem = NULL;
    INVARIANT(txn_read(bytes, &txn, &problem) != 0 || txn.batch_bytes < size);
    INVARIANT(entry_forwarded(&entry).index == 0 || entry_batch(&entry).bytes.size < size);
    (void) rewind_floor(bytes, 1, NULL, NULL);

    struct received received = {0};
    (void) received_read(&received, bytes);
    received_release(&received);

    struct outbox outbox;
    struct buf state = {0};
    struct outboxes all = {0};
    list_init(&all.targets);
    outbox_init(&outbox, &all);
    (void) outbox_read(&outbox, bytes);
    (void) outbox_apply_txn(&outbox, 1000, &entry.payload);
    outbox_apply_forwarded(&outbox, bytes);
    uint64_t before = all.bytes;
    outbox_write(&outbox, true, &state);
    INVARIANT(outbox_read(&outbox, buf_span(&state)) == 0 && all.bytes == before);
    outbox_clear(&outbox);
    INVARIANT(all.bytes == 0 && list_is_empty(&all.targets));
    buf_release(&state);
    return 0;
}
