/* groups_dead_letters: lists, replays and drops dead letters. Changes are answered when the log
 * entry is applied. */

#include "logd/consumers/dead_move.h"
#include "logd/consumers/body.h"
#include "logd/consumers/remote.h"
#include "logd/group/keys.h"
#include "logd/stream/body.h"
#include "logd/stream/repeats.h"

enum { LIST_DEFAULT = 1000, LIST_MAX = 4000, RANGES_MAX = 65536 };

static int ranges_check_all(struct view_list ranges)
{
    VIEW_EACH (offset_range, range, ranges) {
        if (range.first == 0 || range.first > range.last) {
            return ERR_BAD_REQUEST;
        }
    }
    return ranges.count > RANGES_MAX ? ERR_BAD_REQUEST : 0;
}

/* --- listing --- */

/* `dlq_stream` is the group's present dead-letter stream. */
static void letter_append(struct groups *self, struct hosted *hosted, struct span dlq_stream,
                          const struct dead_letters *letters, uint64_t offset, bool is_dead)
{
    struct buf *meta = &self->meta;
    size_t letter = pb_begin(meta, DEAD_LETTERS_OK__ITEMS);
    pb_append_varint(meta, DEAD_LETTER__OFFSET, offset);
    if (is_dead) {
        pb_append_varint(meta, DEAD_LETTER__DLQ_OFFSET,
                         letters->dlq_first + (offset - letters->first));
    }
    VIEW_WRITE(meta, dead_letter, WITH(reason, span_of(deadletter_reason(letters->reason))),
               WITH(failed, letters->failed), WITH(attempts, letters->attempts));
    if (letters->error != NULL) {
        pb_append_bytes(meta, DEAD_LETTER__LAST_ERROR, span_of(letters->error));
    }
    if (is_dead && letters->dlq_log_group != 0) {
        struct span name = deadletter_copy_in(self, hosted, letters);
        if (!span_equal(name, dlq_stream)) {
            pb_append_bytes(meta, DEAD_LETTER__DLQ_STREAM, name);
        }
    }
    pb_end(meta, letter);
}

/* List dying and dead messages, in order of offset. */
static void letters_list(struct groups *self, struct hosted *hosted, uint64_t after, uint64_t limit)
{
    const struct group_state *state = group_replicated(hosted->group);
    const struct group_dead *dead = &state->dead;
    struct span dlq_stream = group_limits_dlq_stream(buf_span(&state->spec));
    uint64_t at = after + 1;
    uint64_t count = 0;
    pb_append_bytes(&self->meta, DEAD_LETTERS_OK__DLQ_STREAM, dlq_stream);
    while (after < INT64_MAX) {
        const struct dead_letters *dying = dead_list_from(&dead->dying, at);
        const struct dead_letters *moved = dead_list_from(&dead->dead, at);
        bool is_dead = moved != NULL && (dying == NULL || moved->first < dying->first);
        const struct dead_letters *letters = is_dead ? moved : dying;
        if (letters == NULL) {
            return;
        }
        at = at > letters->first ? at : letters->first;
        if (count == limit) {
            pb_append_varint(&self->meta, DEAD_LETTERS_OK__MORE, 1);
            return;
        }
        letter_append(self, hosted, dlq_stream, letters, at, is_dead);
        count++;
        at++;
    }
}

/* Answer with the list. `hosted` is NULL if nobody has consumed yet: then there are no dead
 * letters. */
static void list_answer(struct groups *self, struct hosted *hosted,
                        const struct dead_letters_view *ask, uint64_t ticket)
{
    uint64_t limit = ask->limit == 0 ? LIST_DEFAULT : ask->limit;
    buf_reset(&self->meta);
    if (hosted != NULL) {
        letters_list(self, hosted, ask->after, limit < LIST_MAX ? limit : LIST_MAX);
    }
    groups_answer(self, ticket, RAILGUN__BUS_TYPE__BUS_LOG_DEAD_LETTERS, &self->meta);
}

/* --- changing --- */

struct change {
    struct groups *groups;
    struct hosted *hosted;
    bool is_trial;  /* only count */
    uint64_t asked; /* dead-letter streams up to this log group have said where they begin */
    const struct remote_stream *unasked; /* the next one that matters */
    uint64_t changed;
    uint64_t expired;
};

