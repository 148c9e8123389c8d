/* direct: the answers to direct gets: one message, a batch, or the last messages of several
 * subjects. Must never end a batch that has failed with the status of a complete one. */
#include "frontd/nats/jetstream/private.h"

#include "common/base/err.h"
#include "common/base/json.h"
#include "common/base/key_filter.h"
#include "common/base/minmax.h"
#include "common/base/topic.h"

enum {
    COUNTED_MAX = 10000, /* beyond these two, the pending messages of a subject are estimated */
    COUNTED_PAGES = 16,
    SUBJECTS_MAX = 1024, /* as in nats-server */
    TOO_NEW_BYTES_MAX = 4 << 10,
    KEPT_BYTES_MAX = 512 << 10,
    /* Each record grows by its headers, for which the session has reserved no room. */
    SENT_PAGE_RECORDS = 256,
    USUAL_HEADER_BYTES = 256,
};

#define PROGRESS "Nats-Num-Pending: %" PRIu64 "\r\nNats-Last-Sequence: %" PRIu64

/* An answer of several messages. */
struct series {
    const struct jet_get *get;
    uint64_t sent;
    uint64_t sent_bytes;
    uint64_t last; /* offset that was sent */
    uint64_t pending;
    /* Only for GET_MULTI: */
    struct hash *newest;      /* struct jet_newest, by key */
    struct buf too_new;       /* a filter for the keys whose last records are beyond get->up_to */
    bool reads_history;       /* of those */
    uint64_t up_to;           /* the offset for which the answer holds */
    struct jet_newest **next; /* `pending` of them are left to send */
};

static void series_release(void *state)
{
    struct series *self = state;
    hash_destroy_all(&self->newest);
    buf_release(&self->too_new);
}

static const struct jet_job job = {sizeof(struct series), series_release};

void jet_direct_send(struct jet_call *call, const struct jet_get *get,
                     const struct record_walk *walk)
{
    struct nats_message message = {.subject = buf_span(&call->reply),
                                   .payload = walk->record.payload};
    LOCAL_BUF(stream);
    LOCAL_BUF(more);
    jet_show_name(&stream, buf_span(&call->stream), false);
    struct span subject = jet_subject_of(&walk->record, buf_span(&stream));
    (void) buf_reserve(&more, USUAL_HEADER_BYTES);
    buf_append_text(&more, "Nats-Stream: ");
    buf_append(&more, buf_span(&stream));
    buf_append_text(&more, "\r\nNats-Subject: ");
    buf_append(&more, subject);
    buf_append_text(&more, "\r\nNats-Sequence: ");
    json_unsigned(&more, walk->offset);
    buf_append_text(&more, "\r\nNats-Time-Stamp: ");
    jet_time_append(&more, walk->ts_us);
    buf_append_text(&more, "\r\n");
    if (get->kind >= GET_BATCH) {
        struct series *self = jet_state(call, &job);
        self->sent_bytes +=
            subject.size + message.payload.size +
            jet_headers_of(call->jet, buf_span(&call->stream), &walk->record, "").size;
        self->pending -= self->pending != 0;
        buf_printf(&more, PROGRESS "\r\n", self->pending, self->last);
        self->last = walk->offset;
        self->sent++;
    }
    if (!get->omits_headers || get->kind == GET_MULTI) {
        message.headers =
            jet_headers_of(call->jet, buf_span(&call->stream), &walk->record, buf_text(&more));
    }
    (void) call->jet->host->send(call->jet->client, message.subject, &message);
}

static bool has_room(const struct series *self)
{
    return self->sent_bytes < self->get->bytes_max &&
           (self->get->batch == 0 || self->sent < self->get->batch);
}

