/* sync: publishes batches and waits for the result. If possible, the caller writes the
 * frame and reads the answer itself (conn/direct_read.c), which is the fastest way. */
#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/wire/fields.h"
#include "common/wire/large.h"
#include "common/wire/pb.h"

#include "client/base/headers.h"
#include "client/conn/call.h"
#include "client/publish/encoded.h"
#include "client/publish/publish.h"
#include "common/wire/client.view.h"

enum {
    STREAM_ID_SIZE = 16,
    ID_BYTES_MAX = 128,
};

static int expect_encode(struct buf *out, const struct rg_expect *expect)
{
    LOCAL_BUF(body);
    if (expect == NULL) {
        return 0;
    }
    if (bytes_are_null(&expect->fence) || bytes_are_null(&expect->last_id)) {
        return error_note(ERR_USAGE, "expect: data is NULL, but its size is not 0");
    }
    if (expect->fence.size > ID_BYTES_MAX || expect->last_id.size > ID_BYTES_MAX) {
        return error_note(ERR_TOO_LARGE, "expect: a fence or an id is longer than 128 bytes");
    }
    if ((expect->next_offset != 0 && expect->what != RG_EXPECT_NEXT_OFFSET) ||
        (expect->last_id.size != 0 && expect->what != RG_EXPECT_LAST_ID)) {
        return error_note(ERR_USAGE, "expect: `what` does not name next_offset or last_id, "
                                     "so that condition would not be checked");
    }
    VIEW_WRITE(out, publish, .fence = span_make(expect->fence.data, expect->fence.size),
               .stream_id =
                   span_make(expect->stream_id, expect->stream_id != NULL ? STREAM_ID_SIZE : 0));
    switch (expect->what) {
    case RG_EXPECT_NEXT_OFFSET:
        pb_append_varint(&body, EXPECT__NEXT_OFFSET, expect->next_offset);
        break;
    case RG_EXPECT_NO_RECORDS:
        pb_append_varint(&body, EXPECT__NO_STREAM, 1);
        break;
    case RG_EXPECT_STREAM_EXISTS:
        pb_append_varint(&body, EXPECT__STREAM_EXISTS, 1);
        break;
    case RG_EXPECT_LAST_ID:
        pb_append_bytes(&body, EXPECT__LAST_ID,
                        span_make(expect->last_id.data, expect->last_id.size));
        break;
    case RG_EXPECT_NOTHING:
        return 0;
    default:
        return error_note(ERR_USAGE, "expect: unknown kind %d", (int) expect->what);
    }
    pb_append_bytes(out, PUBLISH__EXPECT, buf_span(&body));
    return 0;
}

static int messages_check(const struct rg_client *client, const char *stream,
                          const struct rg_message *messages, size_t count, const char *function)
{
    int result = client_check(client, function);
    if (result < 0) {
        return result;
    }
    if (stream == NULL || messages == NULL) {
        return error_note(ERR_USAGE, "%s: an argument is NULL", function);
    }
    if (count == 0) {
        return error_note(ERR_USAGE, "%s: no messages", function);
    }
    return 0;
}

/* Put all messages into one pack, or none. Lock held. */
static int pack_fill(struct rg_client *client, struct pack *pack, const struct rg_message *messages,
                     size_t count)
{
    if (count > client->limits.batch_records_max) {
        return error_note(ERR_TOO_LARGE, "more than %u messages", client->limits.batch_records_max);
    }
    for (size_t i = 0; i < count; i++) {
        int result = pack_add(client, pack, &messages[i]);
        if (result < 0) {
            return result;
        }
        if (pack->records.size > client->limits.batch_bytes_max) {
            return error_note(ERR_TOO_LARGE, "the messages are larger than %llu bytes",
                              (unsigned long long) client->limits.batch_bytes_max);
        }
    }
    return 0;
}

/* Like pack_result, for a batch whose records are stored or refused one by one. Lock held. */
static int pack_each_result(const struct rg_client *client, struct pack *pack,
                            struct rg_record_result *ret_results,
                            struct rg_published *ret_published)
{
    if (pack->result != 0) {
        return pack_result(client, pack, ret_published);
    }
    pack_results(pack, ret_results);
    pack_note_refusal(pack);
    if (ret_published != NULL) {
        *ret_published = pack->published;
    }
    return 0;
}

/* What becomes of the outcome of a publish. With `later`, no thread waits for it. All pointers may
 * be NULL. */
