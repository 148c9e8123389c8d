/* scan: see the header. Must never skip the check of rights unless an option says so. */
#include "frontd/nats/jetstream/member.h"

#include "common/base/err.h"
#include "common/base/topic.h"

#define AT(name) RAILGUN__START__AT__AT_##name

enum { COLLECTED_BYTES_MAX = 32 << 20, SCAN_LAPS_MAX = 100, PAGE_RECORDS = 10000 };

static jet_done_fn scanned;

static void scan_from(struct jet_call *call, uint64_t from)
{
    LOCAL_BUF(body);
    char room[NAME_SIZE_MAX];
    struct start_view start = {WITH(at, from != 0 ? AT(OFFSET) : AT(FIRST)), WITH(offset, from)};
    if (call->scan.options.from_last) {
        start = (struct start_view){WITH(at, AT(LAST_N)), WITH(offset, 1)};
        call->scan.options.from_last = false;
    }
    VIEW_WRITE(&body, read, WITH(stream, jet_place_of(call, call->scan.options.in_timers, room)),
               .start_view = &start);
    buf_append(&body, buf_span(&call->scan.read));
    call->scan.page_from = from;
    if (call->scan.options.needs_no_right) {
        jet_ask_own(call, BODY(READ), buf_span(&body), scanned);
    } else {
        jet_ask(call, 0, BODY(READ), buf_span(&body), scanned);
    }
}

static uint64_t collected_by(const struct jet_call *call)
{
    return call->collected_bytes + call->scan.offsets.size;
}

/* The memory of the connection's lists of offsets and subjects, except in the current call. */
static uint64_t collected_by_others(const struct jet *jet)
{
    uint64_t bytes = 0;
    HASH_EACH (const struct jet_member, member, jet->members) {
        bytes += member->lasts.size;
    }
    HASH64_EACH (const struct gateway_frame, open, jet->client->asked) {
        const struct jet_call *call = jet_call_of(open);
        bytes += call != NULL ? collected_by(call) : 0;
    }
    return bytes;
}

static bool is_beyond_limits(const struct jet_call *call)
{
    const struct jet_scan_options *options = &call->scan.options;
    return ((options->keeps_offsets || options->collects) &&
            collected_by_others(call->jet) + collected_by(call) > COLLECTED_BYTES_MAX) ||
           (options->until_ms != 0 && loop_now_ms(call->jet->frontd->loop) > options->until_ms);
}

static bool has_enough(const struct jet_scan *scan, uint64_t next)
{
    const struct jet_scan_options *options = &scan->options;
    return (options->needs_one && scan->count != 0) ||
           (options->before != 0 && next >= options->before) ||
           (options->count_max != 0 && scan->count >= options->count_max) ||
           (options->pages_max != 0 && scan->pages >= options->pages_max);
}

/* Returns false if the job wants no more. */
static bool page_take(struct jet_call *call, const struct gateway_answer *answer)
{
    struct jet_scan *scan = &call->scan;
    if (scan->options.take_page != NULL) {
        return scan->options.take_page(call, answer);
    }
    for (struct record_walk walk = record_walk_of(answer); record_walk_next(&walk); scan->count++) {
        scan->last = walk.offset;
        if (scan->options.take != NULL && !scan->options.take(call, &walk)) {
            return false;
        }
        if (scan->options.keeps_offsets) {
            buf_append(&scan->offsets, span_make(&walk.offset, sizeof(walk.offset)));
        }
    }
    return true;
}

static void scanned(struct jet_call *call, const struct gateway_answer *answer)
{
    static const struct gateway_answer too_many = {.type = BODY(ERROR), .error = ERR_QUOTA};
    struct jet_scan *scan = &call->scan;
    struct read_ok_view page = read_ok_view(answer->body);
    uint64_t next = page.next_offset;
    if (answer->error == ERR_OUT_OF_RANGE && scan->page_from != 0 &&
        scan->page_from < error_view(answer->body).first_offset) {
        scan_from(call, 0);
        return;
    }
    if (answer->error != 0 || is_beyond_limits(call)) {
        scan->done(call, answer->error != 0 ? answer : &too_many);
        return;
    }
    /* In a table, a key that has changed meanwhile is only found beyond the first end. */
    if (scan->end == 0 || ((page.table || scan->options.follows_end) && next >= scan->end &&
                           scan->laps++ < SCAN_LAPS_MAX)) {
        scan->end = page.end_offset;
    }
    scan->first = scan->count == 0 ? page.base_offset : scan->first;
    scan->count += page.matches;
    scan->pages++;
    if (page_take(call, answer) && next < scan->end && next > scan->page_from &&
        !has_enough(scan, next)) {
        scan_from(call, next);
    } else {
        scan->done(call, answer);
    }
}

void jet_scan_repeat(struct jet_call *call, jet_done_fn *done, uint64_t from)
{
    call->scan.done = done;
    call->scan.end = call->scan.count = call->scan.last = 0;
    scan_from(call, from);
}

bool jet_scan_is_by_key(const struct jet_scan_options *options)
{
    struct span filter = options->filter;
    return filter.size != 0 && topic_check_subject(filter) == NULL &&
           (options->is_subject || memchr(filter.data, ',', filter.size) == NULL);
}

void jet_scan(struct jet_call *call, jet_done_fn *done, struct jet_scan_options options)
{
    struct jet_scan *scan = &call->scan;
    bool is_key = jet_scan_is_by_key(&options);
    uint32_t records = options.page_records_max != 0 ? options.page_records_max : PAGE_RECORDS;
    jet_scan_release(scan);
    *scan = (struct jet_scan){.options = options, .done = done};
    scan->options.filter = (struct span){0};
    if (options.filter.size != 0) {
        pb_append_bytes(&scan->read, is_key ? READ__KEY : READ__FILTER, options.filter);
    }
    VIEW_WRITE(&scan->read, read, .max_records = options.needs_one ? 1 : records,
               .last_per_key = options.is_last_per_key, .last_before = options.last_before,
               .takes_skips = true, .count_matches = options.only_counts);
    if (options.needs_one || options.only_counts || (is_key && options.is_last_per_key)) {
        /* The session reserves room for each page. That for whole pages would allow few gets. */
        pb_append_varint(&scan->read, READ__MAX_BYTES, call->jet->session->page_bytes + 1);
    }
    scan_from(call, options.from);
}
