/* remove_request: see the header. Owns the requests until their entry is applied. Must remove the
 * oldest matches first, so that no older value of a key appears. */
#include "logd/readers/remove_request.h"

#include "common/base/bytes.h"
#include "logd/base/events.h"
#include "logd/stream/body.h"
#include "logd/stream/read_index.h"
#include "logd/readers/search.h"
#include "logd/stream/repeats.h"
#include "logd/stream/table.h"
#include "logd/stream/trim.h"

enum {
    RANGES_MAX = 10000,
    STEP_RECORDS = 8192,
    STEP_BYTES = 4 << 20,
    STEPS_MAX = 8, /* of one request */
    WAIT_MS = 3000,
    RETRY_MS = 20,
    RESUME_SIZE = 24,
};

struct remove_request {
    struct list node;
    uint64_t ticket;
    uint64_t object; /* see repeats.h */
    uint64_t index;
    uint64_t until_ms;
    uint64_t after; /* it waits for the records below this offset */
    struct offset_set found;
    struct search search; /* not set: the request has named ranges */
    unsigned steps;
    uint64_t part_first; /* with `keep`: where the scanned part begins; 0: there is no such part */
    /* These three are `resume`. The matches from `at` to before `end` are to be removed, except the
     * newest `keep`. Those are looked for first, in parts from the end of the stream backwards. */
    uint64_t at;
    uint64_t end;
    uint64_t keep;
    bool is_complete;
};

static void request_free(struct remove_request *self)
{
    list_remove(&self->node);
    offset_set_release(&self->found);
    search_release(&self->search);
    mem_free(self);
}

static void request_refuse(struct remove_request *self, struct stream *stream,
                           const struct answer_error *refusal)
{
    if (refusal->error == ERR_OUT_OF_RANGE) {
        read_index_error(stream, self->ticket, refusal);
    } else if (refusal->error != 0) {
        answer_error(stream->logd, self->ticket, refusal);
    }
    request_free(self);
}

/* --- finding the offsets --- */

/* Add some matches from `at` to before `end` to `found`. Errors as search_run. */
static int scan(struct remove_request *self, struct stream *stream, uint64_t end,
                struct answer_error *refusal)
{
    struct pick pick = {0};
    uint64_t damaged_last = 0;
    self->search.scanned = 0;
    self->search.found = &self->found;
    self->search.before = end;
    keep_show(stream, self->keep == 0); /* kept records go too, but never count as the newest */
    int error = search_run(&self->search, stream, &self->at, STEP_RECORDS, STEP_BYTES, &pick,
                           &damaged_last);
    keep_show(stream, false);
    pick_release(&pick);
    self->steps += error == 0;
    if (error == ERR_CORRUPT) {
        refusal->range_first = self->at;
        refusal->range_last = damaged_last;
    }
    return error;
}

/* Choose the records before `end` that take about one step. */
static void part_begin(struct remove_request *self, struct stream *stream)
{
    uint64_t average = trim_live_bytes(stream) / (removal_kept(stream, 0, UINT64_MAX) + 1) + 1;
    self->end = min_u64(self->end, stream_stable_offset(stream)); /* later ones may not stay */
    self->part_first = removal_newest(stream, self->end, STEP_BYTES / average + 1);
    self->at = self->part_first;
}

/* Lower `end` past the matches of the part that stay. */
static void part_end(struct remove_request *self)
{
    uint64_t staying = min_u64(self->keep, self->found.total);
    struct range run;
    self->end = self->part_first;
    for (uint64_t left = self->found.total - staying;
         left != 0 && offset_set_find_from(&self->found, self->end, &run);
         left -= self->end - run.first) {
        self->end = min_u64(run.last + 1, run.first + left);
    }
    self->keep -= staying;
    self->at = self->part_first = 0;
    offset_set_release(&self->found);
}

static bool is_spent(const struct remove_request *self)
{
    return self->part_first == 0 && (self->steps >= STEPS_MAX || self->found.total >= STEP_RECORDS);
}

