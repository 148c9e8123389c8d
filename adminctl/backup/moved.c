/* moved: see the header. Must not fail because of a stream that it does not back up. */
#include "adminctl/backup/moved.h"

#include <inttypes.h>
#include <poll.h>

#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/gateways/amqp_names.h"
#include "common/wire/offset_set.h"
#include "common/wire/series.h"

#include "adminctl/backup/dead_list.h"
#include "adminctl/base/namespaces.h"
#include "adminctl/base/request.h"
#include "adminctl/spec/stored.h"

enum { LOOK_MS = 10, LOOKS = 100 };

/* *ret_answer has a state if the result is 0. Without `what`, it prints no error. */
static int ask_series(struct ctl *ctl, const char *stream, enum series_question question,
                      uint64_t from, const char *what, Railgun__ReadStateOk **ret_answer)
{
    Railgun__Copier copier = {MESSAGE(copier), WITH(id, question), WITH(end, SERIES_QUESTION)};
    Railgun__ReadState request = {MESSAGE(read_state),      .stream = borrowed(stream),
                                  WITH(head_only, true),    WITH(takes_jobs, true),
                                  WITH(takes_queues, true), .copier = &copier,
                                  UNLESS_0(runs_from, from)};
    int result = what != NULL ? ASK(ctl, &request, what, ret_answer)
                              : ASK_QUIETLY(ctl, &request, ret_answer, NULL);
    return result == 0 && (*ret_answer)->state == NULL ? CTL_FAILED : result;
}

/* --- the series --- */

struct joining {
    struct ctl *ctl;
    const char *first; /* this stream has joined */
    enum series_question question;
};

/* Wait a moment for earlier moves, so that each file of the series has them. Returns the first
 * answer's `keep_from`. If a stream fails to join, its file says which moves it cannot repeat. */
static uint64_t join(struct ctl *ctl, const char *stream, enum series_question question)
{
    uint64_t file_end = SERIES_NO_FILE;
    for (unsigned looks = 0; looks < LOOKS; looks++) {
        LOCAL_MESSAGE(Railgun__ReadStateOk, answer);
        if (ask_series(ctl, stream, looks == 0 ? question : SERIES_JOIN, 0, NULL, &answer) != 0) {
            break;
        }
        file_end = looks == 0 ? answer->state->keep_from : file_end;
        if (answer->state->round == 0) {
            break;
        }
        (void) poll(NULL, 0, LOOK_MS); /* a shorter pause does no harm */
    }
    return file_end;
}

/* A stream without a leader has no counts, and would not answer. */
static int join_listed(void *ud, const Railgun__ListItem *item)
{
    const struct joining *self = ud;
    if (item->has_records && strcmp(item->name, self->first) != 0) {
        (void) join(self->ctl, item->name,
                    self->question); /* only the first stream's state counts */
    }
    return 0;
}

/* Any group may commit to this stream, so the first backup of a series asks all streams. */
int moved_join_series(struct ctl *ctl, const char *stream)
{
    uint64_t file_end = join(ctl, stream, SERIES_JOIN_WITH_FILE);
    struct joining self = {ctl, stream, file_end != 0 ? SERIES_JOIN_ANEW : SERIES_JOIN};
    Railgun__List list = {MESSAGE(list), WITH(kind, RAILGUN__KIND__KIND_STREAM),
                          WITH(counts, true)};
    return file_end != SERIES_NO_FILE
               ? namespaces_walk(ctl, &list, "list the streams", join_listed, &self)
               : 0;
}

/* --- the backup --- */

static void note_target(struct ctl *ctl, struct backup *backup, const Railgun__StreamEnd *need,
                        const Railgun__SourceState *series)
{
    LOCAL_MESSAGE(Railgun__ReadStateOk, answer);
    struct backup_target *target = backup_add_target(backup);
    *target = (struct backup_target){mem_strdup(need->stream), .end = need->end, .repeats_from = 1};
    for (size_t i = 0; i < series->n_needs; i++) {
        if (strcmp(or_empty(series->needs[i]->stream), target->name) == 0) {
            target->repeats_from = min_u64(series->needs[i]->end, target->end);
        }
    }
    target->file_end = target->repeats_from;
    if (ask_series(ctl, target->name, SERIES_STATE, 0, NULL, &answer) == 0) {
        uint64_t end = answer->state->keep_from;
        target->file_end = end == 0 ? target->file_end : end < target->end ? end : 0;
        (void) uuid_from_bytes(bytes_of(answer->stream_id), &target->stream_id); /* it is sent */
    }
}

/* The series is asked last. If a new one has begun meanwhile, the file promises less. */
static int note_moves(struct ctl *ctl, struct backup *backup, const Railgun__SourceState *list,
                      const char *what)
{
    LOCAL_MESSAGE(Railgun__ReadStateOk, series);
    int result =
        list->n_needs != 0 ? ask_series(ctl, backup->name, SERIES_STATE, 0, what, &series) : 0;
    for (size_t i = 0; result == 0 && i < list->n_needs; i++) {
        const char *name = or_empty(list->needs[i]->stream); /* a deleted stream has none */
        if (name[0] != '\0' && strcmp(name, backup->name) != 0) {
            note_target(ctl, backup, list->needs[i], series->state);
        }
    }
    /* The file of a queue or of the relay always repeats: it does not know the last target. */
    if (backup->spec->queue || strcmp(backup->name, AMQP_RELAY_STREAM) == 0) {
        return result;
    }
    backup->moved_from = backup->spec->retention != 0 && !list->needs_all ? backup->next_offset : 0;
    for (size_t i = 0; i < list->n_groups; i++) {
        for (size_t k = 0; k < backup->group_count; k++) {
            struct backup_group *group = &backup->groups[k];
            if (strcmp(group->name, or_empty(list->groups[i]->name)) == 0) {
                group->moved_from = list->groups[i]->floor + 1;
            }
        }
    }
    return result;
}

