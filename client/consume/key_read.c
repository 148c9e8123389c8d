/* key_read: reads the last records of a key. A get is one request; a history may need a reader. */
#include "client/consume/key_read.h"

#include <string.h>

#include "common/base/err.h"
#include "common/base/key_filter.h"
#include "common/base/mem.h"
#include "common/wire/client.pb-c.h"

#include "client/base/place.h"
#include "client/conn/background.h"

enum {
    HISTORY_LOOK_MS = 5, /* a reader with a key does not return when it has reached the end */
    HISTORY_PAGE_BYTES = 128 << 10,
    STREAM_ID_SIZE = 16,
};

/* --- one page --- */

int key_page_open(struct span answer, struct key_page *ret_page)
{
    struct hot_delivery head;
    if (hot_read_ok_read(answer, &head) < 0) {
        return error_note(ERR_PROTOCOL, "a page of the stream cannot be read");
    }
    struct read_ok_view page = read_ok_view(answer);
    *ret_page = (struct key_page){
        .partition = page.partition,
        .is_table = head.is_table,
        .is_complete = page.has_cursor ? page.at_end : head.next_offset >= head.end_offset,
    };
    walk_open(&ret_page->walk, &(struct slice){.bytes = answer}, &head, WALK_READ_OK);
    return 0;
}

int key_page_next(struct key_page *self, struct rg_record *ret_record)
{
    return self->partition < PLACE_PARTITIONS && walk_next(&self->walk, ret_record) == 1
               ? 0
               : error_note(ERR_PROTOCOL, "a page of the stream cannot be read");
}

int key_page_value(struct key_page *self, struct rg_record *ret_record)
{
    bool has_record = self->walk.left != 0;
    int result = has_record ? key_page_next(self, ret_record) : 0;
    if (result == 0 && (!has_record || (self->is_table && rg_record_is_null(ret_record)))) {
        ret_record->offset = 0;
    }
    return result;
}

/* Make the call a Read for this key, with the other fields of `read`. */
static int key_read_encode(struct rg_client *client, const char *stream, struct rg_bytes key,
                           struct read_view read, struct call *ret_call)
{
    int result = client_check_blocking(client, "rg_get");
    if (result != 0) {
        return result;
    }
    if (stream == NULL || key.data == NULL || key.size == 0) {
        return error_note(ERR_USAGE, "the key is empty, or an argument is NULL");
    }
    if (key.size > KEY_READ_SIZE_MAX) {
        return error_note(ERR_TOO_LARGE, "a key to read by has at most %d bytes",
                          KEY_READ_SIZE_MAX);
    }
    read.stream = span_of(stream);
    read.key = span_make(key.data, key.size);
    read.whole_topic = read.takes_skips = true;
    *ret_call = (struct call){.field = RAILGUN__FRAME__BODY_READ};
    result = error_check_names(stream, NULL);
    if (result == 0) {
        (void) read_view_write(&ret_call->body, &read);
    }
    return result;
}

static int key_read_begin(struct rg_client *client, const char *stream, struct rg_bytes key,
                          struct read_view read, struct on_answer on_answer)
{
    struct call call = {0};
    int result = key_read_encode(client, stream, key, read, &call);
    if (result == 0) {
        result = background_ask(client, &call, RAILGUN__FRAME__BODY_READ_OK, on_answer);
    }
    call_release(&call);
    return result;
}

/* One record always comes. frontd reserves room for `max_bytes`. */
static const struct read_view newest_of_key = {.last_per_key = true, .max_bytes = 1};

int get_begin(struct rg_client *client, const char *stream, struct rg_bytes key,
              struct on_answer on_answer)
{
    return key_read_begin(client, stream, key, newest_of_key, on_answer);
}

static int history_check(struct rg_client *client)
{
    client_lock(client);
    int result = client_check_takes_appends(client, "the history of a key");
    client_unlock(client);
    return result;
}

int history_begin(struct rg_client *client, const char *stream, const uint8_t *stream_id,
                  struct rg_bytes key, uint64_t count, struct on_answer on_answer)
{
    const struct start_view start = {.at = count != 0 ? RAILGUN__START__AT__AT_LAST_N
                                                      : RAILGUN__START__AT__AT_FIRST,
                                     .offset = count};
    const struct read_view read = {.start_view = &start,
                                   .stream_id =
                                       span_make(stream_id, stream_id != NULL ? STREAM_ID_SIZE : 0),
                                   .max_bytes = HISTORY_PAGE_BYTES};
    int result = history_check(client);
    return result != 0 ? result : key_read_begin(client, stream, key, read, on_answer);
}

/* --- copies of the records --- */

static struct rg_bytes bytes_moved(struct rg_bytes part, struct rg_bytes from, const uint8_t *to)
{
    size_t at = part.size != 0 ? (size_t) ((const char *) part.data - (const char *) from.data) : 0;
    return (struct rg_bytes){part.data != NULL ? to + at : NULL, part.size};
}

