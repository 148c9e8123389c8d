/* groups_dead_letters: lists, replays and drops dead letters. Changes are answered when the log
 * entry is applied. */

#include "logd/consumers/dead_move.h"
#include "logd/consumers/body.h"
#include "logd/group/keys.h"
#include "logd/stream/body.h"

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

static void letter_append(struct groups *self, struct hosted *hosted,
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
        if (!span_equal(
                name, group_limits_dlq_stream(buf_span(&group_replicated(hosted->group)->spec)))) {
            pb_append_bytes(meta, DEAD_LETTER__DLQ_STREAM, name);
        }
    }
    pb_end(meta, letter);
}

/* List dying and dead messages, in order of offset. */
static void letters_list(struct groups *self, struct hosted *hosted, uint64_t after, uint64_t limit)
{
    const struct group_dead *dead = &group_replicated(hosted->group)->dead;
    uint64_t at = after + 1;
    uint64_t count = 0;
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
        letter_append(self, hosted, letters, at, is_dead);
        count++;
        at++;
    }
}

/* Answer with the list. `hosted` is NULL if nobody has consumed yet: then there are no dead
 * letters. */
static void list_answer(struct groups *self, struct hosted *hosted,
                        const struct dead_letters_view *ask, const struct bus_message *message)
{
    uint64_t limit = ask->limit == 0 ? LIST_DEFAULT : ask->limit;
    buf_reset(&self->meta);
    if (hosted != NULL) {
        const struct group_state *state = group_replicated(hosted->group);
        pb_append_bytes(&self->meta, DEAD_LETTERS_OK__DLQ_STREAM,
                        group_limits_dlq_stream(buf_span(&state->spec)));
        letters_list(self, hosted, ask->after, limit < LIST_MAX ? limit : LIST_MAX);
    }
    groups_answer(self, message->ticket, message->type, &self->meta);
}

/* --- changing --- */

/* Returns how many dead letters are in the range. `op` may be LIST, to change nothing. */
static uint64_t change_range(struct hosted *hosted, uint64_t op, uint64_t first, uint64_t last)
{
    const struct dead_list *dead = &group_replicated(hosted->group)->dead.dead;
    last = last < INT64_MAX ? last : INT64_MAX;
    uint64_t count = first <= last ? dead_list_count_in(dead, first, last) : 0;
    if (count > 0 && op == RAILGUN__DEAD_LETTERS__OP__REPLAY) {
        group_note_replayed(hosted->group, first, last);
    } else if (count > 0 && op == RAILGUN__DEAD_LETTERS__OP__DROP) {
        group_note_dropped(hosted->group, first, last);
    }
    return count;
}

static uint64_t change_all(struct hosted *hosted, const struct dead_letters_view *ask, uint64_t op)
{
    if (ask->all) {
        return change_range(hosted, op, 1, INT64_MAX);
    }
    uint64_t changed = 0;
    VIEW_EACH (offset_range, range, ask->ranges) {
        changed += change_range(hosted, op, range.first, range.last);
    }
    return changed;
}

static void change_answer(struct groups *self, struct hosted *hosted,
                          const struct dead_letters_view *ask, const struct bus_message *message)
{
    const struct group_state *state = group_replicated(hosted->group);
    LOCAL_BUF(reply);
    group_limit_entries(hosted->group, self->stream->logd->options.journal.file_bytes / 2);
    if (state->limits.is_keyed && ask->op == RAILGUN__DEAD_LETTERS__OP__REPLAY &&
        state->dead.reopened.total + change_all(hosted, ask, RAILGUN__DEAD_LETTERS__OP__LIST) >
            group_window(hosted->group)) {
        groups_refuse(self, message->ticket, ERR_TOO_LARGE,
                      "a keyed group replays at most max_waiting messages at a time");
        return;
    }
    groups_tick(self, hosted);
    uint64_t changed = change_all(hosted, ask, ask->op);
    groups_touched(self, hosted);
    VIEW_WRITE(&reply, dead_letters_ok,
               WITH(dlq_stream, group_limits_dlq_stream(buf_span(&state->spec))),
               WITH(changed, changed));
    groups_sync_wait(self, message->ticket, message->type, &reply);
}

void groups_handle_dead(const struct request *request)
{
    struct groups *self = request->groups;
    const struct log_dead_letters_view *outer = request->fields;
    struct dead_letters_view ask = dead_letters_view(outer->ask);
    const char *detail = "LogDeadLetters";
    int error = ranges_check_all(ask.ranges);
    struct hosted *hosted = groups_find(self, outer->group_id);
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
    }
    if (error != 0) {
        groups_refuse(self, request->message->ticket, error, detail);
    } else if (is_list || hosted == NULL) {
        list_answer(self, hosted, &ask, request->message);
    } else {
        change_answer(self, hosted, &ask, request->message);
    }
}
