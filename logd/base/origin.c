/* origin: see the header. Plain values. */
#include "logd/base/origin.h"

#include <assert.h>

#include "common/base/bytes.h"
#include "common/wire/packed_summary.h"
#include "logd/base/kinds.h"

void origin_put(const struct origin *self, uint8_t at[ORIGIN_BYTES])
{
    bytes_put_u64(at, self->producer);
    bytes_put_u64(at + 8, self->number);
    bytes_put_u64(at + 16, self->oldest);
}

static_assert((int) LOG_KIND_TXN == (int) JOURNAL_KIND_DATA, "outputs need room like records");
static_assert((int) LOG_KIND_FORWARDED == (int) JOURNAL_KIND_MIXED, "recovery must read it");
static_assert((int) LOG_KIND_BLANK == (int) JOURNAL_KIND_BLANK, "recovery must read it");
static_assert((int) LOG_KIND_URGENT == (int) JOURNAL_KIND_URGENT, "a full disk must take it");

void forwarded_put(const struct forwarded *self, uint8_t at[ORIGIN_BYTES])
{
    memcpy(at, &self->sender, sizeof(self->sender));
    bytes_put_u64(at + sizeof(self->sender), self->index);
}

static bool has_sender(const struct journal_entry *entry)
{
    return entry->kind == LOG_KIND_FORWARDED && entry->payload.bytes.size >= ORIGIN_BYTES;
}

struct forwarded entry_forwarded(const struct journal_entry *entry)
{
    struct forwarded forwarded = {0};
    if (has_sender(entry)) {
        memcpy(&forwarded.sender, entry->payload.bytes.data, sizeof(forwarded.sender));
        forwarded.index = bytes_get_u64(entry->payload.bytes.data + sizeof(forwarded.sender));
    }
    return forwarded;
}

size_t entry_bytes_before_batch(uint8_t kind)
{
    return ORIGIN_BYTES + (kind == LOG_KIND_PENDING ? sizeof(uint64_t) : 0);
}

static bool is_publish(uint8_t kind)
{
    return kind == LOG_KIND_PUBLISH || kind == LOG_KIND_PENDING || kind == LOG_KIND_URGENT;
}

static bool has_origin(const struct journal_entry *entry)
{
    return is_publish(entry->kind) &&
           entry->payload.bytes.size >= entry_bytes_before_batch(entry->kind);
}

bool entry_has_records(const struct journal_entry *entry)
{
    return entry->kind == LOG_KIND_BATCH || is_publish(entry->kind) ||
           entry->kind == LOG_KIND_BLANK ||
           (entry->kind == LOG_KIND_FORWARDED && entry->count != 0);
}

struct origin entry_origin(const struct journal_entry *entry)
{
    const uint8_t *at = entry->payload.bytes.data;
    return has_origin(entry)
               ? (struct origin){bytes_get_u64(at), bytes_get_u64(at + 8), bytes_get_u64(at + 16)}
               : (struct origin){0};
}

struct slice entry_batch(const struct journal_entry *entry)
{
    struct slice batch = entry->payload;
    size_t before = entry_bytes_before_batch(entry->kind);
    if (has_origin(entry) || has_sender(entry)) {
        batch.bytes = span_make(batch.bytes.data + before, batch.bytes.size - before);
    }
    return batch;
}

uint64_t entry_plain_bytes(const struct journal_entry *entry)
{
    struct span batch = entry_batch(entry).bytes;
    return entry->payload.bytes.size - batch.size + batch_plain_bytes(batch);
}