/* Returns 0 or ERR_NO_MEMORY. */
static int record_copy(const struct rg_record *record, struct rg_record **ret_copy)
{
    struct rg_record *copy = mem_try_new(sizeof(*copy) + record->raw.size);
    if (copy == NULL) {
        return error_note(ERR_NO_MEMORY, "no memory for the record");
    }
    uint8_t *raw = memcpy(copy + 1, record->raw.data, record->raw.size);
    *copy = *record;
    copy->payload = bytes_moved(record->payload, record->raw, raw);
    copy->id = bytes_moved(record->id, record->raw, raw);
    copy->key = bytes_moved(record->key, record->raw, raw);
    copy->raw.data = raw;
    *ret_copy = copy;
    return 0;
}

/* Sets *ret_record only if the key has a value. */
static int value_copy(struct rg_client *client, const char *stream, struct span answer,
                      struct rg_record **ret_record)
{
    struct key_page page = {0};
    struct rg_record record = {0};
    int result = key_page_open(answer, &page);
    result = result == 0 ? key_page_value(&page, &record) : result;
    if (result != 0 || record.offset == 0) {
        return result;
    }
    if (page.partition != 0) {
        client_lock(client);
        places_note_topic(client, span_of(stream));
        client_unlock(client);
        record.offset = position_of(page.partition, record.offset);
    }
    return record_copy(&record, ret_record);
}

int rg_get(struct rg_client *client, const char *stream, struct rg_bytes key,
           struct rg_record **ret_record)
{
    struct call call = {0};
    if (ret_record == NULL) {
        return error_note(ERR_USAGE, "rg_get: ret_record is NULL");
    }
    *ret_record = NULL;
    int result = key_read_encode(client, stream, key, newest_of_key, &call);
    if (result == 0) {
        result = call_ask(client, &call, RAILGUN__FRAME__BODY_READ_OK);
    }
    if (result == 0) {
        result = value_copy(client, stream, call.ret_body.bytes, ret_record);
    }
    call_release(&call);
    return result;
}

void rg_record_free(struct rg_record **record)
{
    if (record != NULL) {
        MEM_FREE(*record);
    }
}

/* Add copies of the records up to the stream's present end to `found`, oldest first. */
static int copy_to_end(struct rg_client *client, struct rg_reader *reader, struct buf *found)
{
    uint64_t until_us = client_request_deadline(client, client_now_us());
    while (!rg_reader_caught_up(reader)) {
        struct rg_record record;
        struct rg_record *copy = NULL;
        uint64_t before = rg_reader_offset(reader);
        int result = rg_reader_next(reader, HISTORY_LOOK_MS, &record);
        if (result == 0 && (result = record_copy(&record, &copy)) == 0) {
            buf_append(found, span_make(&copy, sizeof(struct rg_record *)));
        } else if (result != ERR_AGAIN) {
            return result;
        }
        if (rg_reader_offset(reader) != before) {
            until_us = client_request_deadline(client, client_now_us());
        } else if (client_now_us() >= until_us) {
            return error_note(ERR_TIMEOUT, "the key's records did not come in time");
        }
    }
    return 0;
}

int rg_history(struct rg_client *client, const char *stream, const uint8_t *stream_id,
               struct rg_bytes key, uint64_t count, struct rg_records *ret_records)
{
    const struct rg_read_options options = {.key = key};
    const struct rg_start start = {count != 0 ? RG_START_LAST_N : RG_START_FIRST, count};
    struct rg_reader *reader = NULL;
    LOCAL_BUF(found);
    if (ret_records == NULL || stream == NULL || key.size == 0) {
        return error_note(ERR_USAGE, "the key of a history is empty, or an argument is NULL");
    }
    int result = rg_reader_open_pinned(client, stream, stream_id, start, &options, &reader);
    if (result != 0) {
        return result;
    }
    result = history_check(client);
    if (result == 0) {
        result = copy_to_end(client, reader, &found);
    }
    rg_reader_close(&reader);
    struct rg_record **copies = (struct rg_record **) (void *) found.data;
    size_t left = found.size / sizeof(struct rg_record *);
    struct rg_records records = {MEM_NEW_ARRAY(left + 1, struct rg_record *), 0};
    while (left-- > 0) { /* there are more than `count` if the key has got records meanwhile */
        if (count == 0 || records.count < count) {
            records.items[records.count++] = copies[left];
        } else {
            mem_free(copies[left]);
        }
    }
    if (result != 0) {
        rg_records_free(&records);
        return result;
    }
    *ret_records = records;
    return 0;
}

void rg_records_free(struct rg_records *records)
{
    if (records == NULL) {
        return;
    }
    for (size_t i = 0; i < records->count; i++) {
        mem_free(records->items[i]);
    }
    mem_free((void *) records->items);
    *records = (struct rg_records){0};
}
