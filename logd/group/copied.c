/* group_copied: see the header. Must stay deterministic: only log entries decide. */
#include "logd/group/copied.h"

#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/wire/client.view.h"
#include "logd/group/dead_list.h"
#include "logd/group/patch.h"
#include "logd/group/rules.h"

/* The log group of a dead-letter stream that this cluster lacks. No stream has it. */
#define DLQ_MISSING (UINT64_MAX / 2)

bool group_copied_follows(const struct group_state *self, const struct copied_group_view *part)
{
    return part->at == 0 || (part->sum == self->copied_sum && part->at == self->incoming.size);
}

/* A time before the copy's clock began becomes 1, because 0 means none. */
static uint64_t shifted(uint64_t time, uint64_t ahead)
{
    return (int64_t) (time + ahead) > 0 ? time + ahead : 1;
}

static void translate_dlqs(struct dead_list *list, struct view_list dlqs)
{
    struct dead_list translated = {0};
    DEAD_LIST_EACH (letters, list, 0) {
        struct dead_letters copy = *letters;
        copy.dlq_log_group = letters->dlq_log_group != 0 ? DLQ_MISSING : 0;
        VIEW_EACH (copied_dlq, dlq, dlqs) {
            if (dlq.log_group == letters->dlq_log_group && dlq.here != 0) {
                copy.dlq_log_group = dlq.here;
            }
        }
        dead_list_put(&translated, &copy);
    }
    dead_list_release(list);
    *list = translated;
}

static void translate_note(struct group_state *self, uint64_t ahead_us)
{
    struct group_note_view note = group_note_view(buf_span(&self->note));
    struct buf bytes = {0};
    /* A rate goes on after the promotion, but the retention of Kafka's offsets begins again. */
    note.delivered_us = note.delivered_us != 0 ? shifted(note.delivered_us, ahead_us) : 0;
    note.has_used_us = false;
    note.used_us = 0;
    if ((group_rules(&self->limits, NULL) & RULE_NOTE_IS_REPORT) != 0) {
        /* the receiver's position may lie beyond the copy's end */
        VIEW_WRITE(&bytes, group_note, WITH_MESSAGE(push, push_report, .foreign = true),
                   .accepted_gap = note.accepted_gap, .delivered_us = note.delivered_us);
    } else {
        note.kept_until_us = note.kept_until_us != 0 ? shifted(note.kept_until_us, ahead_us) : 0;
        group_note_view_write(&bytes, &note);
    }
    buf_release(&self->note);
    self->note = bytes;
}

/* `windows` gets those of a patch, unless it is NULL. */
static int join(const struct group_state *self, const struct copied_group_view *last,
                struct ranges *windows, struct group_state *ret_state)
{
    LOCAL_BUF(bytes);
    buf_append(&bytes, span_make(self->incoming.data, last->at));
    buf_append(&bytes, last->part);
    /* If a field appears twice, the last one counts. */
    VIEW_WRITE(&bytes, group_state, .group_id = self->id, WITH(copied_sum, last->sum),
               WITH(incoming, span_of("")));
    VIEW_EACH (offset_range, window, group_state_view(buf_span(&bytes)).windows) {
        if (window.first == 0 || window.first > window.last || window.last > GROUP_OFFSET_MAX) {
            return ERR_BAD_FORMAT;
        }
        if (windows != NULL) {
            ranges_set(windows, window.first, window.last, 0);
        }
    }
    if (group_state_decode(ret_state, buf_span(&bytes)) != 0) {
        return ERR_BAD_FORMAT;
    }
    if (ret_state->id != self->id || ret_state->dead.dying.count != 0 ||
        !group_state_invariant(ret_state) ||
        group_state_configure(ret_state, span_of(self->name), buf_span(&self->spec)) != 0) {
        group_state_release(ret_state);
        return ERR_BAD_FORMAT;
    }
    group_holders_release(&ret_state->holders);
    struct ranges *delayed = ranges_new();
    for (struct range run = {0}; ranges_find_from(ret_state->delayed, run.last + 1, &run);) {
        ranges_set(delayed, run.first, run.last, shifted(run.value, last->wait_ms));
    }
    ranges_destroy(&ret_state->delayed);
    ret_state->delayed = delayed;
    translate_dlqs(&ret_state->dead.dead, last->dlqs);
    translate_dlqs(&ret_state->dead.reopened, last->dlqs);
    translate_note(ret_state, last->steady_us);
    if (self->limits.is_exclusive) { /* the source may go on to use the next epochs */
        ret_state->epoch.epoch =
            max_u64(ret_state->epoch.epoch + GROUP_EPOCH_REPAIR, self->epoch.epoch);
    }
    return 0;
}

int group_copied_join(const struct group_state *self, const struct copied_group_view *last,
                      struct group_state *ret_state)
{
    return join(self, last, NULL, ret_state);
}

static void apply_patch(struct group_state *self, const struct copied_group_view *last)
{
    struct ranges *windows = ranges_new();
    struct group_state patch;
    if (self->dead.dying.count == 0 && join(self, last, windows, &patch) == 0) {
        group_patch_take(self, &patch, windows);
        self->copied_sum = last->sum;
        buf_release(&self->incoming);
        group_state_release(&patch);
    }
    ranges_destroy(&windows);
}

void group_copied_apply(struct group_state *self, struct span bytes)
{
    struct copied_group_view part = copied_group_view(bytes);
    struct group_state whole;
    if (!group_copied_follows(self, &part)) {
        return;
    }
    if (part.more) {
        self->incoming.size = part.at;
        buf_append(&self->incoming, part.part);
        self->copied_sum = part.sum;
    } else if (part.is_patch) {
        apply_patch(self, &part);
    } else if (group_copied_join(self, &part, &whole) == 0) {
        group_state_release(self);
        *self = whole;
    }
}