struct results {
    const struct on_written *later;
    struct rg_record_result *each; /* the server stores or refuses the records one by one */
    struct rg_published *published;
    uint64_t *last_offset;
};

/* Takes the pack. `filled`: the result of filling it. Lock held. */
static int send_and_wait(struct rg_client *client, struct span stream, struct pack *pack,
                         int filled, struct span extra, struct results results)
{
    struct lane *lane = NULL;
    struct waiter waiter;
    int result = client->is_closing ? error_note(ERR_CLOSED, "the client is closed")
                                    : lane_find(client, stream, &lane);
    result = result == 0 ? filled : result;
    if (result < 0) {
        pack_give(client, pack);
        return result;
    }
    lane_seal(client, lane); /* so that earlier publishes are sent first */
    result = pack_submit(client, pack, lane, extra);
    if (result < 0) {
        return result;
    }
    if (results.later != NULL) {
        pack->on_written = *results.later;
        client_wake(client);
        return 0;
    }
    waiter_init(&waiter);
    pack->waiter = &waiter;
    uint64_t corr = pack->pending.corr;
    lead_send_and_wait(client, &waiter, corr);
    pack->waiter = NULL;
    waiter_release(&waiter);
    result = results.each != NULL ? pack_each_result(client, pack, results.each, results.published)
                                  : pack_result(client, pack, results.published);
    if (result == 0 && results.last_offset != NULL) {
        *results.last_offset = pack_last_offset(pack);
    }
    pack_give(client, pack);
    return result;
}

/* Lock not held. */
static int publish_and_wait(struct rg_client *client, const char *stream,
                            const struct rg_message *messages, size_t count, struct span extra,
                            struct results results)
{
    client_lock(client);
    struct pack *pack = pack_take(client, PACK_WAITED);
    int filled = pack_fill(client, pack, messages, count);
    int result = send_and_wait(client, span_of(stream), pack, filled, extra, results);
    client_unlock(client);
    return result;
}

static int publish_sync(struct rg_client *client, const char *stream,
                        const struct rg_message *messages, size_t count,
                        const struct rg_expect *expect, struct results results,
                        const char *function)
{
    LOCAL_BUF(extra);
    int result = messages_check(client, stream, messages, count, function);
    if (result == 0) {
        result = client_check_blocking(client, function);
    }
    if (result == 0) {
        result = expect_encode(&extra, expect);
    }
    if (result == 0) {
        if (results.each != NULL) {
            pb_append_varint(&extra, PUBLISH__ATOMIC, 0);
        }
        result = publish_and_wait(client, stream, messages, count, buf_span(&extra), results);
    }
    return result;
}

int rg_publish_batch(struct rg_client *client, const char *stream,
                     const struct rg_message *messages, size_t count,
                     const struct rg_expect *expect, struct rg_published *ret_published)
{
    return publish_sync(client, stream, messages, count, expect,
                        (struct results){.published = ret_published}, "rg_publish_batch");
}

int publish_batch_begin(struct rg_client *client, const char *stream,
                        const struct rg_message *messages, size_t count,
                        const struct rg_expect *expect, struct on_written on_written)
{
    return publish_sync(client, stream, messages, count, expect,
                        (struct results){.later = &on_written}, "rg_publish_batch");
}

int rg_publish_each(struct rg_client *client, const char *stream, const struct rg_message *messages,
                    size_t count, const struct rg_expect *expect,
                    struct rg_record_result *ret_results, struct rg_published *ret_published)
{
    if (ret_results == NULL) {
        return error_note(ERR_USAGE, "rg_publish_each: ret_results is NULL");
    }
    return publish_sync(client, stream, messages, count, expect,
                        (struct results){.each = ret_results, .published = ret_published},
                        "rg_publish_each");
}

int rg_publish(struct rg_client *client, const char *stream, const void *payload, size_t size,
               uint64_t *ret_offset)
{
    struct rg_message message = {.payload = {payload, size}};
    struct rg_published published = {0};
    int result = rg_publish_batch(client, stream, &message, 1, NULL, &published);
    if (result == 0 && ret_offset != NULL) {
        *ret_offset = published.base_offset;
    }
    return result;
}

/* --- encoded records --- */