/* The last answer has the targets of all listed moves. */
static int list_moved(struct ctl *ctl, struct backup *backup, const char *what,
                      struct offset_set *ret_moved)
{
    for (uint64_t from = 0;;) {
        LOCAL_MESSAGE(Railgun__ReadStateOk, answer);
        int result = ask_series(ctl, backup->name, SERIES_LIST, from, what, &answer);
        struct range run;
        if (result != 0) {
            return result;
        }
        if (offset_set_read(ret_moved, bytes_of(answer->state->removed)) != 0 ||
            !offset_set_find_from(ret_moved, from, &run) || run.first >= backup->next_offset) {
            return note_moves(ctl, backup, answer->state, what);
        }
        do {
            from = run.last + 1;
        } while (offset_set_find_from(ret_moved, from, &run));
    }
}

int moved_read(struct ctl *ctl, struct backup *backup, const struct offset_set *blanks,
               struct buf *batch)
{
    LOCAL_OFFSET_SET(listed);
    LOCAL_OFFSET_SET(moved);
    const char *what = STR_FORMAT(320, "back up the moved messages of '%.255s'", backup->name);
    int result = list_moved(ctl, backup, what, &listed);
    /* A group that is set back finds the records that the file has already. */
    offset_set_add_from(&moved, &listed, 0,
                        backup->moved_from != 0 ? backup->first_offset : UINT64_MAX);
    for (struct range gap = {0}; offset_set_find_from(blanks, gap.last + 1, &gap);) {
        offset_set_add_from(&moved, &listed, gap.first, gap.last + 1);
    }
    struct range run;
    for (uint64_t at = 0; result == 0 && offset_set_find_from(&moved, at, &run) &&
                          run.first < backup->next_offset;) {
        LOCAL_MESSAGE(Railgun__ReadOk, page);
        LOCAL_BUF(records);
        Railgun__Start start = {MESSAGE(start), WITH(at, RAILGUN__START__AT__AT_OFFSET),
                                WITH(offset, run.first)};
        uint64_t count = min_u64(run.last + 1, backup->next_offset) - run.first;
        Railgun__Read request = {MESSAGE(read), .stream = backup->name, .start = &start,
                                 WITH(max_records, (uint32_t) min_u64(count, UINT16_MAX)),
                                 WITH(for_copy, true)};
        result = ASK(ctl, &request, what, &page);
        if (result != 0) {
            return result;
        }
        bool has_them = page->batch != NULL && page->base_offset == run.first;
        if (has_them) {
            scan_pack(&records, &page->batch->base);
            buf_append(batch, buf_span(&records));
        }
        at = max_u64(run.first + 1, page->base_offset + (has_them ? page->count : 0));
    }
    return result;
}

/* --- the restore --- */

static void set_back(struct backup *backup, struct backup_group *group, uint64_t floor)
{
    group->position = min_u64(group->position, max_u64(floor, backup->first_offset - 1));
}

/* Find the offset from which on the target lacks its records. If it is not restored yet, that is
 * the end of its file. */
static int find_end(struct ctl *ctl, const struct backup *backup,
                    const struct backup_target *target, uint64_t *ret_end, bool *lacks_moves)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, found);
    int result = stored_find(ctl, target->name, NULL, &found);
    *ret_end = target->file_end != 0 ? target->file_end : UINT64_MAX;
    if (found == NULL || found->stream->spec == NULL) {
        return result;
    }
    const Railgun__StreamSpec *spec = found->stream->spec;
    uint64_t end = spec->restored_end;
    if (span_equal(bytes_of(found->stream->stream_id), uuid_span(&target->stream_id))) {
        *ret_end = found->stream->next_offset;
    } else if (end != 0) { /* the last records of a work queue's file may be repeats */
        *ret_end = spec->retention != 0 ? min_u64(*ret_end, end) : end;
    }
    if (*ret_end < target->repeats_from && end != 0 && end < target->repeats_from) {
        ctl_note("warning: messages may be lost: '%s' has moved them to the offsets %" PRIu64
                 " to %" PRIu64 " of '%s', whose file is too old. Restore a newer file of '%s', or "
                 "process the messages again",
                 backup->name, end, target->repeats_from - 1, target->name, target->name);
        *lacks_moves = true;
    }
    return 0;
}

int moved_choose_repeats(struct ctl *ctl, struct backup *backup, bool *lacks_moves)
{
    bool repeats = false;
    for (size_t i = 0; i < backup->target_count; i++) {
        const struct backup_target *target = &backup->targets[i];
        uint64_t end = 0;
        int result = find_end(ctl, backup, target, &end, lacks_moves);
        if (result != 0) {
            return result;
        }
        repeats |= end < target->end;
        for (size_t k = 0; end < target->end && k < backup->group_count; k++) {
            struct backup_group *group = &backup->groups[k];
            set_back(backup, group, dead_list_cut_named(group, target->name, end));
        }
    }
    for (size_t i = 0; repeats && i < backup->group_count; i++) {
        set_back(backup, &backup->groups[i], backup->groups[i].moved_from - 1); /* 0 wraps */
    }
    if (!repeats && backup->moved_from != 0) {
        backup->next_offset = backup->moved_from;
    }
    return 0;
}