/* Take one step. Returns 0 if the entry can be proposed in this turn, or else ERR_AGAIN. */
static int find(struct remove_request *self, struct stream *stream, struct answer_error *refusal)
{
    if (self->keep != 0 && removal_is_in_flight(stream) && self->steps == 0) {
        return ERR_AGAIN; /* records that are about to go must not count as kept */
    }
    if (self->keep != 0 && self->part_first == 0 && !is_spent(self)) {
        part_begin(self, stream);
    }
    uint64_t end = min_u64(self->end, stream->next_offset);
    self->at = max_u64(self->at, stream->first_offset);
    int error = self->at < end && !is_spent(self) ? scan(self, stream, end, refusal) : 0;
    if (error != 0) {
        return error == ERR_OVERLOADED ? ERR_AGAIN : error;
    }
    if (self->part_first != 0 && self->at >= end) {
        part_end(self);
    }
    self->is_complete = max_u64(self->at, stream->first_offset) >= min_u64(self->end, end);
    if (self->is_complete || is_spent(self)) {
        return 0;
    }
    logd_mark_dirty(stream->logd, stream);
    return ERR_AGAIN;
}

/* --- proposing --- */

/* Append RemoveOk.resume, unless the request is complete. */
static void append_resume(const struct remove_request *self, struct buf *reply)
{
    uint8_t resume[RESUME_SIZE];
    bytes_put_u64(resume, self->at);
    bytes_put_u64(resume + 8, self->end);
    bytes_put_u64(resume + 16, self->keep);
    VIEW_WRITE(reply, remove_ok, .resume = span_make(resume, self->is_complete ? 0 : RESUME_SIZE));
}

static int propose(struct remove_request *self, struct stream *stream, struct answer_error *refusal)
{
    bool is_by_key = search_is_set(&self->search);
    if (stream_is_gone(stream) || stream->logd->draining) {
        return stream_is_gone(stream) ? ERR_STREAM_DELETED : stream_leave_error(stream);
    }
    if (stream->next_offset < self->after) {
        return ERR_AGAIN;
    }
    if ((!is_by_key || self->keep != 0) && table_is_too_large(stream)) {
        return ERR_QUOTA; /* by key, the oldest go first, so no displaced record can return */
    }
    if (table_has_displaced(stream, 0)) {
        table_hide_displaced(stream); /* they must not count for `keep` */
    }
    int error = is_by_key ? find(self, stream, refusal) : 0;
    error = error == 0 ? table_prepare_removal(stream, is_by_key) : error;
    if (error != 0) {
        return error;
    }
    error = repeats_check(stream, self->ticket, self->object);
    if (error != 0) {
        return error;
    }
    LOCAL_BUF(reply);
    LOCAL_BUF(change);
    append_resume(self, &reply);
    /* Even an entry without offsets proves that this replica still leads. */
    LOCAL_BUF(offsets);
    offset_set_write(&self->found, 0, UINT64_MAX, SIZE_MAX, &offsets);
    struct entry_remove_view entry = {
        .offsets = buf_span(&offsets),
        .change = repeats_describe(stream, self->ticket, buf_span(&reply), &change)};
    return removal_propose(stream, entry, &self->index);
}

void remove_requests_turn(struct stream *stream)
{
    LIST_EACH (struct remove_request, self, &stream->removes, node) {
        uint64_t now_ms = loop_now_ms(stream->logd->loop);
        struct answer_error refusal = {0};
        if (self->steps != 0 && now_ms + WAIT_MS / 2 >= self->until_ms) {
            self->steps = STEPS_MAX; /* a slow scan answers with what it has */
        }
        int error = self->index == REMOVE_NOT_PROPOSED ? propose(self, stream, &refusal) : 0;
        if (error == ERR_AGAIN && now_ms < self->until_ms) {
            logd_flush_at(stream->logd, stream, now_ms + RETRY_MS);
            return;
        }
        if (error != 0) {
            refusal.error = error == ERR_AGAIN ? ERR_OVERLOADED : error;
            refusal.detail = error == ERR_CORRUPT
                                 ? "damaged records may match: remove those by their offsets first"
                             : error == ERR_QUOTA ? TABLE_IS_TOO_LARGE
                                                  : NULL;
            request_refuse(self, stream, &refusal);
        }
    }
}

/* --- requests and answers --- */