static void end_send(struct jet_call *call)
{
    const struct series *self = jet_state(call, &job);
    LOCAL_BUF(status);
    buf_printf(&status, "204 EOB\r\n" PROGRESS, self->pending, self->last);
    if (self->get->kind == GET_MULTI) {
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
    const struct series *self = jet_state(call, &job);
    jet_direct_send(call, self->get, walk);
    return has_room(self);
}

static void batch_sent(struct jet_call *call, const struct gateway_answer *answer)
{
    struct series *self = jet_state(call, &job);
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
    struct series *self = jet_state(call, &job);
    const struct jet_scan *scan = &call->scan;
    if (answer->error != 0 && scan->count == 0) { /* a later error may be behind the batch */
        batch_sent(call, answer);
        return;
    }
    uint64_t reached =
        answer->error == 0 ? read_ok_view(answer->body).next_offset : scan->page_from;
    self->pending = scan->count + scan->end - min_u64(scan->end, reached);
    JET_SCAN(call, batch_sent, .from = scan->first, .filter = buf_span(&self->get->matchers),
             .is_subject = true, .follows_end = true, .take = batch_take,
             .count_max = self->get->batch,
             .page_records_max = (uint32_t) min_u64(self->get->batch, SENT_PAGE_RECORDS));
}

void jet_direct_batch(struct jet_call *call, const struct jet_get *get)
{
    struct series *self = jet_state(call, &job);
    self->get = get;
    JET_SCAN(call, batch_counted, .from = get->from, .filter = buf_span(&get->matchers),
             .is_subject = true, .only_counts = true, .needs_no_right = true,
             .pages_max = COUNTED_PAGES, .count_max = get->batch + COUNTED_MAX);
}

/* --- the last messages of several subjects --- */

struct jet_newest {
    uint64_t offset;
    uint64_t ts_us;
    struct span key;
    struct span batch; /* with the record; empty: it must be read again */
    uint8_t bytes[];
};

static bool is_named(const struct jet_get *get, struct span key)
{
    bool matches = !get->has_comma;
    for (struct span rest = buf_span(&get->subjects); !matches && rest.size != 0;) {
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

/* Returns false if the history of all the request's subjects must be read. */
static bool too_new_note(struct jet_call *call, struct span key)
{
    struct series *self = jet_state(call, &job);
    bool fits = self->too_new.size < TOO_NEW_BYTES_MAX && topic_check_subject(key) == NULL &&
                span_find(key, ',') == key.size;
    buf_append_text(&self->too_new, self->too_new.size != 0 ? "," : "");
    buf_append(&self->too_new, key);
    if (!fits || key_filter_check(buf_span(&self->too_new)) != NULL) {
        buf_reset(&self->too_new);
        filter_append(&self->too_new, buf_span(&self->get->matchers));
        return false;
    }
    return true;
}

static bool newest_take(struct jet_call *call, const struct record_walk *walk)
{
    struct series *self = jet_state(call, &job);
    struct span key = walk->record.key;
    LOCAL_BUF(batch);
    if (!is_named(self->get, key)) {
        return true;
    }
    if (self->get->up_to != 0 && walk->offset > self->get->up_to) {
        return !self->reads_history && too_new_note(call, key);
    }
    struct jet_newest *one = hash_remove(self->newest, key);
    call->collected_bytes -= one != NULL ? sizeof(*one) + key.size + one->batch.size : 0;
    mem_free(one);
    if (call->collected_bytes + walk->record.raw.size <= KEPT_BYTES_MAX) {
        pb_append_bytes(&batch, RECORD_BATCH__RECORDS, walk->record.raw);
    }
    one = mem_new(sizeof(*one) + key.size + batch.size);
    *one = (struct jet_newest){walk->offset, walk->ts_us, span_make(one->bytes, key.size),
                               span_make(one->bytes + key.size, batch.size)};
    span_copy(one->bytes, key);
    span_copy(one->bytes + key.size, buf_span(&batch));
    call->collected_bytes += sizeof(*one) + key.size + batch.size;
    (void) hash_put(self->newest, one->key, one); /* the key was removed */
    return hash_count(self->newest) <= SUBJECTS_MAX;
}

static jet_done_fn newest_read;

static void newest_send(struct jet_call *call)
{
    struct series *self = jet_state(call, &job);
    while (self->pending != 0 && has_room(self)) {
        const struct jet_newest *one = *self->next;
        struct record_walk walk = {.batch = one->batch, .offset = one->offset, .ts_us = one->ts_us};
        if (batch_next(&walk.batch, &walk.record) != 1) {
            JET_SCAN(call, newest_read, .from = one->offset, .needs_one = true, .collects = true);
            return;
        }
        jet_direct_send(call, self->get, &walk);
        self->next++;
    }
    end_send(call);
}

static void newest_read(struct jet_call *call, const struct gateway_answer *answer)
{
    struct series *self = jet_state(call, &job);
    struct record_walk walk = record_walk_of(answer);
    if (answer->error == 0 && record_walk_next(&walk) && walk.offset == (*self->next)->offset) {
        jet_direct_send(call, self->get, &walk);
        self->next++;
        newest_send(call);
    } else if (!has_failed(call, answer)) {
        jet_send_status(call->jet, buf_span(&call->reply), "409 Message Removed Meanwhile");
    }
}

static int offset_compare(const void *a, const void *b)
{
    uint64_t one = (*(const struct jet_newest *const *) a)->offset;
    uint64_t other = (*(const struct jet_newest *const *) b)->offset;
    return (one > other) - (one < other);
}

static void newest_found(struct jet_call *call, const struct gateway_answer *answer)
{
    struct series *self = jet_state(call, &job);
    size_t count = hash_count(self->newest);
    if (has_failed(call, answer)) {
        return;
    }
    if (self->too_new.size != 0 && !self->reads_history && count <= SUBJECTS_MAX) {
        self->reads_history = true;
        JET_SCAN(call, newest_found, .filter = buf_span(&self->too_new),
                 .before = self->get->up_to + 1, .follows_end = true, .take = newest_take,
                 .collects = true);
        return;
    }
    if (count == 0 || count > SUBJECTS_MAX) {
        jet_send_status(call->jet, buf_span(&call->reply),
                        count == 0 ? "404 No Results" : "413 Too Many Results");
        return;
    }
    self->up_to =
        self->get->up_to != 0 ? self->get->up_to : read_ok_view(answer->body).next_offset - 1;
    self->next = gateway_new_array(&call->inner, count, sizeof(void *));
    HASH_EACH (struct jet_newest, one, self->newest) {
        if (one->offset >= self->get->from) {
            self->next[self->pending++] = one;
        }
    }
    qsort(self->next, self->pending, sizeof(void *), offset_compare);
    newest_send(call);
}

void jet_direct_multi(struct jet_call *call, const struct jet_get *get)
{
    struct series *self = jet_state(call, &job);
    LOCAL_BUF(filter);
    self->get = get;
    filter_append(&filter, buf_span(&self->get->matchers));
    if (key_filter_check(buf_span(&filter)) != NULL) {
        jet_send_status(call->jet, buf_span(&call->reply), "413 Too Many Subjects");
        return;
    }
    self->newest = hash_new();
    JET_SCAN(call, newest_found, .filter = buf_span(&filter), .is_last_per_key = true,
             .follows_end = true, .take = newest_take, .collects = true);
}