static bool is_gone(const struct stream *stream, uint64_t offset)
{
    return offset < stream->first_offset || offset_set_has(removal_hidden(stream), offset);
}

/* A restored dead-letter stream may end before the copy. */
static bool is_beyond(const struct stream *dlq, uint64_t offset)
{
    return stream_leads(dlq) && offset >= dlq->next_offset;
}

/* Are both the record and its copy gone? */
static bool has_expired(struct change *self, const struct dead_letters *letters, uint64_t offset)
{
    if (!is_gone(self->groups->stream, offset)) {
        return false;
    }
    struct forward_target dlq = deadletter_copies(self->groups, self->hosted, letters);
    uint64_t copy = letters->dlq_first + (offset - letters->first);
    if (dlq.away == NULL) {
        return dlq.here != NULL ? is_gone(dlq.here, copy) || is_beyond(dlq.here, copy)
                                : logd_has_read_catalog(self->groups->stream->logd);
    }
    if (dlq.away->log_group > self->asked &&
        (self->unasked == NULL || dlq.away->log_group < self->unasked->log_group)) {
        self->unasked = dlq.away;
    }
    return copy < dlq.away->first_offset;
}

static void change_range(struct change *self, uint64_t op, uint64_t first, uint64_t last)
{
    struct group *group = self->hosted->group;
    uint64_t count =
        first <= last ? dead_list_count_in(&group_replicated(group)->dead.dead, first, last) : 0;
    if (count > 0 && !self->is_trial && op == RAILGUN__DEAD_LETTERS__OP__REPLAY) {
        group_note_replayed(group, first, last);
    } else if (count > 0 && !self->is_trial) {
        group_note_dropped(group, first, last);
    }
    self->changed += count;
}

/* A replay leaves out the dead letters that have expired. */
static void change_unexpired(struct change *self, uint64_t op, uint64_t first, uint64_t last)
{
    const struct dead_list *dead = &group_replicated(self->hosted->group)->dead.dead;
    const struct dead_letters *letters;
    for (uint64_t at = first;
         op == RAILGUN__DEAD_LETTERS__OP__REPLAY && (letters = dead_list_from(dead, at)) != NULL;
         at++) {
        at = max_u64(at, letters->first);
        if (at > last) {
            break;
        }
        if (has_expired(self, letters, at)) {
            change_range(self, op, first, at - 1);
            first = at + 1;
            self->expired++;
        }
    }
    change_range(self, op, first, last);
}

static void change_all(struct change *self, const struct dead_letters_view *ask)
{
    struct ranges *named = ranges_new(); /* the request's ranges may overlap */
    if (ask->all) {
        ranges_set(named, 1, INT64_MAX, 0);
    }
    VIEW_EACH (offset_range, range, ask->ranges) {
        if (range.first <= INT64_MAX) {
            ranges_set(named, range.first, min_u64(range.last, INT64_MAX), 0);
        }
    }
    RANGE_EACH (range, named) {
        change_unexpired(self, ask->op, range.first, range.last);
    }
    ranges_destroy(&named);
}

/* A request. It may have to wait until another node says where a dead-letter stream begins. */
struct dead_request {
    struct logd *logd;
    uint64_t log_group;
    uint64_t group_id;
    uint64_t ticket;
    uint64_t asked; /* as in struct change */
    struct span ask;
};

static void handle(struct groups *self, const struct dead_request *request);

/* Without an answer, the copies are taken to exist. */
static void on_first_offset(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct dead_request *request = ud;
    struct logd *logd = request->logd;
    bool is_ending = logd->bus == NULL || logd->draining;
    const struct stream *stream = is_ending ? NULL : streams_find(logd, request->log_group);
    if (stream != NULL && stream->groups != NULL && stream_is_open(stream) &&
        stream_leads(stream)) {
        struct remote_stream *dlq = remote_find(logd->remote_streams, request->asked);
        if (dlq != NULL && outcome == BUS_OK && reply->status == ERR_OUT_OF_RANGE) {
            dlq->first_offset = error_view(reply->meta).first_offset;
        }
        handle(stream->groups, request);
    } else if (logd->bus != NULL) {
        answer_status(logd, request->ticket, ERR_NOT_LEADER);
    }
    mem_free(request);
}

