/* recent: see the header. Owns nothing. Must never call a part replaced while a restore would lack
 * something without it. */
#include "common/chunk/recent.h"

#include <inttypes.h>
#include <stdio.h>

#include <openssl/crypto.h>
#include <zstd.h>

#include "common/base/bytes.h"
#include "common/base/crc32c.h"
#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/base/rand.h"
#include "common/chunk/private.h"
#include "common/chunk/relatives.h"
#include "common/wire/fields.h"
#include "common/wire/log.view.h"

enum {
    ID_AT = 2, /* in a name */
    TIME_AT = 35,
    TIME_DIGITS = 16,
    NAME_BYTES = 72,
    CRC_BYTES = 4,
};

/* --- names --- */

void recent_name(const struct uuid *disk, uint64_t now_us, char ret_name[CHUNK_OBJECT_NAME_BYTES])
{
    chunk_object_folder(disk, ret_name);
    ret_name[0] = RECENT_FOLDER[0];
    (void) snprintf(ret_name + TIME_AT, CHUNK_OBJECT_NAME_BYTES - TIME_AT,
                    "%016" PRIx64 "-%016" PRIx64 ".rgr", now_us, entropy_u64());
}

bool recent_parse_name(struct span name, const char *ending, struct uuid *ret_id,
                       uint64_t *ret_time_us)
{
    bool is_good = name.size == NAME_BYTES && name.data[TIME_AT - 1] == '/' &&
                   memcmp(name.data + NAME_BYTES - strlen(ending), ending, strlen(ending)) == 0 &&
                   chunk_read_hex(name.data + TIME_AT, TIME_DIGITS, ret_time_us);
    for (size_t i = 0; is_good && i < sizeof(ret_id->bytes); i++) {
        uint64_t byte = 0;
        is_good = chunk_read_hex(name.data + ID_AT + 2 * i, 2, &byte);
        ret_id->bytes[i] = (uint8_t) byte;
    }
    return is_good;
}

/* --- states --- */

uint64_t recent_history(struct span config)
{
    struct span sender = entry_config_view(config).sender_id;
    return sender.size == sizeof(struct uuid) ? bytes_get_u64(sender.data + RELATIVES_BYTES) : 0;
}

int recent_state_read(struct span content, struct recent_state *ret_state)
{
    struct stream_state_view stream;
    struct state_content_view all;
    int error = state_content_view_read(content, &all);
    int inner = stream_state_view_read(all.stream, &stream);
    *ret_state = (struct recent_state){
        .first = max_u64(shipped_view(stream.shipped).end, stream.first_offset),
        .end = stream.next_offset,
        .repairs = entry_config_view(stream.config).repairs,
        .history = recent_history(stream.config),
        .last_ts_us = stream.last_ts_us,
        .applied_index = stream.applied_index,
        .saved_us = all.saved_us};
    return error != 0 || inner != 0 || stream.next_offset == 0 ? ERR_BAD_FORMAT : 0;
}

/* Is this a later state with the same records? */
static bool follows(const struct recent_state *self, const struct recent_state *other)
{
    return self->end == other->end && self->applied_index >= other->applied_index &&
           self->saved_us > other->saved_us && other->saved_us != 0;
}

bool recent_is_same_history(const struct recent_state *self, const struct recent_state *other)
{
    return self->repairs == other->repairs &&
           (self->history == other->history || self->history == 0 || other->history == 0);
}

bool recent_is_newer(const struct recent_state *self, const struct recent_state *other)
{
    if (!recent_is_same_history(self, other)) {
        bool is_by_time = self->repairs != 0 && other->repairs != 0 && self->saved_us != 0 &&
                          other->saved_us != 0;
        return is_by_time ? self->saved_us > other->saved_us : self->repairs > other->repairs;
    }
    /* A replica that has restarted may know only an upper bound of the last record's time. */
    if (self->last_ts_us != other->last_ts_us && !follows(self, other) && !follows(other, self)) {
        return self->last_ts_us > other->last_ts_us;
    }
    if (self->applied_index != other->applied_index) {
        return self->applied_index > other->applied_index;
    }
    return self->saved_us > other->saved_us;
}