/* Like pack_fill. */
static int pack_fill_encoded(const struct rg_client *client, struct pack *pack, struct span batch)
{
    struct batch_limits limits = batch_limits_default();
    struct batch_summary summary;
    uint32_t wrong;
    limits.batch_bytes_max = client->limits.batch_bytes_max;
    limits.record_bytes_max = client->limits.record_bytes_max;
    limits.records_max = client->limits.batch_records_max;
    limits = pack->is_large ? large_limits(limits, UINT64_MAX) : limits;
    int result = batch_check(batch, &limits, &summary, &wrong);
    if (result == ERR_TOO_LARGE) {
        return error_note(result, "the record is larger than %llu bytes, or its id than %d",
                          (unsigned long long) limits.record_bytes_max, ID_BYTES_MAX);
    }
    if (result != 0) {
        return error_note(ERR_BAD_REQUEST, "a header's name is not UTF-8 text");
    }
    buf_append(&pack->records, batch);
    pack->count = summary.records;
    pack->with_id = summary.with_id;
    return 0;
}

int publish_encoded(struct rg_client *client, const char *stream, struct span batch, bool is_large,
                    const struct rg_expect *expect, struct rg_published *ret_published)
{
    LOCAL_BUF(extra);
    int result = expect_encode(&extra, expect);
    if (result != 0) {
        return result;
    }
    VIEW_WRITE(&extra, publish, .large = is_large, .imported = true);
    client_lock(client);
    struct pack *pack = pack_take(client, PACK_WAITED);
    pack->is_large = is_large;
    int filled = pack_fill_encoded(client, pack, batch);
    result = send_and_wait(client, span_of(stream), pack, filled, buf_span(&extra),
                           (struct results){.published = ret_published});
    client_unlock(client);
    return result;
}

/* --- keys --- */

/* Publish records of one key. `if_offset`: as in rg_put_options. `stream_id` may be NULL. */
static int key_write(struct rg_client *client, const char *stream, const uint8_t *stream_id,
                     uint64_t if_offset, const struct rg_message *messages, size_t count,
                     struct results results)
{
    LOCAL_BUF(extra);
    uint64_t began_us = client_now_us();
    int result = 0;
    VIEW_WRITE(&extra, publish,
               .stream_id = span_make(stream_id, stream_id != NULL ? STREAM_ID_SIZE : 0));
    if (if_offset != 0) {
        VIEW_WRITE(
            &extra, publish,
            WITH_MESSAGE(expect, expect, WITH(key_offset, if_offset != RG_ABSENT ? if_offset : 0)));
    }
    do {
        result = publish_and_wait(client, stream, messages, count, buf_span(&extra), results);
    } while (call_outwaits_scan(client, result, began_us));
    return result;
}

static int put(struct rg_client *client, const char *stream, const struct rg_message *message,
               const struct rg_put_options *options, struct results results)
{
    const struct rg_put_options given = options != NULL ? *options : (struct rg_put_options){0};
    const uint64_t ttl_ms = given.ttl_ms != RG_ZERO ? given.ttl_ms : 0;
    struct rg_header headers[HEADERS_MAX + 4];
    int result = client_check_blocking(client, "rg_put");
    if (result < 0) {
        return result;
    }
    if (stream == NULL || message == NULL || message->key.size == 0 || message_has_null(message)) {
        return error_note(ERR_USAGE, "the key is empty, or an argument is NULL");
    }
    if (given.ttl_ms == 0) {
        return key_write(client, stream, NULL, given.if_offset, message, 1, results);
    }
    if (message->header_count > HEADERS_MAX + 2) {
        return error_note(ERR_TOO_LARGE, "more than 32 headers");
    }
    struct rg_message timed = *message;
    for (size_t i = 0; i < message->header_count; i++) {
        headers[i] = message->headers[i];
    }
    timed.headers = headers;
    headers[timed.header_count++] = rg_with_ttl_ms(&ttl_ms);
    if (ttl_ms != 0) { /* or an older value would come back when this one expires */
        headers[timed.header_count++] = rg_with_replaces();
    }
    return key_write(client, stream, NULL, given.if_offset, &timed, 1, results);
}

int rg_put(struct rg_client *client, const char *stream, const struct rg_message *message,
           const struct rg_put_options *options, uint64_t *ret_offset)
{
    struct rg_published published = {0};
    int result = put(client, stream, message, options, (struct results){.published = &published});
    if (ret_offset != NULL && result == 0) {
        *ret_offset = published.base_offset;
    } else if (ret_offset != NULL && result == ERR_WRONG_OFFSET) {
        *ret_offset = published.original_offset != 0 ? published.original_offset : RG_ABSENT;
    }
    return result;
}