static void ask_first_offset(const struct dead_request *request, const struct remote_stream *dlq)
{
    LOCAL_BUF(meta);
    struct dead_request *copy = mem_new(sizeof(*copy) + request->ask.size);
    *copy = *request;
    copy->asked = dlq->log_group;
    copy->ask.data = memcpy(copy + 1, request->ask.data, request->ask.size);
    VIEW_WRITE(&meta, read,
               WITH_MESSAGE(start, start, WITH(at, RAILGUN__START__AT__AT_OFFSET), WITH(offset, 1)),
               WITH(max_records, 1));
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_LOG_READ, .meta = buf_span(&meta)};
    remote_ask(request->logd->remote_streams, dlq, &out, on_first_offset, copy);
}

static void change_answer(struct groups *self, struct hosted *hosted,
                          const struct dead_letters_view *ask, const struct dead_request *request)
{
    const struct group_state *state = group_replicated(hosted->group);
    struct change trial = {
        .groups = self, .hosted = hosted, .is_trial = true, .asked = request->asked};
    struct change change = {.groups = self, .hosted = hosted};
    LOCAL_BUF(reply);
    change_all(&trial, ask);
    if (trial.unasked != NULL) {
        ask_first_offset(request, trial.unasked);
        return;
    }
    group_limit_entries(hosted->group, self->stream->logd->options.journal.file_bytes / 2);
    if (state->limits.scans && ask->op == RAILGUN__DEAD_LETTERS__OP__REPLAY &&
        state->dead.reopened.total + trial.changed > group_window(hosted->group)) {
        groups_refuse(self, request->ticket, ERR_TOO_LARGE,
                      "this group replays at most max_waiting messages at a time");
        return;
    }
    groups_tick(self, hosted);
    change_all(&change, ask);
    groups_touched(self, hosted);
    VIEW_WRITE(&reply, dead_letters_ok,
               WITH(dlq_stream, group_limits_dlq_stream(buf_span(&state->spec))),
               WITH(changed, change.changed), .expired = change.expired);
    groups_sync_wait(self, request->ticket, RAILGUN__BUS_TYPE__BUS_LOG_DEAD_LETTERS, &reply);
}

static void handle(struct groups *self, const struct dead_request *request)
{
    struct dead_letters_view ask = dead_letters_view(request->ask);
    const char *detail = "LogDeadLetters";
    int error = ranges_check_all(ask.ranges);
    struct hosted *hosted = groups_find(self, request->group_id);
    bool is_list = ask.op == RAILGUN__DEAD_LETTERS__OP__LIST;
    bool is_change =
        ask.op == RAILGUN__DEAD_LETTERS__OP__REPLAY || ask.op == RAILGUN__DEAD_LETTERS__OP__DROP;
    const char *why = groups_why_closed(self, hosted, span_of(""));
    if (error == 0 && is_change && why != NULL) {
        error = ERR_READ_ONLY;
        detail = why;
    } else if (error == 0 && !is_list && !is_change) {
        error = ERR_BAD_REQUEST;
        detail = "op";
    } else if (error == 0 && is_change && ask.all == (ask.ranges.count > 0)) {
        error = ERR_BAD_REQUEST;
        detail = "either ranges or all";
    } else if (error == 0 && self->sync_count >= GROUPS_SYNCS_MAX) {
        error = ERR_OVERLOADED;
        detail = "too many requests wait";
    } else if (error == 0 && is_change) {
        error = repeats_check(self->stream, request->ticket, OBJECT_GROUPS + request->group_id);
        detail = NULL;
    }
    if (error != 0) {
        groups_refuse(self, request->ticket, error, detail);
    } else if (is_list || hosted == NULL) {
        list_answer(self, hosted, &ask, request->ticket);
    } else {
        change_answer(self, hosted, &ask, request);
    }
}

void groups_handle_dead(const struct request *request)
{
    const struct log_dead_letters_view *outer = request->fields;
    handle(request->groups,
           &(struct dead_request){.logd = request->logd,
                                  .log_group = stream_log_group(request->groups->stream),
                                  .group_id = outer->group_id,
                                  .ticket = request->message->ticket,
                                  .ask = outer->ask});
}