bool recent_is_replaced(const struct recent_state *part, const struct recent_state *head)
{
    bool is_given_up = !recent_is_same_history(head, part) || head->end < part->end;
    bool has_records = head->first >= part->end;
    return !recent_is_newer(part, head) && (has_records || is_given_up);
}

/* --- writing --- */

static void put_fields(const struct recent_part *part, struct buf *out)
{
    VIEW_WRITE(
        out, recent_part, WITH(stream_id, uuid_span(&part->stream)), WITH(series, part->series),
        WITH(first, part->state.first), WITH(end, part->state.end),
        WITH(repairs, part->state.repairs), WITH(last_ts_us, part->state.last_ts_us),
        WITH(applied_index, part->state.applied_index), WITH(saved_us, part->state.saved_us));
}

void recent_put_batch(struct buf *records, uint64_t ts_us, uint32_t count, struct span batch)
{
    VIEW_WRITE(records, recent_content,
               WITH_MESSAGE(batches, recent_batch, WITH(ts_us, ts_us), WITH(count, count),
                            WITH(batch, batch)));
}

/* Append the other fields of a RecentPart. */
static int put_content(struct span content, const uint8_t *key, struct buf *out)
{
    uint8_t salt[SALT_BYTES];
    uint8_t once[CHUNK_KEY_BYTES]; /* for this part alone */
    entropy_fill(salt, sizeof(salt));
    chunk_derive_key(key, salt, once);
    VIEW_WRITE(out, recent_part, WITH(salt, span_make(salt, sizeof(salt))),
               WITH(raw_bytes, (uint32_t) content.size));
    size_t begin = pb_begin(out, RECENT_PART__CONTENT);
    uint8_t *to = buf_reserve(out, content.size + TAG_BYTES);
    size_t size = ZSTD_compress(to, content.size - 1, content.data, content.size, 1);
    if (ZSTD_isError(size)) { /* it does not get smaller */
        size = content.size;
        memcpy(to, content.data, size);
    }
    int error = chunk_encrypt(once, 0, span_make(NULL, 0), to, size, to + size);
    buf_advance(out, size + TAG_BYTES);
    pb_end(out, begin);
    OPENSSL_cleanse(once, sizeof(once));
    return error;
}

int recent_put_part(struct buf *object, const struct recent_part *part, const uint8_t *key,
                    struct span state, struct span records)
{
    LOCAL_BUF(stored);
    LOCAL_BUF(content);
    LOCAL_BUF(again);
    struct recent_part written;
    put_fields(part, &stored);
    VIEW_WRITE(&content, recent_content, WITH(part, buf_span(&stored)));
    pb_append_bytes(&content, RECENT_CONTENT__STATE, state);
    buf_append(&content, records);
    /* The content has exactly the fields above, as in format 5. */
    VIEW_WRITE(&stored, recent_part, .history = part->state.history);
    int error = content.size > RECENT_CONTENT_BYTES_MAX
                    ? ERR_TOO_LARGE
                    : put_content(buf_span(&content), key, &stored);
    uint32_t crc = crc32c_extend(0, buf_span(&stored));
    bytes_put_u32(buf_reserve(&stored, CRC_BYTES), crc);
    buf_advance(&stored, CRC_BYTES);
    error = error == 0 ? recent_part_read(buf_span(&stored), &written) : error;
    error = error == 0 ? recent_open(&written, key, &again) : error;
    if (error == 0 && !span_equal(buf_span(&again), buf_span(&content))) {
        error = ERR_CORRUPT;
    }
    if (error == 0) {
        recent_copy_part(object, &written);
    }
    return error;
}

void recent_copy_part(struct buf *object, const struct recent_part *part)
{
    pb_append_bytes(object, RECENT_OBJECT__PARTS, part->stored);
}

void recent_put_end(struct buf *object, uint64_t count)
{
    pb_append_fixed64(object, RECENT_OBJECT__COUNT, count);
}

