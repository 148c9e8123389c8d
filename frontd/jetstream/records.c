/* records: shows records as NATS messages, and scans streams. */
#include "frontd/jetstream/member.h"

#include <inttypes.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/topic.h"

#define AT(name) RAILGUN__START__AT__AT_##name

enum { OFFSETS_BYTES_MAX = 32 << 20, SCAN_RETRIES_MAX = 200, SCAN_RETRY_MS = 25 };
enum { SCAN_LAPS_MAX = 100, SUBJECT_OVERHEAD = 64 };
/* Each record of a direct get grows by its headers, for which the session has reserved no room. */
enum { PAGE_RECORDS = 10000, SENT_PAGE_RECORDS = 256 };

struct span jet_subject_of(const struct batch_record *record, struct span shown_stream)
{
    return record->key.size != 0 && topic_check_subject(record->key) == NULL ? record->key
                                                                             : shown_stream;
}

static void header_append(struct buf *out, struct span name, struct span value)
{
    nats_header_encode(out, name, true);
    buf_append_text(out, ": ");
    nats_header_encode(out, value, false);
    buf_append_text(out, "\r\n");
}

struct span jet_headers_of(struct jet *jet, struct span stream, const struct batch_record *record,
                           const char *more)
{
    struct buf *out = &jet->headers;
    struct span rest = record->raw;
    struct span name;
    struct span value;
    bool lacks_id = record->id.size != 0 && pb_is_text(record->id);
    bool is_marker = record->is_null && stream_spec_view(jet_spec_of(jet, stream)).table;
    if (record->headers == 0 && !lacks_id && !is_marker && more[0] == '\0') {
        return span_of("");
    }
    buf_set(out, span_of("NATS/1.0\r\n"));
    while (batch_header_next(&rest, &name, &value) == 1) {
        lacks_id = lacks_id && !span_is(name, "Nats-Msg-Id");
        is_marker = is_marker && !span_is(name, "KV-Operation");
        header_append(out, name, value);
    }
    if (lacks_id) {
        header_append(out, span_of("Nats-Msg-Id"), record->id);
    }
    if (is_marker) { /* some clients look only for the first of these headers */
        buf_append_text(out, "KV-Operation: PURGE\r\nNats-Marker-Reason: MaxAge\r\n");
        uint64_t ms = record->has_ttl_ms ? record->ttl_ms
                                         : stream_spec_view(jet_spec_of(jet, stream)).tombstone_ms;
        if (ms != 0) {
            buf_printf(out, "Nats-TTL: %" PRIu64 "s\r\n", (ms + 999) / 1000);
        }
    }
    buf_append_text(out, more);
    buf_append_text(out, "\r\n");
    return buf_span(out);
}

/* --- scans --- */

static jet_done_fn scanned;

static void scan_from(struct jet_call *call, uint64_t from)
{
    LOCAL_BUF(body);
    VIEW_WRITE(&body, read, WITH(stream, buf_span(&call->stream)),
               WITH_MESSAGE(start, start, WITH(at, from != 0 ? AT(OFFSET) : AT(FIRST)),
                            WITH(offset, from)));
    buf_append(&body, buf_span(&call->scan.read));
    call->scan.from = from;
    if (call->scan.only_counts || call->scan.is_own) { /* the client gets none of the records */
        jet_ask_own(call, BODY(READ), buf_span(&body), scanned);
    } else {
        jet_ask(call, 0, BODY(READ), buf_span(&body), scanned);
    }
}

static uint64_t scan_memory(const struct jet_scan *scan)
{
    return scan->subjects != NULL ? scan->bytes : scan->offsets.size;
}

/* The memory of the connection's lists of offsets and subjects, except in the current call. */
static uint64_t offsets_bytes(const struct jet *jet)
{
    uint64_t bytes = 0;
    HASH_EACH (const struct jet_member, member, jet->members) {
        bytes += member->lasts.size;
    }
    HASH64_EACH (const struct gateway_frame, open, jet->client->asked) {
        const struct jet_call *call = jet_call_of(open);
        bytes += call != NULL ? scan_memory(&call->scan) : 0;
    }
    return bytes;
}

static void scan_again(struct jet_call *call, const struct gateway_answer *answer)
{
    (void) answer;
    scan_from(call, call->scan.from);
}

static void subject_count(struct jet_scan *scan, struct span key)
{
    struct jet_subject *subject = hash_get(scan->subjects, key);
    if (subject == NULL && key.size != 0 && topic_check_subject(key) == NULL) {
        subject = mem_new(sizeof(*subject) + key.size + 1);
        memcpy(subject->name, key.data, key.size);
        (void) hash_put(scan->subjects, span_make(subject->name, key.size), subject);
        scan->bytes += key.size + SUBJECT_OVERHEAD;
    }
    if (subject != NULL) {
        subject->count++;
    }
}

