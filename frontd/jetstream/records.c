/* records: shows records as NATS messages, and scans streams. */
#include "frontd/jetstream/member.h"

#include "common/base/err.h"
#include "common/base/topic.h"

#define AT(name) RAILGUN__START__AT__AT_##name

enum { OFFSETS_BYTES_MAX = 32 << 20, SCAN_RETRIES_MAX = 200, SCAN_RETRY_MS = 25 };

struct jet_walk jet_walk_of(const struct gateway_answer *answer)
{
    if (answer->type == BODY(READ_OK)) {
        struct read_ok_view page = read_ok_view(answer->body);
        return (struct jet_walk){answer->batch, page.skips, page.times, page.count,
                                 .offset = page.base_offset - 1};
    }
    struct deliver_view page = deliver_view(answer->body);
    return (struct jet_walk){answer->batch, page.skips, page.times, page.count,
                             .offset = page.base_offset - 1};
}

bool jet_walk_next(struct jet_walk *self)
{
    struct view_list rest = self->times;
    struct span bytes;
    if (batch_next(&self->batch, &self->record) != 1) {
        return false;
    }
    while (self->next_time_at <= self->taken) {
        self->next_time_at = UINT32_MAX;
        if (view_next_bytes(&rest, &bytes)) {
            struct time_mark_view time = time_mark_view(bytes);
            self->next_time_at = time.after;
            if (time.after <= self->taken) {
                self->ts_us = time.ts_us;
                self->times = rest;
            }
        }
    }
    uint64_t skip = 0;
    self->offset +=
        1 + (self->skips.count != 0 && view_next_number(&self->skips, &skip) ? skip : 0);
    self->taken++;
    return true;
}

struct span jet_subject_of(const struct batch_record *record, struct span shown_stream)
{
    return record->key.size != 0 && topic_check(record->key) == NULL ? record->key : shown_stream;
}

static void header_append(struct buf *out, struct span name, struct span value)
{
    nats_header_encode(out, name, true);
    buf_append_text(out, ": ");
    nats_header_encode(out, value, false);
    buf_append_text(out, "\r\n");
}

void jet_headers_append(struct buf *out, const struct batch_record *record, const char *more)
{
    struct span rest = record->raw;
    struct span name;
    struct span value;
    bool lacks_id = record->id.size != 0 && pb_is_text(record->id);
    if (record->headers == 0 && !lacks_id && more[0] == '\0') {
        return;
    }
    buf_append_text(out, "NATS/1.0\r\n");
    while (batch_header_next(&rest, &name, &value) == 1) {
        lacks_id = lacks_id && !span_is(name, "Nats-Msg-Id");
        header_append(out, name, value);
    }
    if (lacks_id) {
        header_append(out, span_of("Nats-Msg-Id"), record->id);
    }
    buf_printf(out, "%s\r\n", more);
}

/* --- scans --- */

void jet_read(struct jet_call *call, uint64_t from, struct span more, jet_done_fn *done)
{
    LOCAL_BUF(body);
    VIEW_WRITE(&body, read, WITH(stream, buf_span(&call->stream)),
               WITH_MESSAGE(start, start, WITH(at, from != 0 ? AT(OFFSET) : AT(FIRST)),
                            WITH(offset, from)));
    buf_append(&body, more);
    call->scan.from = from;
    jet_ask(call, 0, BODY(READ), buf_span(&body), done);
}

/* The memory of the connection's lists of offsets, without that of the current call. */
static uint64_t offsets_bytes(const struct jet *jet)
{
    const struct jet_member *member = NULL;
    const struct gateway_frame *open = NULL;
    uint64_t bytes = 0;
    for (size_t cursor = 0; (member = hash_next(jet->members, &cursor)) != NULL;) {
        bytes += member->lasts.size;
    }
    for (size_t cursor = 0; (open = hash64_next(jet->client->asked, &cursor)) != NULL;) {
        bytes += ((const struct jet_call *) open->call)->scan.offsets.size;
    }
    return bytes;
}

static void scan_again(struct jet_call *call, const struct gateway_answer *answer)
{
    (void) answer;
    jet_scan_from(call, call->scan.from);
}

static void scanned(struct jet_call *call, const struct gateway_answer *answer)
{
    static const struct gateway_answer too_many = {.type = BODY(ERROR), .error = ERR_QUOTA};
    struct jet_scan *scan = &call->scan;
    struct read_ok_view page = read_ok_view(answer->body);
    uint64_t next = page.next_offset;
    if (answer->error == ERR_OVERLOADED && ++scan->retries < SCAN_RETRIES_MAX) {
        /* logd is still building its table of keys */
        jet_pause(call, SCAN_RETRY_MS, scan_again);
        return;
    }
    scan->bytes += answer->batch.size;
    if (answer->error != 0 ||
        (scan->keeps_offsets &&
         offsets_bytes(call->jet) + scan->offsets.size > OFFSETS_BYTES_MAX) ||
        (scan->bytes_max != 0 && scan->bytes > scan->bytes_max)) {
        scan->done(call, answer->error != 0 ? answer : &too_many);
        return;
    }
    scan->end = scan->end != 0 ? scan->end : page.end_offset;
    for (struct jet_walk walk = jet_walk_of(answer); jet_walk_next(&walk); scan->count++) {
        scan->last = walk.offset;
        buf_append(&scan->offsets,
                   span_make(&walk.offset, scan->keeps_offsets ? sizeof(walk.offset) : 0));
    }
    if (next < scan->end && next > scan->from && !(scan->needs_one && scan->count != 0)) {
        jet_scan_from(call, next);
    } else {
        scan->done(call, answer);
    }
}

void jet_scan_from(struct jet_call *call, uint64_t from)
{
    jet_read(call, from, buf_span(&call->scan.read), scanned);
}

void jet_scan(struct jet_call *call, uint64_t from, struct span filter, bool is_last_per_key,
              jet_done_fn *done)
{
    struct jet_scan *scan = &call->scan;
    bool is_key = is_last_per_key && filter.size != 0 && topic_check(filter) == NULL &&
                  memchr(filter.data, ',', filter.size) == NULL;
    scan->done = done;
    scan->end = scan->count = scan->last = scan->bytes = 0;
    buf_reset(&scan->read);
    if (filter.size != 0) {
        pb_append_bytes(&scan->read, is_key ? READ__KEY : READ__FILTER, filter);
    }
    pb_append_varint(&scan->read, READ__LAST_PER_KEY, is_last_per_key);
    pb_append_varint(&scan->read, READ__MAX_RECORDS, scan->needs_one ? 1 : 10000);
    jet_scan_from(call, from);
}