/* --- reading --- */

static struct span message_of(struct span stored)
{
    return span_make(stored.data, stored.size - CRC_BYTES);
}

static bool is_intact(struct span stored)
{
    return stored.size > CRC_BYTES && crc32c_extend(0, message_of(stored)) ==
                                          bytes_get_u32(stored.data + stored.size - CRC_BYTES);
}

int recent_part_read(struct span stored, struct recent_part *ret_part)
{
    struct recent_part self = {.stored = stored};
    struct recent_state *state = &self.state;
    if (!is_intact(stored)) {
        return ERR_CORRUPT;
    }
    struct recent_part_view view;
    int error = recent_part_view_read(message_of(stored), &view);
    self.series = view.series;
    state->first = view.first;
    state->end = view.end;
    state->repairs = view.repairs;
    state->history = view.history;
    state->last_ts_us = view.last_ts_us;
    state->applied_index = view.applied_index;
    state->saved_us = view.saved_us;
    if (error != 0 || uuid_from_bytes(view.stream_id, &self.stream) != 0 ||
        state->first > state->end) {
        return ERR_CORRUPT;
    }
    *ret_part = self;
    return 0;
}

bool recent_next(struct recent_reader *self, struct recent_part *ret_part)
{
    if (!self->has_begun) {
        struct recent_object_view object;
        int error =
            view_read_strictly(&recent_object_view_type, VIEW_STRICT_ALL, self->rest, &object);
        self->has_begun = true;
        self->parts = object.parts;
        self->is_damaged = error != 0 || !object.has_count || object.count != object.parts.count;
    }
    for (struct span stored; view_next_bytes(&self->parts, &stored);) {
        if (recent_part_read(stored, ret_part) == 0) {
            return true;
        }
        self->is_damaged = true;
    }
    return false;
}

bool recent_is_whole(struct span object)
{
    struct recent_reader reader = {.rest = object};
    struct recent_part part;
    while (recent_next(&reader, &part)) { /* only the end matters */
    }
    return !reader.is_damaged;
}

bool recent_has_newer_format(struct span object)
{
    struct pb_field field;
    struct recent_part part;
    bool has_unknown = false;
    int more;
    while ((more = pb_next(&object, &field)) == 1) {
        if (field.number != RECENT_OBJECT__PARTS) {
            has_unknown = has_unknown || field.number != RECENT_OBJECT__COUNT;
        } else if (field.type == PB_BYTES && recent_part_read(field.bytes, &part) != 0) {
            has_unknown = has_unknown || is_intact(field.bytes);
        }
    }
    return more == 0 && has_unknown;
}

int recent_open(const struct recent_part *part, const uint8_t *key, struct buf *content)
{
    LOCAL_BUF(fields);
    uint8_t once[CHUNK_KEY_BYTES];
    struct recent_part_view view;
    int error = recent_part_view_read(message_of(part->stored), &view);
    if (error != 0 || view.salt.size != SALT_BYTES || view.raw_bytes == 0 ||
        view.raw_bytes > RECENT_CONTENT_BYTES_MAX) {
        return ERR_CORRUPT;
    }
    chunk_derive_key(key, view.salt.data, once);
    error = chunk_decode(once, 0, view.content, view.raw_bytes, content);
    OPENSSL_cleanse(once, sizeof(once));
    put_fields(part, &fields);
    if (error == 0 && !span_equal(buf_span(&fields), recent_content_view(buf_span(content)).part)) {
        error = ERR_CORRUPT;
    }
    return error;
}

bool recent_batch_next(struct view_list *rest, struct chunk_batch *batch)
{
    struct span item;
    if (!view_next_bytes(rest, &item)) {
        return false;
    }
    struct recent_batch_view next;
    int error = recent_batch_view_read(item, &next);
    *batch = (struct chunk_batch){.base = batch->base + batch->count,
                                  .count = next.count,
                                  .ts_us = next.ts_us,
                                  .batch = next.batch};
    return error == 0 && batch->count != 0 && batch->count <= CHUNK_BLANK_MAX;
}