/* Returns NULL, or what is wrong with the request. */
static const char *request_read(struct remove_request *self, const struct remove_view *ask)
{
    if ((ask->ranges.count != 0) + (ask->key.size != 0) + (ask->filter.size != 0) != 1) {
        return "give one of ranges, key and filter";
    }
    if (ask->ranges.count > RANGES_MAX) {
        return "ranges: at most 10,000 at once";
    }
    if (ask->ranges.count != 0 && (ask->has_before || ask->keep != 0)) {
        return "before and keep: only with a key or filter";
    }
    if (ask->has_before && ask->before == 0) {
        return "before: offsets begin with 1";
    }
    VIEW_EACH (offset_range, range, ask->ranges) {
        if (range.first == 0 || range.first > range.last || range.last > INT64_MAX) {
            return "ranges: offsets begin with 1, and `first` must not be above `last`";
        }
        offset_set_add(&self->found, range.first, range.last);
    }
    self->is_complete = ask->ranges.count != 0;
    self->end = ask->has_before ? ask->before : UINT64_MAX;
    self->keep = ask->keep;
    if (ask->resume.size == RESUME_SIZE) {
        self->at = bytes_get_u64(ask->resume.data);
        self->end = min_u64(self->end, bytes_get_u64(ask->resume.data + 8));
        self->keep = bytes_get_u64(ask->resume.data + 16);
    } else if (ask->resume.size != 0) {
        return "resume: not from an answer";
    }
    return search_init(&self->search, &(struct read_view){.key = ask->key,
                                                          .filter = ask->filter,
                                                          .uncommitted = true,
                                                          .count_matches = ask->ranges.count == 0});
}

void remove_request_handle(const struct request *request)
{
    struct stream *stream = request->stream;
    const struct remove_view *ask = request->fields;
    struct remove_request *self = MEM_NEW(struct remove_request);
    struct range beyond;
    self->ticket = request->message->ticket;
    self->object = ask->ranges.count != 0 || ask->has_before
                       ? OBJECT_NONE
                       : repeats_key_object(ask->key.size != 0 ? ask->key : ask->filter);
    self->index = REMOVE_NOT_PROPOSED;
    self->after = stream->next_proposed;
    self->until_ms = loop_now_ms(stream->logd->loop) + WAIT_MS;
    list_push_back(&stream->removes, &self->node);
    struct answer_error refusal = {.detail = request_read(self, ask)};
    if (refusal.detail != NULL) {
        refusal.error = ERR_BAD_REQUEST;
    } else if (stream_is_other(stream, ask->stream_id)) {
        refusal.error = ERR_STREAM_CHANGED;
        refusal.stream_id = stream_id(stream);
    } else if (offset_set_find_from(&self->found, stream->next_proposed, &beyond)) {
        refusal.error = ERR_OUT_OF_RANGE;
        refusal.first_offset = stream->first_offset;
        refusal.next_offset = stream->next_proposed;
    } else {
        logd_mark_dirty(stream->logd, stream);
        return;
    }
    request_refuse(self, stream, &refusal);
}

static void note_event(const struct remove_request *self, struct stream *stream, uint64_t count)
{
    struct event event = {.type = RAILGUN__EVENT__TYPE__REMOVED, .count = count};
    for (struct range run; offset_set_find_from(&self->found, event.last + 1, &run);) {
        event.first = event.first != 0 ? event.first : run.first;
        event.last = run.last;
    }
    events_note(stream->logd->events, stream, &event);
}

void remove_requests_applied(struct stream *stream, uint64_t index, uint64_t count)
{
    struct remove_request *self = LIST_ENTRY(stream->removes.next, struct remove_request, node);
    if (list_is_empty(&stream->removes) || self->index != index) {
        return;
    }
    LOCAL_BUF(meta);
    VIEW_WRITE(&meta, remove_ok, WITH(removed, count));
    append_resume(self, &meta);
    answer_ok(stream->logd, self->ticket, RAILGUN__BUS_TYPE__BUS_LOG_REMOVE, buf_span(&meta), NULL);
    if (count != 0) {
        note_event(self, stream, count);
        stream->logd->listeners->groups_tell_withdrawn(stream->groups, &self->found);
    }
    request_free(self);
}

void remove_requests_refuse(struct stream *stream, uint64_t from, int error)
{
    LIST_EACH (struct remove_request, self, &stream->removes, node) {
        if (self->index >= from) {
            request_refuse(self, stream, &(struct answer_error){.error = error});
        }
    }
}