/* Takes all records of the walk. */
static void gaps_list(struct jet_call *call, const struct read_ok_view *page,
                      struct record_walk *walk)
{
    struct jet_scan *scan = &call->scan;
    for (uint64_t at = scan->from != 0 ? scan->from : page->base_offset; at < page->next_offset;) {
        uint64_t kept = record_walk_next(walk) ? walk->offset : page->next_offset;
        for (; at < kept && scan->gaps_left != 0; scan->gaps_left--) {
            buf_printf(&call->data, "%s%" PRIu64, scan->count++ != 0 ? "," : "", at++);
        }
        at = kept + 1;
    }
    scan->end = scan->gaps_left != 0 ? scan->end : 0;
}

static bool has_enough(struct jet_scan *scan, uint64_t next)
{
    return (scan->needs_one && scan->count != 0) || (scan->before != 0 && next >= scan->before) ||
           (scan->count_max != 0 && scan->count >= scan->count_max) ||
           (scan->pages_left != 0 && --scan->pages_left == 0);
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
    if (answer->error == ERR_OUT_OF_RANGE && scan->from != 0 &&
        scan->from < error_view(answer->body).first_offset) {
        scan_from(call, 0);
        return;
    }
    scan->bytes += scan->subjects == NULL ? answer->batch.size : 0;
    if (answer->error != 0 ||
        ((scan->keeps_offsets || scan->subjects != NULL) &&
         offsets_bytes(call->jet) + scan_memory(scan) > OFFSETS_BYTES_MAX) ||
        (scan->until_ms != 0 && loop_now_ms(call->jet->frontd->loop) > scan->until_ms) ||
        (scan->bytes_max != 0 && scan->bytes > scan->bytes_max)) {
        scan->done(call, answer->error != 0 ? answer : &too_many);
        return;
    }
    /* In a table, a key that has changed meanwhile is only found beyond the first end. */
    if (scan->end == 0 ||
        ((page.table || scan->take != NULL) && next >= scan->end && scan->laps++ < SCAN_LAPS_MAX)) {
        scan->end = page.end_offset;
    }
    scan->first = scan->count == 0 ? page.base_offset : scan->first;
    scan->count += page.matches;
    struct record_walk walk = record_walk_of(answer);
    if (scan->gaps_left != 0) {
        gaps_list(call, &page, &walk);
    }
    for (; record_walk_next(&walk); scan->count++) {
        scan->last = walk.offset;
        if (scan->take != NULL && !scan->take(call, &walk)) {
            scan->done(call, answer);
            return;
        }
        if (scan->take == NULL && scan->subjects != NULL) {
            subject_count(scan, walk.record.key);
        }
        buf_append(&scan->offsets,
                   span_make(&walk.offset, scan->keeps_offsets ? sizeof(walk.offset) : 0));
    }
    if (next < scan->end && next > scan->from && !has_enough(scan, next)) {
        scan_from(call, next);
    } else {
        scan->done(call, answer);
    }
}

void jet_scan_repeat(struct jet_call *call, uint64_t from)
{
    call->scan.end = call->scan.count = call->scan.last = call->scan.bytes = 0;
    scan_from(call, from);
}

bool jet_scan_is_by_key(const struct jet_call *call, struct span filter)
{
    return filter.size != 0 && topic_check_subject(filter) == NULL &&
           (call->scan.is_subject || memchr(filter.data, ',', filter.size) == NULL);
}

static uint32_t page_records(const struct jet_scan *scan)
{
    if (scan->take != NULL && scan->count_max != 0) {
        return (uint32_t) min_u64(scan->count_max, SENT_PAGE_RECORDS);
    }
    return scan->needs_one ? 1 : PAGE_RECORDS;
}

void jet_scan(struct jet_call *call, uint64_t from, struct span filter, bool is_last_per_key,
              jet_done_fn *done)
{
    struct jet_scan *scan = &call->scan;
    bool is_key = jet_scan_is_by_key(call, filter);
    scan->done = done;
    buf_reset(&scan->read);
    if (filter.size != 0) {
        pb_append_bytes(&scan->read, is_key ? READ__KEY : READ__FILTER, filter);
    }
    VIEW_WRITE(&scan->read, read, .max_records = page_records(scan),
               .last_per_key = is_last_per_key, .last_before = scan->last_before,
               .takes_skips = true, .count_matches = scan->only_counts);
    if (scan->needs_one || scan->only_counts || (is_key && is_last_per_key)) {
        /* The session reserves room for each page. That for whole pages would allow few gets. */
        pb_append_varint(&scan->read, READ__MAX_BYTES, call->jet->session->page_bytes + 1);
    }
    jet_scan_repeat(call, from);
}
