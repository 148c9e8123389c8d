/* direct: the answers to direct gets: one message, a batch, or the last messages of several
 * subjects. Must never end a batch that has failed with the status of a complete one. */
#include "frontd/jetstream/private.h"

#include "common/base/err.h"
#include "common/base/key_filter.h"
#include "common/base/minmax.h"
#include "common/base/topic.h"

enum {
    COUNTED_MAX = 10000, /* beyond these two, the pending messages of a subject are estimated */
    COUNTED_PAGES = 4,
    SUBJECTS_MAX = 1024, /* as in nats-server */
    TOO_NEW_BYTES_MAX = 4 << 10,
    KEPT_BYTES_MAX = 512 << 10,
};

#define PROGRESS "Nats-Num-Pending: %" PRIu64 "\r\nNats-Last-Sequence: %" PRIu64

void jet_direct_send(struct jet_call *call, const struct record_walk *walk)
{
    struct jet_get *self = call->get;
    struct nats_message message = {.subject = buf_span(&call->reply),
                                   .payload = walk->record.payload};
    LOCAL_BUF(stream);
    LOCAL_BUF(more);
    jet_show_name(&stream, buf_span(&call->stream), false);
    struct span subject = jet_subject_of(&walk->record, buf_span(&stream));
    buf_printf(&more, "Nats-Stream: %s\r\nNats-Subject: ", buf_text(&stream));
    buf_append(&more, subject);
    buf_printf(&more, "\r\nNats-Sequence: %" PRIu64 "\r\nNats-Time-Stamp: ", walk->offset);
    jet_time_append(&more, walk->ts_us);
    buf_append_text(&more, "\r\n");
    if (self->kind >= GET_BATCH) {
        size_t size = subject.size + message.payload.size +
                      jet_headers_of(call->jet, buf_span(&call->stream), &walk->record, "").size;
        self->bytes_left -= min_u64(self->bytes_left, size);
        self->pending -= self->pending != 0;
        buf_printf(&more, PROGRESS "\r\n", self->pending, self->last);
        self->last = walk->offset;
        self->sent++;
    }
    if (!self->omits_headers || self->kind == GET_MULTI) {
        message.headers =
            jet_headers_of(call->jet, buf_span(&call->stream), &walk->record, buf_text(&more));
    }
    (void) call->jet->host->send(call->jet->client, message.subject, &message);
}

static bool has_room(const struct jet_get *self)
{
    return self->bytes_left != 0 && (self->batch == 0 || self->sent < self->batch);
}

static void end_send(struct jet_call *call)
{
    const struct jet_get *self = call->get;
    LOCAL_BUF(status);
    buf_printf(&status, "204 EOB\r\n" PROGRESS, self->pending, self->last);
    if (self->kind == GET_MULTI) {
        buf_printf(&status, "\r\nNats-UpTo-Sequence: %" PRIu64, self->up_to);
    }
    jet_send_status(call->jet, buf_span(&call->reply), buf_text(&status));
}

static bool has_failed(struct jet_call *call, const struct gateway_answer *answer)
{
    return answer->error != ERR_OUT_OF_RANGE && jet_has_failed(call, answer);
}

/* --- a batch --- */

static bool batch_take(struct jet_call *call, const struct record_walk *walk)
{
    jet_direct_send(call, walk);
    return has_room(call->get);
}

static void batch_sent(struct jet_call *call, const struct gateway_answer *answer)
{
    struct jet_get *self = call->get;
    if (has_failed(call, answer)) {
        return;
    }
    if (self->sent == 0) {
        jet_refuse(call, JET_NO_MESSAGE, "");
    } else {
        self->pending = has_room(self) ? 0 : self->pending;
        end_send(call);
    }
}

static void batch_counted(struct jet_call *call, const struct gateway_answer *answer)
{
    struct jet_scan *scan = &call->scan;
    if (answer->error != 0 && scan->count == 0) { /* a later error may be behind the batch */
        batch_sent(call, answer);
        return;
    }
    uint64_t reached = answer->error == 0 ? read_ok_view(answer->body).next_offset : scan->from;
    call->get->pending = scan->count + scan->end - min_u64(scan->end, reached);
    scan->pages_left = 0;
    scan->only_counts = false;
    scan->count_max = call->get->batch;
    scan->take = batch_take;
    jet_scan(call, scan->first, buf_span(&call->items), false, batch_sent);
}

void jet_direct_batch(struct jet_call *call)
{
    call->scan.only_counts = true;
    call->scan.pages_left = COUNTED_PAGES;
    call->scan.count_max = call->get->batch + COUNTED_MAX;
    jet_scan(call, call->get->from, buf_span(&call->items), false, batch_counted);
}

/* --- the last messages of several subjects --- */

/* scan.subjects has one for each key. */
struct jet_newest {
    uint64_t offset;
    uint64_t ts_us;
    struct span key;
    struct span batch; /* with the record; empty: it must be read again */
    uint8_t bytes[];
};

static bool is_named(const struct jet_call *call, struct span key)
{
    bool matches = !call->get->has_comma;
    for (struct span rest = buf_span(&call->spec); !matches && rest.size != 0;) {
        matches = nats_matches(str_take(&rest, ' '), key);
    }
    return matches;
}

/* In a filter, commas are between the matchers. So a word with a comma becomes `*`. */
static void filter_append(struct buf *out, struct span matchers)
{
    while (matchers.size != 0) {
        for (struct span words = str_take(&matchers, ' '); words.size != 0;) {
            struct span word = str_take(&words, '.');
            buf_append(out, span_find(word, ',') == word.size ? word : span_of("*"));
            buf_append_text(out, words.size != 0 ? "." : "");
        }
        buf_append_text(out, matchers.size != 0 ? "," : "");
    }
}