int put_begin(struct rg_client *client, const char *stream, const struct rg_message *message,
              const struct rg_put_options *options, struct on_written on_written)
{
    return put(client, stream, message, options, (struct results){.later = &on_written});
}

int rg_delete(struct rg_client *client, const char *stream, struct rg_bytes key,
              const struct rg_put_options *options, uint64_t *ret_offset)
{
    const struct rg_header null = rg_with_null();
    const struct rg_message tombstone = {.key = key, .headers = &null, .header_count = 1};
    return rg_put(client, stream, &tombstone, options, ret_offset);
}

static int append(struct rg_client *client, const char *stream, const uint8_t *stream_id,
                  struct rg_bytes key, uint64_t if_offset, const struct rg_message *messages,
                  size_t count, struct results results)
{
    int result = messages_check(client, stream, messages, count, "rg_append");
    if (result != 0) {
        return result;
    }
    result = client_check_blocking(client, "rg_append");
    if (result != 0) {
        return result;
    }
    if (key.data == NULL || key.size == 0) {
        return error_note(ERR_USAGE, "an append needs a key");
    }
    for (size_t i = 0; i < count; i++) {
        struct span own = span_make(messages[i].key.data, messages[i].key.size);
        if (message_has_null(&messages[i]) ||
            (own.size != 0 && !span_equal(own, span_make(key.data, key.size)))) {
            return error_note(ERR_USAGE, "message %zu of the append has another key, or NULL", i);
        }
    }
    struct rg_message *keyed = mem_copy(messages, count * sizeof(*messages));
    for (size_t i = 0; i < count; i++) {
        keyed[i].key = key;
    }
    result = key_write(client, stream, stream_id, if_offset != 0 ? if_offset : RG_ABSENT, keyed,
                       count, results);
    mem_free(keyed);
    return result;
}

int rg_append(struct rg_client *client, const char *stream, const uint8_t *stream_id,
              struct rg_bytes key, uint64_t if_offset, const struct rg_message *messages,
              size_t count, struct rg_appended *ret_appended)
{
    struct rg_published published = {0};
    uint64_t last_offset = 0;
    int result = append(client, stream, stream_id, key, if_offset, messages, count,
                        (struct results){.published = &published, .last_offset = &last_offset});
    if (ret_appended != NULL && result == 0) {
        *ret_appended =
            (struct rg_appended){.offset = last_offset, .is_duplicate = published.count == 0};
    } else if (ret_appended != NULL && result == ERR_WRONG_OFFSET) {
        *ret_appended = (struct rg_appended){.offset = published.original_offset};
    }
    return result;
}

int append_begin(struct rg_client *client, const char *stream, const uint8_t *stream_id,
                 struct rg_bytes key, uint64_t if_offset, const struct rg_message *messages,
                 size_t count, struct on_written on_written)
{
    return append(client, stream, stream_id, key, if_offset, messages, count,
                  (struct results){.later = &on_written});
}

/* --- in the background --- */

/* Lock held. */
static int publish_batch(struct rg_client *client, struct span stream,
                         const struct rg_message *messages, size_t count,
                         rg_batch_published_fn *done, void *ud)
{
    struct lane *lane = NULL;
    int result = publish_wait_room(client, stream);
    if (result == 0) {
        result = lane_find(client, stream, &lane);
    }
    if (result < 0) {
        return result;
    }
    INVARIANT(lane != NULL);
    uint64_t bytes_before = client->pub.window_bytes;
    uint64_t records_before = client->pub.window_records;
    struct pack *pack = pack_take(client, PACK_BATCH);
    result = pack_fill(client, pack, messages, count);
    if (result < 0) {
        pack_give(client, pack);
    } else {
        lane_seal(client, lane);
        pack->lane = lane;
        pack->batch_done = done;
        pack->ud = ud;
        result = pack_submit(client, pack, lane, (struct span){0});
    }
    if (result < 0) {
        client->pub.window_bytes = bytes_before;
        client->pub.window_records = records_before;
        return result;
    }
    client_wake(client);
    return 0;
}

int rg_publish_batch_async(struct rg_client *client, const char *stream,
                           const struct rg_message *messages, size_t count,
                           rg_batch_published_fn *done, void *ud)
{
    int result = messages_check(client, stream, messages, count, "rg_publish_batch_async");
    if (result < 0) {
        return result;
    }
    client_lock(client);
    result = publish_batch(client, span_of(stream), messages, count, done, ud);
    client_unlock(client);
    return result;
}