static bool is_usable(const struct jet_call *call, struct span filter)
{
    return key_filter_check(filter) == NULL &&
           (!key_filter_is_long(filter) || jet_has_level(call->jet, CLUSTER_LEVEL_FIVE));
}

/* Returns false if the history of all the request's subjects must be read. */
static bool too_new_note(struct jet_call *call, struct span key)
{
    bool fits = call->data.size < TOO_NEW_BYTES_MAX && topic_check_subject(key) == NULL &&
                span_find(key, ',') == key.size;
    buf_append_text(&call->data, call->data.size != 0 ? "," : "");
    buf_append(&call->data, key);
    if (!fits || !is_usable(call, buf_span(&call->data))) {
        buf_reset(&call->data);
        filter_append(&call->data, buf_span(&call->items));
        return false;
    }
    return true;
}

static bool newest_take(struct jet_call *call, const struct record_walk *walk)
{
    struct jet_scan *scan = &call->scan;
    struct span key = walk->record.key;
    LOCAL_BUF(batch);
    if (!is_named(call, key)) {
        return true;
    }
    if (call->get->up_to != 0 && walk->offset > call->get->up_to) {
        return !call->get->reads_history && too_new_note(call, key);
    }
    struct jet_newest *one = hash_remove(scan->subjects, key);
    scan->bytes -= one != NULL ? sizeof(*one) + key.size + one->batch.size : 0;
    mem_free(one);
    if (scan->bytes + walk->record.raw.size <= KEPT_BYTES_MAX) {
        pb_append_bytes(&batch, RECORD_BATCH__RECORDS, walk->record.raw);
    }
    one = mem_new(sizeof(*one) + key.size + batch.size);
    *one = (struct jet_newest){walk->offset, walk->ts_us, span_make(one->bytes, key.size),
                               span_make(one->bytes + key.size, batch.size)};
    span_copy(one->bytes, key);
    span_copy(one->bytes + key.size, buf_span(&batch));
    scan->bytes += sizeof(*one) + key.size + batch.size;
    (void) hash_put(scan->subjects, one->key, one); /* the key was removed */
    return hash_count(scan->subjects) <= SUBJECTS_MAX;
}

/* Begin another scan, in which the memory of scan.subjects still counts. */
static void scan_on(struct jet_call *call, uint64_t from, struct span filter, jet_done_fn *done)
{
    uint64_t bytes = call->scan.bytes;
    jet_scan(call, from, filter, false, done);
    call->scan.bytes = bytes;
}

static jet_done_fn newest_read;

static void newest_send(struct jet_call *call)
{
    struct jet_get *self = call->get;
    while (self->pending != 0 && has_room(self)) {
        const struct jet_newest *one = *self->next++;
        struct record_walk walk = {.batch = one->batch, .offset = one->offset, .ts_us = one->ts_us};
        if (batch_next(&walk.batch, &walk.record) != 1) {
            call->offset = one->offset;
            scan_on(call, one->offset, span_of(""), newest_read);
            return;
        }
        jet_direct_send(call, &walk);
    }
    end_send(call);
}

static void newest_read(struct jet_call *call, const struct gateway_answer *answer)
{
    struct record_walk walk = record_walk_of(answer);
    if (answer->error == 0 && record_walk_next(&walk) && walk.offset == call->offset) {
        jet_direct_send(call, &walk);
        newest_send(call);
    } else if (!has_failed(call, answer)) {
        jet_send_status(call->jet, buf_span(&call->reply), "409 Message Removed Meanwhile");
    }
}

static bool take_none(struct jet_call *call, const struct record_walk *walk)
{
    (void) call;
    (void) walk;
    return false;
}

static int offset_compare(const void *a, const void *b)
{
    uint64_t one = (*(const struct jet_newest *const *) a)->offset;
    uint64_t other = (*(const struct jet_newest *const *) b)->offset;
    return (one > other) - (one < other);
}

static void newest_found(struct jet_call *call, const struct gateway_answer *answer)
{
    struct jet_get *self = call->get;
    struct jet_scan *scan = &call->scan;
    size_t count = hash_count(scan->subjects);
    if (has_failed(call, answer)) {
        return;
    }
    if (call->data.size != 0 && !self->reads_history && count <= SUBJECTS_MAX) {
        self->reads_history = true;
        scan->before = self->up_to + 1;
        scan_on(call, 0, buf_span(&call->data), newest_found);
        return;
    }
    if (count == 0 || count > SUBJECTS_MAX) {
        jet_send_status(call->jet, buf_span(&call->reply),
                        count == 0 ? "404 No Results" : "413 Too Many Results");
        return;
    }
    self->up_to = self->up_to != 0 ? self->up_to : read_ok_view(answer->body).next_offset - 1;
    self->next = gateway_new_array(&call->inner, count, sizeof(void *));
    HASH_EACH (struct jet_newest, one, scan->subjects) {
        if (one->offset >= self->from) {
            self->next[self->pending++] = one;
        }
    }
    qsort(self->next, self->pending, sizeof(void *), offset_compare);
    scan->needs_one = true;
    scan->take = take_none;
    newest_send(call);
}

void jet_direct_multi(struct jet_call *call)
{
    struct jet_scan *scan = &call->scan;
    LOCAL_BUF(filter);
    filter_append(&filter, buf_span(&call->items));
    if (!is_usable(call, buf_span(&filter))) {
        jet_send_status(call->jet, buf_span(&call->reply), "413 Too Many Subjects");
        return;
    }
    scan->is_subject = false;
    scan->subjects = hash_new();
    scan->take = newest_take;
    jet_scan(call, 0, buf_span(&filter), true, newest_found);
}
